# Full fine-tuning of Qwen 2.5 1.5B with torchtune, on one node with two GPUs. If a TrainJob's
# spec.trainer.command is [tune, run], the controller selects the recipe and config from its
# arguments and GPU count, and keeps the path overrides from the command below.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: ClusterTrainingRuntime
metadata:
  name: torchtune-qwen2.5-1.5b
  labels:
    trainer.kubeflow.org/framework: torchtune
spec:
  mlPolicy:
    numNodes: 1
    torch:
      workerHook: Enabled
  # All pods restart together after a failure. Node drains and lost nodes are not counted.
  # A restart keeps the volume, and does not repeat an initializer that has finished.
  # A failed download first retries by itself, without a restart.
  runPolicy:
    backoffLimit: 3
  template:
    spec:
      volumeClaimPolicies:
      - templates:
        - metadata:
            name: initializer
          spec:
            accessModes: [ReadWriteOnce]
            resources:
              requests: {storage: 20Gi}
      replicatedJobs:
      - name: dataset-initializer
        groupName: default
        replicas: 1
        template:
          metadata:
            labels:
              trainer.kubeflow.org/trainjob-ancestor-step: dataset-initializer
          spec:
            backoffLimit: 4
            template:
              spec:
                restartPolicy: Never
                containers:
                - name: dataset-initializer
                  image: ghcr.io/kubeflow/trainer/dataset-initializer:v2.4.0
                  terminationMessagePolicy: FallbackToLogsOnError
                  env:
                  - name: STORAGE_URI
                    value: hf://tatsu-lab/alpaca
                  volumeMounts:
                  - name: initializer
                    mountPath: /workspace
      - name: model-initializer
        groupName: default
        replicas: 1
        template:
          metadata:
            labels:
              trainer.kubeflow.org/trainjob-ancestor-step: model-initializer
          spec:
            backoffLimit: 4
            template:
              spec:
                restartPolicy: Never
                containers:
                - name: model-initializer
                  image: ghcr.io/kubeflow/trainer/model-initializer:v2.4.0
                  terminationMessagePolicy: FallbackToLogsOnError
                  env:
                  - name: STORAGE_URI
                    value: hf://Qwen/Qwen2.5-1.5B-Instruct
                  volumeMounts:
                  - name: initializer
                    mountPath: /workspace
      - name: node
        groupName: default
        replicas: 1
        dependsOn:
        - name: dataset-initializer
          status: Complete
        - name: model-initializer
          status: Complete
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
                  image: ghcr.io/kubeflow/trainer/torchtune-trainer:v2.4.0
                  terminationMessagePolicy: FallbackToLogsOnError
                  command:
                  - tune
                  - run
                  - --rdzv_endpoint=localhost:29500
                  - full_finetune_distributed
                  - --config
                  - qwen2_5/1.5B_full
                  - dataset=torchtune.datasets.alpaca_dataset
                  - dataset.source=parquet
                  - dataset.data_dir=/workspace/dataset/data
                  - output_dir=/workspace/output
                  - tokenizer.path=/workspace/model/vocab.json
                  - tokenizer.merges_file=/workspace/model/merges.txt
                  - checkpointer.checkpoint_dir=/workspace/model
                  resources:
                    limits: {nvidia.com/gpu: "2"}
                  volumeMounts:
                  - name: initializer
                    mountPath: /workspace
                  - name: dshm
                    mountPath: /dev/shm
                volumes:
                - name: dshm
                  emptyDir: {medium: Memory}
