# A runtime whose init container gets torchrun's environment variables, and a TrainJob that uses it.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainingRuntime
metadata:
  name: checked
  namespace: default
spec:
  mlPolicy:
    torch:
      envInjection:
        targets: [{jobName: node, containerNames: [network-check]}]
  template:
    spec:
      replicatedJobs:
      - name: node
        template:
          metadata:
            labels:
              trainer.kubeflow.org/trainjob-ancestor-step: trainer
          spec:
            template:
              spec:
                restartPolicy: Never
                initContainers:
                - name: network-check
                  image: registry.example.com/check:1
                containers:
                - name: node
                  image: registry.example.com/train:1
---
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata:
  name: checked
  namespace: default
spec:
  runtimeRef:
    kind: TrainingRuntime
    name: checked
  trainer:
    numNodes: 2
