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
  # All pods restart together after a failure. Node drains and lost nodes are not counted.
  runPolicy:
    backoffLimit: 3
  template:
    spec:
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
              metadata:
                # Ask node autoscalers not to interrupt training to consolidate nodes.
                annotations:
                  cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
                  karpenter.sh/do-not-disrupt: "true"
              spec:
                restartPolicy: Never
                # Leave an unresponsive node after one minute instead of five.
                tolerations:
                - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 60}
                - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 60}
                containers:
                - name: node
                  image: nvcr.io/nvidia/jax:25.10-py3
                  terminationMessagePolicy: FallbackToLogsOnError
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                volumes:
                - name: dshm
                  emptyDir: {medium: Memory}
