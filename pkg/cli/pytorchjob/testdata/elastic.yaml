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
      name: bert-4487280d06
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
    labels:
      trainer.kubeflow.org/framework: torch
    name: bert-4487280d06
  spec:
    mlPolicy:
      numNodes: 2
      torch:
        elasticPolicy:
          maxNodes: 4
          maxRestarts: 9
          minNodes: 1
        workerHook: Enabled
    runPolicy:
      backoffLimit: 3
    template:
      metadata: {}
      spec:
        replicatedJobs:
        - groupName: default
          name: node
          replicas: 1
          template:
            metadata:
              labels:
                trainer.kubeflow.org/trainjob-ancestor-step: trainer
            spec:
              backoffLimitPerIndex: 6
              maxFailedIndexes: 0
              template:
                metadata:
                  annotations:
                    cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
                    karpenter.sh/do-not-disrupt: "true"
                spec:
                  containers:
                  - env:
                    - name: PET_RDZV_CONF
                      value: last_call_timeout=10
                    image: x
                    name: node
                    resources: {}
                    terminationMessagePolicy: FallbackToLogsOnError
                    volumeMounts:
                    - mountPath: /dev/shm
                      name: dshm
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
Warnings:
- 'spec.runPolicy.backoffLimit: the TrainJob fails after 6 restarts instead of retrying
  forever, and each restart replaces all pods'
- 'spec.runPolicy.schedulingPolicy: if your cluster gang-schedules every PyTorchJob,
  some pods can now start and hold resources while others wait; configure gang scheduling
  in the runtime'
- 'spec.pytorchReplicaSpecs: Services, NetworkPolicies and scripts that use the old
  pod names, the training.kubeflow.org labels or the container name no longer find
  the pods: pod 0 is now NAME-node-0-0.NAME, and its container is node'
- 'spec.pytorchReplicaSpecs: unless the template specifies otherwise, the pods leave
  an unreachable node after 60 seconds instead of 300, and autoscalers do not consolidate
  their nodes'
- 'spec.pytorchReplicaSpecs.Worker.template: runs python without torchrun, so hangs
  are not detected, even with a progress deadline, unless the code reports progress;
  use torchrun SCRIPT, which loads the worker hook'
- 'spec.elasticPolicy: the TrainJob completes when pod 0 succeeds, and scaling requires
  JobSet''s ElasticJobSet feature gate'
- 'spec.elasticPolicy: the pods no longer use your rendezvous backend, host, port
  or ID: pod 0 hosts a c10d rendezvous on port 29500, and all pods restart if it is
  lost'
- 'spec.elasticPolicy.metrics: converted to a HorizontalPodAutoscaler, which is not
  deleted with the TrainJob'
- 'in the TrainJob, spec.trainer.command: runs python without torchrun, so RANK and
  WORLD_SIZE are not set and each pod trains independently; start the script with
  torchrun'
