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
      name: bert-3809f4159c
Runtime:
  apiVersion: trainer.kubeflow.org/v1alpha1
  kind: TrainingRuntime
  metadata:
    labels:
      trainer.kubeflow.org/framework: torch
    name: bert-3809f4159c
  spec:
    mlPolicy:
      numNodes: 3
    runPolicy:
      backoffLimit: 3
    template:
      metadata: {}
      spec:
        replicatedJobs:
        - groupName: default
          name: master
          replicas: 1
          template:
            metadata:
              labels:
                trainer.kubeflow.org/trainjob-ancestor-step: master
            spec:
              backoffLimit: 0
              completions: 1
              parallelism: 1
              template:
                metadata:
                  annotations:
                    cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
                    karpenter.sh/do-not-disrupt: "true"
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
        - groupName: default
          name: worker
          replicas: 2
          template:
            metadata:
              labels:
                trainer.kubeflow.org/trainjob-ancestor-step: worker
            spec:
              backoffLimit: 0
              completions: 1
              parallelism: 1
              template:
                metadata:
                  annotations:
                    cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
                    karpenter.sh/do-not-disrupt: "true"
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
- 'spec.pytorchReplicaSpecs.Worker.template: differs from the Master in spec.containers[0].args,
  spec.containers[0].command, spec.containers[0].resources.limits.nvidia.com/gpu,
  so hangs are not detected, the status names no rank, and the Kubeflow SDK finds
  no logs; pass --pod-template=master or --pod-template=worker to use one template
  for all pods'
- 'spec.runPolicy.backoffLimit: the TrainJob fails after 6 restarts instead of retrying
  forever, and each restart replaces all pods'
- 'spec.runPolicy.schedulingPolicy: if your cluster gang-schedules every PyTorchJob,
  some pods can now start and hold resources while others wait; configure gang scheduling
  in the runtime'
- 'spec.pytorchReplicaSpecs.Worker.template.spec.containers[0].args[0]: replaced the
  host name bert-worker-1 with bert-worker-1-0.bert'
- 'spec.pytorchReplicaSpecs: Services, NetworkPolicies and scripts that use the old
  pod names, the training.kubeflow.org labels or the container name no longer find
  the pods: pod 0 is now NAME-master-0-0.NAME, and its container is node'
- 'spec.pytorchReplicaSpecs: unless the template specifies otherwise, the pods leave
  an unreachable node after 60 seconds instead of 300, and autoscalers do not consolidate
  their nodes'
- 'spec.runPolicy.cleanPodPolicy: the TrainJob completes when all pods have succeeded,
  not only the Master; if the Workers do not exit with code 0 by themselves, set this
  field to Running, and convert again'
- 'spec.pytorchReplicaSpecs: the Workers no longer wait for the Master to be ready,
  and fail if they do not retry the connection, as in old PyTorch versions'
- 'in the TrainJob, spec.runtimeRef.name: TrainingRuntime "bert-3809f4159c" in namespace
  "default" has no replicatedJob with the label trainer.kubeflow.org/trainjob-ancestor-step=trainer,
  so numNodes, mlPolicy, gang scheduling and hang detection have no effect; add it
  to the trainer job'
