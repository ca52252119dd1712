Autoscaler: null
Job:
  apiVersion: trainer.kubeflow.org/v1alpha1
  kind: TrainJob
  metadata:
    name: bert
  spec:
    backoffLimit: 6
    runtimeRef:
      kind: TrainingRuntime
      name: bert
Runtime:
  apiVersion: trainer.kubeflow.org/v1alpha1
  kind: TrainingRuntime
  metadata:
    name: bert
  spec:
    template:
      metadata: {}
      spec:
        replicatedJobs:
        - name: master
          replicas: 1
          template:
            metadata: {}
            spec:
              backoffLimit: 0
              completions: 1
              parallelism: 1
              template:
                metadata: {}
                spec:
                  containers:
                  - command:
                    - python
                    - train.py
                    env:
                    - name: PYTHONUNBUFFERED
                      value: "1"
                    - name: JOBSET_NAME
                      valueFrom:
                        fieldRef:
                          fieldPath: metadata.annotations['jobset.sigs.k8s.io/jobset-name']
                    - name: PET_NODE_RANK
                      valueFrom:
                        fieldRef:
                          fieldPath: metadata.annotations['jobset.sigs.k8s.io/job-global-index']
                    - name: PET_MASTER_ADDR
                      value: $(JOBSET_NAME)-master-0-0.$(JOBSET_NAME)
                    - name: PET_MASTER_PORT
                      value: "23456"
                    - name: PET_NNODES
                      value: "3"
                    - name: PET_NPROC_PER_NODE
                      value: auto
                    - name: RANK
                      value: $(PET_NODE_RANK)
                    - name: WORLD_SIZE
                      value: "3"
                    - name: MASTER_ADDR
                      value: $(PET_MASTER_ADDR)
                    - name: MASTER_PORT
                      value: "23456"
                    image: x
                    name: node
                    resources: {}
                  restartPolicy: Never
        - name: worker
          replicas: 2
          template:
            metadata: {}
            spec:
              backoffLimit: 0
              completions: 1
              parallelism: 1
              template:
                metadata: {}
                spec:
                  containers:
                  - args:
                    - --server=bert-worker-1-0.bert
                    env:
                    - name: PYTHONUNBUFFERED
                      value: "1"
                    - name: JOBSET_NAME
                      valueFrom:
                        fieldRef:
                          fieldPath: metadata.annotations['jobset.sigs.k8s.io/jobset-name']
                    - name: PET_NODE_RANK
                      valueFrom:
                        fieldRef:
                          fieldPath: metadata.annotations['jobset.sigs.k8s.io/job-global-index']
                    - name: PET_MASTER_ADDR
                      value: $(JOBSET_NAME)-master-0-0.$(JOBSET_NAME)
                    - name: PET_MASTER_PORT
                      value: "23456"
                    - name: PET_NNODES
                      value: "3"
                    - name: PET_NPROC_PER_NODE
                      value: auto
                    - name: RANK
                      value: $(PET_NODE_RANK)
                    - name: WORLD_SIZE
                      value: "3"
                    - name: MASTER_ADDR
                      value: $(PET_MASTER_ADDR)
                    - name: MASTER_PORT
                      value: "23456"
                    image: x
                    name: node
                    resources:
                      limits:
                        nvidia.com/gpu: "1"
                  restartPolicy: Never
Warnings:
- 'spec.pytorchReplicaSpecs: the TrainJob completes when all pods have succeeded,
  not only the Master; make sure that the Workers exit'
- 'spec.pytorchReplicaSpecs.Worker.template.spec.containers[0].command: differs from
  the Master, so the runtime has two replicated jobs and holds all settings; use one
  template for both to get spec.trainer and indexes in the status'
- 'spec.runPolicy.backoffLimit: set to 6 instead of unlimited, and counts restarts
  of the whole TrainJob instead of single containers'
- 'spec.pytorchReplicaSpecs.Worker.template.spec.containers[0].args[0]: replaced the
  host name bert-worker-1 with bert-worker-1-0.bert'
- 'in the TrainJob, spec.runtimeRef.name: TrainingRuntime "bert" in namespace "default"
  has no replicatedJob with the label trainer.kubeflow.org/trainjob-ancestor-step=trainer,
  so numNodes, mlPolicy, gang scheduling and hang detection have no effect; add it
  to the trainer job'
