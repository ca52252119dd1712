JobSet:
  apiVersion: jobset.x-k8s.io/v1alpha2
  kind: JobSet
  metadata:
    annotations:
      example.com/owner: ml-platform
      trainer.kubeflow.org/runtime-patches-hash: 4f53cda18c2baa0c0354bb5f9a3ecbe5ed12ab4d8e11ba873c2f11161202b945
    labels:
      team: research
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
    - name: dataset-initializer
      replicas: 1
      template:
        metadata:
          labels:
            trainer.kubeflow.org/trainjob-ancestor-step: dataset-initializer
        spec:
          completions: 1
          parallelism: 1
          template:
            metadata: {}
            spec:
              containers:
              - env:
                - name: CACHE
                  value: /workspace/cache
                image: registry.example.com/dataset-initializer:1
                name: dataset-initializer
                resources: {}
                volumeMounts:
                - mountPath: /workspace
                  name: initializer
              volumes:
              - name: initializer
                persistentVolumeClaim:
                  claimName: initializer
    - name: model-initializer
      replicas: 1
      template:
        metadata:
          labels:
            trainer.kubeflow.org/trainjob-ancestor-step: model-initializer
        spec:
          completions: 1
          parallelism: 1
          template:
            metadata: {}
            spec:
              containers:
              - image: registry.example.com/model-initializer:1
                name: model-initializer
                resources: {}
                volumeMounts:
                - mountPath: /workspace
                  name: initializer
              volumes:
              - name: initializer
                persistentVolumeClaim:
                  claimName: initializer
    - dependsOn:
      - name: dataset-initializer
        status: Complete
      - name: model-initializer
        status: Complete
      name: node
      replicas: 1
      template:
        metadata:
          labels:
            trainer.kubeflow.org/trainjob-ancestor-step: trainer
        spec:
          activeDeadlineSeconds: 3600
          backoffLimit: 0
          completions: 2
          parallelism: 2
          template:
            metadata: {}
            spec:
              containers:
              - command:
                - torchrun
                - train.py
                env:
                - name: PET_NNODES
                  value: "2"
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
                - name: LOG_LEVEL
                  value: info
                - name: POD_NAME
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.name
                image: registry.example.com/torch:1
                name: node
                ports:
                - containerPort: 29500
                  protocol: TCP
                resources:
                  limits:
                    nvidia.com/gpu: "4"
                  requests:
                    memory: 16Gi
                volumeMounts:
                - mountPath: /workspace
                  name: initializer
              initContainers:
              - env:
                - name: PET_NNODES
                  value: "2"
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
                - name: TIMEOUT
                  value: 5m
                image: registry.example.com/wait:1
                name: wait-for-peers
                resources: {}
              - env:
                - name: PET_NNODES
                  value: "2"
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
                image: registry.example.com/metrics:1
                name: metrics
                resources: {}
                restartPolicy: Always
              nodeSelector:
                example.com/pool: training
              tolerations:
              - key: nvidia.com/gpu
                operator: Exists
              volumes:
              - name: initializer
                persistentVolumeClaim:
                  claimName: initializer
    successPolicy:
      operator: All
      targetReplicatedJobs:
      - node
    suspend: false
  status:
    restarts: 0
Nodes: 2
TrainerJob: node
