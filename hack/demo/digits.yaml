# The TrainJob of make demo. Its simulated pods run until the demo removes their annotation.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata:
  name: digits
  namespace: default
spec:
  runtimeRef:
    name: torch-distributed
  trainer:
    numNodes: 2
    command: [torchrun, train.py]
  ttlSecondsAfterFinished: 10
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
