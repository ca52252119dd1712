# The Flux workload manager. An init container copies Flux into the pod, and the first node runs
# the TrainJob's command on all nodes. The image needs bash and a C library compatible with
# Ubuntu 22.04. For other images, set FLUX_VIEW_IMAGE in the container's environment.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: ClusterTrainingRuntime
metadata:
  name: flux-distributed
  labels:
    trainer.kubeflow.org/framework: flux
spec:
  mlPolicy:
    numNodes: 1
    flux:
      numProcPerNode: 1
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
                  image: docker.io/library/ubuntu:22.04
                  terminationMessagePolicy: FallbackToLogsOnError
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                volumes:
                - name: dshm
                  emptyDir: {medium: Memory}
