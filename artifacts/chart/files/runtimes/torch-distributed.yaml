# PyTorch with torchrun. The controller sets the PET_* environment variables that torchrun
# reads, so a TrainJob needs only an image and a command.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: ClusterTrainingRuntime
metadata:
  name: torch-distributed
  labels:
    trainer.kubeflow.org/framework: torch
spec:
  mlPolicy:
    numNodes: 1
    torch: {}
  template:
    spec:
      # When a pod fails, all pods restart together. The failed pod of the last attempt is kept for its logs.
      failurePolicy:
        maxRestarts: 3
        restartStrategy: BlockingRecreate
      replicatedJobs:
      - name: node
        groupName: default
        replicas: 1
        template:
          metadata:
            labels:
              trainer.kubeflow.org/trainjob-ancestor-step: trainer
          spec:
            backoffLimit: 0
            template:
              spec:
                restartPolicy: Never
                containers:
                - name: node
                  image: docker.io/pytorch/pytorch:2.15.0-cuda13.4-cudnn9-runtime
                  terminationMessagePolicy: FallbackToLogsOnError
                  resources:
                    requests: {cpu: "1", memory: 1Gi}
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                volumes:
                - name: dshm
                  emptyDir: {medium: Memory}
