# PyTorch with elastic torchrun: you can change the number of nodes while the TrainJob runs,
# and training continues when a pod is lost. Scaling requires JobSet's ElasticJobSet feature
# gate. See docs/tasks/elastic.md.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: ClusterTrainingRuntime
metadata:
  name: torch-elastic
  labels:
    trainer.kubeflow.org/framework: torch
spec:
  mlPolicy:
    numNodes: 1
    torch:
      workerHook: Enabled
      elasticPolicy: {minNodes: 1, maxNodes: 16, maxRestarts: 3}
  # All pods restart together if index 0, which hosts the rendezvous, is lost or runs out of
  # maxRestarts. Node drains and lost nodes are not counted.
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
            # A pod that fails is replaced, and the other pods keep running.
            backoffLimitPerIndex: 3
            maxFailedIndexes: 0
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
                  image: docker.io/pytorch/pytorch:2.14.1-cuda13.0-cudnn9-runtime
                  terminationMessagePolicy: FallbackToLogsOnError
                  env:
                  # Seconds that torchrun waits for more nodes after minNodes have joined. Training
                  # pauses for this long whenever nodes join or leave. The default is 30.
                  - {name: PET_RDZV_CONF, value: last_call_timeout=10}
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                volumes:
                - name: dshm
                  emptyDir: {medium: Memory}
