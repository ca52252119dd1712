JobSet:
  apiVersion: jobset.x-k8s.io/v1alpha2
  kind: JobSet
  metadata:
    annotations:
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
    replicatedJobs:
    - name: worker
      replicas: 4
      template:
        metadata:
          labels:
            trainer.kubeflow.org/trainjob-ancestor-step: trainer
        spec:
          completions: 2
          parallelism: 2
          template:
            metadata:
              annotations:
                trainer.kubeflow.org/first-index: "0"
                trainer.kubeflow.org/nodes-per-replica: "2"
            spec:
              containers:
              - args:
                - bert.py
                - --rendezvous
                - $(RDZV)
                command:
                - torchrun
                env:
                - name: LOG_LEVEL
                  value: debug
                - name: RDZV
                  value: $(PET_MASTER_ADDR):$(PET_MASTER_PORT)
                - name: PET_NNODES
                  value: "100"
                - name: TOKEN
                  valueFrom:
                    secretKeyRef:
                      key: token
                      name: hub-token
                image: registry.example.com/bert:7
                name: node
                resources:
                  limits:
                    memory: 64Gi
                  requests:
                    cpu: "8"
    suspend: true
  status:
    restarts: 0
Nodes: 8
TrainerJob: worker
