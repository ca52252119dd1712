# A TrainJob whose simulated pod never finishes, so that its deadline expires.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata:
  name: endless
  namespace: default
spec:
  runtimeRef:
    name: torch-distributed
  trainer:
    command: [torchrun, train.py]
  activeDeadlineSeconds: 5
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
