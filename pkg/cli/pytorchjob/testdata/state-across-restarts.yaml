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
      name: bert-ab588a7fd0
    trainer:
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
Runtime:
  apiVersion: trainer.kubeflow.org/v1alpha1
  kind: TrainingRuntime
  metadata:
    labels:
      trainer.kubeflow.org/framework: torch
    name: bert-ab588a7fd0
  spec:
    mlPolicy:
      numNodes: 3
      torch:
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
              backoffLimit: 0
              template:
                metadata:
                  annotations:
                    cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
                    karpenter.sh/do-not-disrupt: "true"
                spec:
                  containers:
                  - image: x
                    name: node
                    resources: {}
                    terminationMessagePolicy: FallbackToLogsOnError
                    volumeMounts:
                    - mountPath: /output
                      name: output
                    - mountPath: /cache
                      name: cache
                    - mountPath: /local
                      name: local
                    - mountPath: /dev/shm
                      name: shm
                  initContainers:
                  - image: x
                    name: clean
                    resources: {}
                    volumeMounts:
                    - mountPath: /output
                      name: output
                    - mountPath: /cache
                      name: cache
                  - image: x
                    name: proxy
                    resources: {}
                    restartPolicy: Always
                  restartPolicy: Never
                  tolerations:
                  - key: node.kubernetes.io/unreachable
                    operator: Exists
                  - effect: NoExecute
                    key: node.kubernetes.io/not-ready
                    operator: Exists
                    tolerationSeconds: 60
                  volumes:
                  - name: output
                    persistentVolumeClaim:
                      claimName: output
                  - emptyDir: {}
                    name: cache
                  - hostPath:
                      path: /mnt
                    name: local
                  - emptyDir:
                      medium: Memory
                      sizeLimit: 1Gi
                    name: shm
Warnings:
- 'spec.runPolicy.backoffLimit: the TrainJob fails after 6 restarts instead of retrying
  forever, and each restart replaces all pods'
- 'spec.runPolicy.schedulingPolicy: if your cluster gang-schedules every PyTorchJob,
  some pods can now start and hold resources while others wait; configure gang scheduling
  in the runtime'
- 'spec.pytorchReplicaSpecs.Master.template.spec.initContainers[0]: init container
  clean now runs again on every restart, which replaces the pods instead of restarting
  a container; if it clears or overwrites volume output, each restart destroys the
  checkpoints there'
- 'spec.pytorchReplicaSpecs.Master.template.spec.volumes[1]: volume cache is now emptied
  on every restart, so training cannot resume from it; keep checkpoints on a PersistentVolumeClaim'
- 'spec.pytorchReplicaSpecs.Master.template.spec.volumes[2]: a restart can now move
  a pod to another node, which lacks the files that it wrote to volume local; keep
  checkpoints on shared storage'
- 'spec.pytorchReplicaSpecs: Services, NetworkPolicies and scripts that use the old
  pod names, the training.kubeflow.org labels or the container name no longer find
  the pods: pod 0 is now NAME-node-0-0.NAME, and its container is node'
- 'spec.pytorchReplicaSpecs: unless the template specifies otherwise, the pods leave
  an unreachable node after 60 seconds instead of 300, and autoscalers do not consolidate
  their nodes'
- 'spec.nprocPerNode: if the pods run torchrun, it starts one process per requested
  CPU instead of one per CPU of the machine'
- 'spec.runPolicy.cleanPodPolicy: the TrainJob completes when all pods have succeeded,
  not only the Master; if the Workers do not exit with code 0 by themselves, set this
  field to Running, and convert again'
- 'spec.pytorchReplicaSpecs: the Workers no longer wait for the Master to be ready,
  and fail if they do not retry the connection, as in old PyTorch versions'
