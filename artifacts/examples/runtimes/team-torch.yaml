# A starting point for your own PyTorch runtime. See docs/admin/runtimes.md.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainingRuntime
metadata:
  name: team-torch
  labels:
    trainer.kubeflow.org/framework: torch
spec:
  mlPolicy:
    numNodes: 2
    torch:
      workerHook: Enabled
  runPolicy:
    backoffLimit: 3
    ttlSecondsAfterFinished: 604800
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
              metadata:
                annotations:
                  # Ask node autoscalers not to interrupt training to consolidate nodes.
                  cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
                  karpenter.sh/do-not-disrupt: "true"
              spec:
                containers:
                - name: node
                  image: docker.io/pytorch/pytorch:2.14.1-cuda13.0-cudnn9-runtime
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                volumes:
                - name: dshm
                  emptyDir: {medium: Memory}
