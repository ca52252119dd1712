JobSet:
  apiVersion: jobset.x-k8s.io/v1alpha2
  kind: JobSet
  metadata:
    annotations:
      example.com/owner: ml-platform
      example.com/ticket: "42"
      trainer.kubeflow.org/runtime-patches-hash: bde6e1962f8f78e8892edb764fd996f8858abe494c665c89de1d6d4506e1b72e
    labels:
      team: translation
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
          annotations:
            example.com/job: bert
          labels:
            trainer.kubeflow.org/trainjob-ancestor-step: trainer
        spec:
          activeDeadlineSeconds: 3600
          backoffLimit: 0
          completions: 2
          parallelism: 2
          template:
            metadata:
              annotations:
                kueue.x-k8s.io/workload: bert
              labels:
                kueue.x-k8s.io/podset: node
            spec:
              affinity:
                podAntiAffinity:
                  requiredDuringSchedulingIgnoredDuringExecution:
                  - labelSelector:
                      matchLabels:
                        app: bert
                    topologyKey: kubernetes.io/hostname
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
                securityContext:
                  runAsUser: 1000
                volumeMounts:
                - mountPath: /scratch
                  name: scratch
                - mountPath: /workspace
                  name: initializer
              imagePullSecrets:
              - name: registry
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
                - name: INTERVAL
                  value: 10s
                image: registry.example.com/metrics:1
                name: metrics
                resources: {}
                restartPolicy: Always
              nodeSelector:
                cloud.example.com/accelerator: h200
                example.com/pool: training
              schedulingGates:
              - name: kueue.x-k8s.io/topology
              securityContext:
                fsGroup: 1000
              serviceAccountName: trainer
              tolerations:
              - key: nvidia.com/gpu
                operator: Exists
              - key: spot
                operator: Exists
              volumes:
              - name: initializer
                persistentVolumeClaim:
                  claimName: shared
              - emptyDir: {}
                name: scratch
    successPolicy:
      operator: All
      targetReplicatedJobs:
      - node
    suspend: false
  status:
    restarts: 0
Nodes: 2
TrainerJob: node
