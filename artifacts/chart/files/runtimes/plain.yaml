# One pod per node, with no framework configuration. For training code that discovers its
# peers by itself or has none.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: ClusterTrainingRuntime
metadata:
  name: plain
  labels:
    # The Kubeflow SDK ignores runtimes without this label, and cannot list TrainJobs in a
    # namespace where one uses such a runtime.
    trainer.kubeflow.org/framework: plain
spec:
  mlPolicy:
    numNodes: 1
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
                  image: docker.io/library/busybox:1.37
                  terminationMessagePolicy: FallbackToLogsOnError
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                volumes:
                - name: dshm
                  emptyDir: {medium: Memory}
