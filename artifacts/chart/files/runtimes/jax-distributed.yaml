# JAX, one process per node. The controller sets the JAX_* environment variables, which your
# code passes to jax.distributed.initialize.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: ClusterTrainingRuntime
metadata:
  name: jax-distributed
  labels:
    trainer.kubeflow.org/framework: jax
spec:
  mlPolicy:
    numNodes: 1
    jax: {}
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
                  image: nvcr.io/nvidia/jax:25.10-py3
                  terminationMessagePolicy: FallbackToLogsOnError
                  resources:
                    requests: {cpu: "1", memory: 1Gi}
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                volumes:
                - name: dshm
                  emptyDir: {medium: Memory}
