Autoscaler: null
Job:
  apiVersion: trainer.kubeflow.org/v1alpha1
  kind: TrainJob
  metadata:
    name: bert
  spec:
    backoffLimit: 6
    runtimeRef:
      name: torch-distributed
    trainer:
      command:
      - python
      - train.py
      env:
      - name: PYTHONUNBUFFERED
        value: "1"
      - name: RANK
        value: $(PET_NODE_RANK)
      - name: WORLD_SIZE
        value: "3"
      - name: MASTER_ADDR
        value: $(PET_MASTER_ADDR)
      - name: MASTER_PORT
        value: "23456"
      image: x
      numNodes: 3
Runtime: null
Warnings:
- 'spec.pytorchReplicaSpecs: the TrainJob completes when all pods have succeeded,
  not only the Master; make sure that the Workers exit'
- 'spec.runPolicy.backoffLimit: set to 6 instead of unlimited, and counts restarts
  of the whole TrainJob instead of single containers'
- 'spec.nprocPerNode: if the pods run torchrun, it starts one process per requested
  CPU instead of one per CPU of the machine'
- 'spec.pytorchReplicaSpecs.Master.template: the TrainJob uses ClusterTrainingRuntime
  torch-distributed, whose pod settings also apply; the bundled one enlarges /dev/shm,
  enables the worker hook and leaves an unreachable node after 60 seconds'
