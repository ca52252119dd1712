Autoscaler:
  apiVersion: autoscaling/v2
  kind: HorizontalPodAutoscaler
  metadata:
    name: bert
  spec:
    maxReplicas: 4
    metrics:
    - resource:
        name: cpu
        target:
          averageUtilization: 80
          type: Utilization
      type: Resource
    minReplicas: 1
    scaleTargetRef:
      apiVersion: trainer.kubeflow.org/v1alpha1
      kind: TrainJob
      name: bert
  status:
    currentMetrics: null
    desiredReplicas: 0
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
    trainer:
      command:
      - python
      - train.py
      env:
      - name: PYTHONUNBUFFERED
        value: "1"
      - name: PET_RDZV_CONF
        value: a=b,c=d
      image: x
      numNodes: 2
      numProcPerNode: 2
Runtime:
  apiVersion: trainer.kubeflow.org/v1alpha1
  kind: TrainingRuntime
  metadata:
    name: bert
  spec:
    mlPolicy:
      numNodes: 2
      torch:
        elasticPolicy:
          maxNodes: 4
          maxRestarts: 9
          minNodes: 1
    template:
      metadata: {}
      spec:
        replicatedJobs:
        - name: node
          replicas: 1
          template:
            metadata:
              labels:
                trainer.kubeflow.org/trainjob-ancestor-step: trainer
            spec:
              backoffLimitPerIndex: 6
              maxFailedIndexes: 0
              template:
                metadata: {}
                spec:
                  containers:
                  - name: node
                    resources: {}
                  restartPolicy: Never
Warnings:
- 'spec.runPolicy.backoffLimit: set to 6 instead of unlimited, and counts restarts
  of the whole TrainJob instead of single containers'
- 'spec.elasticPolicy: the TrainJob completes when pod 0 succeeds, and scaling requires
  JobSet''s ElasticJobSet feature gate'
- 'spec.elasticPolicy.rdzvBackend: not copied: pod 0 hosts a c10d rendezvous on port
  29500, and all pods restart if it is lost'
- 'spec.elasticPolicy.rdzvHost: not copied: pod 0 hosts a c10d rendezvous on port
  29500, and all pods restart if it is lost'
- 'spec.elasticPolicy.metrics: converted to a HorizontalPodAutoscaler, which is not
  deleted with the TrainJob'
- 'in the TrainJob, spec.trainer.command: runs python without torchrun, so RANK and
  WORLD_SIZE are not set and each pod trains independently; start the script with
  torchrun'
