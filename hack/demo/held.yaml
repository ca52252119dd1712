# A TrainJob whose simulated pods keep running until their trainjob.test/hold annotation is removed.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata:
  name: held
  namespace: default
spec:
  runtimeRef:
    name: torch-distributed
  runtimePatches:
  - manager: example.com/demo
    trainingRuntimeSpec:
      template:
        spec:
          replicatedJobs:
          - name: node
            template:
              spec:
                template:
                  metadata:
                    annotations:
                      trainjob.test/hold: running
  trainer:
    command: [torchrun, train.py]
