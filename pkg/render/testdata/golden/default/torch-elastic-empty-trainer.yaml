Elastic:
  maxNodes: 16
  maxRestarts: 3
  minNodes: 1
JobSet:
  apiVersion: jobset.x-k8s.io/v1alpha2
  kind: JobSet
  metadata:
    annotations:
      trainer.kubeflow.org/elastic-nodes: "1:16"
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
      name: node
      replicas: 1
      template:
        metadata:
          labels:
            trainer.kubeflow.org/attempt: "1"
            trainer.kubeflow.org/trainjob-ancestor-step: trainer
        spec:
          backoffLimitPerIndex: 3
          completions: 1
          maxFailedIndexes: 0
          parallelism: 1
          successPolicy:
            rules:
            - succeededIndexes: "0"
          template:
            metadata:
              annotations:
                cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
                karpenter.sh/do-not-disrupt: "true"
              labels:
                trainer.kubeflow.org/attempt: "1"
            spec:
              containers:
              - env:
                - name: TRAINJOB_ATTEMPT
                  value: "1"
                - name: PET_NNODES
                  value: "1:16"
                - name: PET_NPROC_PER_NODE
                  value: "1"
                - name: PET_RDZV_BACKEND
                  value: c10d
                - name: PET_RDZV_ENDPOINT
                  value: bert-node-0-0.bert.research.svc.cluster.local:29500
                - name: PET_RDZV_ID
                  value: 11111111-2222-3333-4444-555555555555
                - name: PET_MAX_RESTARTS
                  value: "3"
                - name: TORCH_DISABLE_SHARE_RDZV_TCP_STORE
                  value: "1"
                - name: PYTHON_EXEC
                  value: /var/run/trainjob-hook/python
                - name: PET_RDZV_CONF
                  value: last_call_timeout=10
                image: docker.io/pytorch/pytorch:2.14.1-cuda13.0-cudnn9-runtime
                name: node
                ports:
                - containerPort: 29500
                  protocol: TCP
                resources: {}
                terminationMessagePolicy: FallbackToLogsOnError
                volumeMounts:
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
              - configMap:
                  defaultMode: 365
                  name: trainjob-worker-hook-DIGEST
                name: trainjob-hook
    suspend: false
  status:
    restarts: 0
Nodes: 1
TrainerJob: node
