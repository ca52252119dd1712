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
          completions: 3
          parallelism: 3
          template:
            metadata:
              annotations:
                trainer.kubeflow.org/first-index: "0"
                trainer.kubeflow.org/nodes-per-replica: "3"
            spec:
              containers:
              - command:
                - python
                - train.py
                image: registry.example.com/train:1
                name: node
                resources: {}
    suspend: false
  status:
    restarts: 0
Nodes: 12
TrainerJob: worker
