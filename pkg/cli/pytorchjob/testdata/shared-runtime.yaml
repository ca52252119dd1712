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
- 'spec.pytorchReplicaSpecs.Master.template: runs python without torchrun, so hangs
  are not detected, even with a progress deadline, unless the code reports progress;
  use torchrun SCRIPT, which loads the worker hook'
- 'spec.runPolicy.cleanPodPolicy: the TrainJob completes when all pods have succeeded,
  not only the Master; if the Workers do not exit with code 0 by themselves, set this
  field to Running, and convert again'
- 'spec.pytorchReplicaSpecs: the Workers no longer wait for the Master to be ready,
  and fail if they do not retry the connection, as in old PyTorch versions'
- 'spec.pytorchReplicaSpecs.Master.template: the TrainJob requires ClusterTrainingRuntime
  torch-distributed, and gets any pod settings that an administrator has added to
  it'
