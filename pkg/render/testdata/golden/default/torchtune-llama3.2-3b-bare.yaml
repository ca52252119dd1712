JobSet:
  apiVersion: jobset.x-k8s.io/v1alpha2
  kind: JobSet
  metadata:
    annotations:
      trainer.kubeflow.org/runtime-patches-hash: 4f53cda18c2baa0c0354bb5f9a3ecbe5ed12ab4d8e11ba873c2f11161202b945
      trainer.kubeflow.org/worker-hook: trainjob-worker-hook-DIGEST
    labels:
      trainer.kubeflow.org/attempt: "1"
      trainer.kubeflow.org/trainjob-name: bert
    name: bert
    namespace: research
    ownerReferences:
    - apiVersion: trainer.kubeflow.org/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: TrainJob
      name: bert
      uid: 11111111-2222-3333-4444-555555555555
  spec:
    network:
      enableDNSHostnames: true
    replicatedJobs:
    - groupName: default
      name: dataset-initializer
      replicas: 1
      template:
        metadata:
          labels:
            trainer.kubeflow.org/attempt: "1"
            trainer.kubeflow.org/trainjob-ancestor-step: dataset-initializer
        spec:
          backoffLimit: 4
          completions: 1
          parallelism: 1
          template:
            metadata:
              labels:
                trainer.kubeflow.org/attempt: "1"
            spec:
              containers:
              - env:
                - name: STORAGE_URI
                  value: hf://tatsu-lab/alpaca
                image: ghcr.io/kubeflow/trainer/dataset-initializer:v2.4.0
                name: dataset-initializer
                resources: {}
                terminationMessagePolicy: FallbackToLogsOnError
                volumeMounts:
                - mountPath: /workspace
                  name: initializer
              restartPolicy: Never
              volumes:
              - name: initializer
                persistentVolumeClaim:
                  claimName: initializer-bert
    - groupName: default
      name: model-initializer
      replicas: 1
      template:
        metadata:
          labels:
            trainer.kubeflow.org/attempt: "1"
            trainer.kubeflow.org/trainjob-ancestor-step: model-initializer
        spec:
          backoffLimit: 4
          completions: 1
          parallelism: 1
          template:
            metadata:
              labels:
                trainer.kubeflow.org/attempt: "1"
            spec:
              containers:
              - env:
                - name: STORAGE_URI
                  value: hf://meta-llama/Llama-3.2-3B-Instruct
                image: ghcr.io/kubeflow/trainer/model-initializer:v2.4.0
                name: model-initializer
                resources: {}
                terminationMessagePolicy: FallbackToLogsOnError
                volumeMounts:
                - mountPath: /workspace
                  name: initializer
              restartPolicy: Never
              volumes:
              - name: initializer
                persistentVolumeClaim:
                  claimName: initializer-bert
    - dependsOn:
      - name: dataset-initializer
        status: Complete
      - name: model-initializer
        status: Complete
      groupName: default
      name: node
      replicas: 1
      template:
        metadata:
          labels:
            trainer.kubeflow.org/attempt: "1"
            trainer.kubeflow.org/trainjob-ancestor-step: trainer
        spec:
          backoffLimit: 0
          completions: 1
          parallelism: 1
          template:
            metadata:
              annotations:
                cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
                karpenter.sh/do-not-disrupt: "true"
              labels:
                trainer.kubeflow.org/attempt: "1"
            spec:
              containers:
              - command:
                - tune
                - run
                - --rdzv_endpoint=localhost:29500
                - full_finetune_distributed
                - --config
                - llama3_2/3B_full
                - dataset=torchtune.datasets.alpaca_dataset
                - dataset.source=parquet
                - dataset.data_dir=/workspace/dataset/data
                - output_dir=/workspace/output
                - tokenizer.path=/workspace/model/original/tokenizer.model
                - checkpointer.checkpoint_dir=/workspace/model
                env:
                - name: TRAINJOB_ATTEMPT
                  value: "1"
                - name: PET_NNODES
                  value: "1"
                - name: PET_NPROC_PER_NODE
                  value: auto
                - name: PET_NODE_RANK
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.annotations['batch.kubernetes.io/job-completion-index']
                - name: PET_MASTER_ADDR
                  value: bert-node-0-0.bert
                - name: PET_MASTER_PORT
                  value: "29500"
                - name: PYTHON_EXEC
                  value: /var/run/trainjob-hook/python-without-shell
                image: ghcr.io/kubeflow/trainer/torchtune-trainer:v2.4.0
                name: node
                ports:
                - containerPort: 29500
                  protocol: TCP
                resources:
                  limits:
                    nvidia.com/gpu: "2"
                terminationMessagePolicy: FallbackToLogsOnError
                volumeMounts:
                - mountPath: /workspace
                  name: initializer
                - mountPath: /dev/shm
                  name: dshm
                - mountPath: /var/run/trainjob-hook
                  name: trainjob-hook
                  readOnly: true
              restartPolicy: Never
              tolerations:
              - effect: NoExecute
                key: node.kubernetes.io/unreachable
                operator: Exists
                tolerationSeconds: 60
              - effect: NoExecute
                key: node.kubernetes.io/not-ready
                operator: Exists
                tolerationSeconds: 60
              volumes:
              - emptyDir:
                  medium: Memory
                name: dshm
              - name: initializer
                persistentVolumeClaim:
                  claimName: initializer-bert
              - configMap:
                  defaultMode: 365
                  name: trainjob-worker-hook-DIGEST
                name: trainjob-hook
    suspend: false
  status:
    restarts: 0
Nodes: 1
TrainerJob: node
VolumeClaims:
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata:
    annotations:
      trainer.kubeflow.org/trainjob-uid: 11111111-2222-3333-4444-555555555555
    labels:
      jobset.sigs.k8s.io/jobset-name: bert
      trainer.kubeflow.org/trainjob-name: bert
    name: initializer-bert
    namespace: research
    ownerReferences:
    - apiVersion: trainer.kubeflow.org/v1alpha1
      blockOwnerDeletion: true
      controller: true
      kind: TrainJob
      name: bert
      uid: 11111111-2222-3333-4444-555555555555
  spec:
    accessModes:
    - ReadWriteOnce
    resources:
      requests:
        storage: 20Gi
  status: {}
