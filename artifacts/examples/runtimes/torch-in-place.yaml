# PyTorch whose containers restart in place, so that the pods keep their nodes after a crash.
# Do not set backoffLimit in its TrainJobs. See docs/reference/recovery.md.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: ClusterTrainingRuntime
metadata:
  name: torch-in-place
  labels:
    trainer.kubeflow.org/framework: torch
spec:
  mlPolicy:
    numNodes: 1
    torch:
      workerHook: Enabled
  template:
    spec:
      replicatedJobs:
      - name: node
        template:
          metadata:
            labels:
              trainer.kubeflow.org/trainjob-ancestor-step: trainer
          spec:
            backoffLimit: 24  # container restarts, summed over all pods
            template:
              metadata:
                annotations:
                  # Ask node autoscalers not to interrupt training to consolidate nodes.
                  cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
                  karpenter.sh/do-not-disrupt: "true"
              spec:
                restartPolicy: OnFailure
                containers:
                - name: node
                  image: docker.io/pytorch/pytorch:2.14.1-cuda13.0-cudnn9-runtime
                  terminationMessagePolicy: FallbackToLogsOnError
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                volumes:
                - name: dshm
                  emptyDir: {medium: Memory}
