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
    backoffLimit: 2
    runtimeRef:
      kind: TrainingRuntime
      name: bert-846c48d1f7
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
    labels:
      trainer.kubeflow.org/framework: torch
    name: bert-846c48d1f7
    namespace: nlp
  spec:
    mlPolicy:
      numNodes: 3
      torch:
        envInjection:
          targets:
          - containerNames:
            - logs
            jobName: node
        workerHook: Enabled
    podGroupPolicy:
      volcano: {}
    runPolicy:
      backoffLimit: 3
    template:
      metadata:
        annotations:
          scheduling.volcano.sh/queue-name: research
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
              backoffLimit: 0
              template:
                metadata:
                  annotations:
                    cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
                    karpenter.sh/do-not-disrupt: "true"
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
                  - image: x
                    name: node
                    resources: {}
                    terminationMessagePolicy: FallbackToLogsOnError
                  priorityClassName: high
                  restartPolicy: Never
                  schedulerName: volcano
                  tolerations:
                  - effect: NoExecute
                    key: node.kubernetes.io/unreachable
                    operator: Exists
                    tolerationSeconds: 60
                  - effect: NoExecute
                    key: node.kubernetes.io/not-ready
                    operator: Exists
                    tolerationSeconds: 60
Warnings:
- 'metadata.uid: the PyTorchJob exists in a cluster, and the TrainJob runs it again;
  suspend or delete the PyTorchJob first, and remove any node selector that Kueue
  added'
- 'spec.runPolicy.backoffLimit: the TrainJob fails after 2 restarts, each of which
  replaces all pods instead of restarting one container'
- 'spec.runPolicy.schedulingPolicy.priorityClass: the pods now also have this priority,
  so they can preempt other pods'
- 'spec.pytorchReplicaSpecs.Master.template.spec.containers[0]: container logs is
  not restarted on its own if it fails, and the pod cannot succeed until it exits;
  make it an init container with restartPolicy Always'
- 'spec.pytorchReplicaSpecs: Services, NetworkPolicies and scripts that use the old
  pod names, the training.kubeflow.org labels or the container name no longer find
  the pods: pod 0 is now NAME-node-0-0.NAME, and its container is node'
- 'spec.pytorchReplicaSpecs: unless the template specifies otherwise, the pods leave
  an unreachable node after 60 seconds instead of 300, and autoscalers do not consolidate
  their nodes'
- 'spec.runPolicy.cleanPodPolicy: the TrainJob completes when all pods have succeeded,
  not only the Master; if the Workers do not exit with code 0 by themselves, set this
  field to Running, and convert again'
- 'spec.pytorchReplicaSpecs: the Workers no longer wait for the Master to be ready,
  and fail if they do not retry the connection, as in old PyTorch versions'
