# PyTorch with two custom preflight checks. See docs/admin/preflight.md.
# It is for TrainJobs that use whole nodes with eight GPUs. The checks do not follow a TrainJob's
# resourcesPerNode, so each pod holds eight GPUs even if it trains on one.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: ClusterTrainingRuntime
metadata:
  name: torch-checked
  labels:
    trainer.kubeflow.org/framework: torch
spec:
  mlPolicy:
    numNodes: 1
    torch:
      workerHook: Enabled
      envInjection:
        targets: [{jobName: node, containerNames: [nccl-check]}]
  runPolicy:
    backoffLimit: 3  # The actions of the checks need a limit.
  template:
    spec:
      replicatedJobs:
      - name: node
        template:
          metadata:
            labels:
              trainer.kubeflow.org/trainjob-ancestor-step: trainer
          spec:
            template:
              metadata:
                annotations:
                  preflight.trainer.kubeflow.org/checks: driver-check,nccl-check
                  # Ask node autoscalers not to interrupt training to consolidate nodes.
                  cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
                  karpenter.sh/do-not-disrupt: "true"
              spec:
                initContainers:
                - name: driver-check
                  image: &image docker.io/pytorch/pytorch:2.14.1-cuda13.0-cudnn9-runtime
                  resources: &gpus {limits: {nvidia.com/gpu: 8}}
                  terminationMessagePolicy: FallbackToLogsOnError  # Shows the last line in the status.
                  command:
                  - sh
                  - -c
                  - |
                    command -v nvidia-smi || { echo "nvidia-smi not found: check the image and the GPU request"; exit 30; }
                    version=$(nvidia-smi --id=0 --query-gpu=driver_version --format=csv,noheader) || {
                      echo "$version"
                      echo '{"apiVersion": "preflight.trainer.kubeflow.org/v1alpha1", "kind": "PreflightReport", "outcome": "Reschedule",
                        "scope": "Node", "reason": "DriverNotResponding", "message": "nvidia-smi failed"}' > /dev/termination-log
                      exit 21
                    }
                    [ "${version%%.*}" -ge 580 ] || { echo "driver $version is older than 580"; exit 30; }
                - name: nccl-check
                  image: *image
                  resources: *gpus
                  terminationMessagePolicy: FallbackToLogsOnError
                  command:
                  - sh
                  - -c
                  - |
                    torchrun --no-python python -c 'import torch, torch.distributed as dist
                    try:
                        dist.init_process_group("nccl")
                        total = torch.ones(1).cuda(dist.get_node_local_rank())
                        dist.all_reduce(total)
                        assert total.item() == dist.get_world_size(), "all_reduce returned a wrong sum"
                        dist.destroy_process_group()
                    except Exception as error:
                        # torchrun fills the end of the log with its summary, so report the first error directly.
                        with open("/dev/termination-log", "a") as message:
                            if message.tell() == 0:
                                print(f"{type(error).__name__}: {error}", file=message)
                        raise' || exit 21
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                containers:
                - name: node
                  image: *image
                  resources: *gpus
                  volumeMounts:
                  - {name: dshm, mountPath: /dev/shm}
                volumes:
                - name: dshm
                  emptyDir: {medium: Memory}
