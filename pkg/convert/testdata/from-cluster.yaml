Autoscaler: null
Job:
  apiVersion: trainer.kubeflow.org/v1alpha1
  kind: TrainJob
  metadata:
    annotations:
      team: nlp
    labels:
      kueue.x-k8s.io/queue-name: q
    name: bert
    namespace: nlp
  spec:
    activeDeadlineSeconds: 900
    backoffLimit: 2
    runtimeRef:
      kind: TrainingRuntime
      name: bert
    suspend: true
    trainer:
      command:
      - torchrun
      - train.py
      env:
      - name: PYTHONUNBUFFERED
        value: "1"
      - name: RANK
        value: $(PET_NODE_RANK)
      - name: WORLD_SIZE
        value: "12"
      - name: MASTER_ADDR
        value: $(PET_MASTER_ADDR)
      - name: MASTER_PORT
        value: "23456"
      - name: CPUS
        valueFrom:
          resourceFieldRef:
            containerName: node
            divisor: "0"
            resource: limits.cpu
      image: x
      numNodes: 3
      numProcPerNode: 4
      resourcesPerNode:
        limits:
          nvidia.com/gpu: "4"
    ttlSecondsAfterFinished: 600
Runtime:
  apiVersion: trainer.kubeflow.org/v1alpha1
  kind: TrainingRuntime
  metadata:
    name: bert
    namespace: nlp
  spec:
    mlPolicy:
      torch:
        envInjection:
          targets:
          - containerNames:
            - logs
            jobName: node
    podGroupPolicy:
      volcano: {}
    template:
      metadata:
        annotations:
          scheduling.volcano.sh/queue-name: research
      spec:
        replicatedJobs:
        - name: node
          replicas: 1
          template:
            metadata:
              labels:
                trainer.kubeflow.org/trainjob-ancestor-step: trainer
            spec:
              backoffLimit: 0
              template:
                metadata: {}
                spec:
                  containers:
                  - env:
                    - name: PYTHONUNBUFFERED
                      value: "1"
                    - name: RANK
                      value: $(PET_NODE_RANK)
                    - name: WORLD_SIZE
                      value: "12"
                    - name: MASTER_ADDR
                      value: $(PET_MASTER_ADDR)
                    - name: MASTER_PORT
                      value: "23456"
                    image: logs
                    name: logs
                    resources: {}
                  - name: node
                    resources: {}
                  priorityClassName: high
                  restartPolicy: Never
                  schedulerName: volcano
Warnings:
- 'metadata.uid: the PyTorchJob exists in a cluster, and the TrainJob runs it again;
  suspend or delete the PyTorchJob first, and remove any node selector that Kueue
  added'
- 'spec.pytorchReplicaSpecs: the TrainJob completes when all pods have succeeded,
  not only the Master; make sure that the Workers exit'
- 'spec.runPolicy.activeDeadlineSeconds: now includes the time that the TrainJob is
  suspended or queued, unless the controller has --active-deadline-from=resume'
- 'spec.runPolicy.backoffLimit: counts restarts of the whole TrainJob instead of single
  containers'
- 'spec.runPolicy.schedulingPolicy.priorityClass: now also applies to the pods'
