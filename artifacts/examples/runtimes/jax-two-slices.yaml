# JAX on two TPU slices, with one Job for each slice. See docs/tasks/data.md#run-on-several-slices.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainingRuntime
metadata:
  name: jax-two-slices
  labels:
    trainer.kubeflow.org/framework: jax
spec:
  mlPolicy:
    numNodes: 2
    jax: {}
  runPolicy:
    backoffLimit: 3
  template:
    spec:
      replicatedJobs:
      - name: node
        replicas: 2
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
                  image: us-docker.pkg.dev/cloud-tpu-images/jax-ai-image/tpu:latest
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                volumes:
                - name: dshm
                  emptyDir: {medium: Memory}
