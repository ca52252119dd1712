# Checks four nodes, then fits a linear model on them with PyTorch. You configure the checks
# with environment variables of the preflight container.
# The runtime needs the preflight image from `make image`, which is not published yet.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata:
  name: torch-preflight
  namespace: default
spec:
  runtimeRef:
    name: torch-distributed-preflight
  trainer:
    numNodes: 4
    command:
    - sh
    - -ec
    - |
      cat > /tmp/train.py <<'EOF'
      import torch
      import torch.distributed as dist


      def main():
          dist.init_process_group("gloo")
          torch.manual_seed(dist.get_rank())
          model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(8, 1))
          optimizer = torch.optim.SGD(model.parameters(), lr=0.05)
          for step in range(100):
              x = torch.randn(32, 8)
              loss = torch.nn.functional.mse_loss(model(x), x.sum(1, keepdim=True))
              optimizer.zero_grad()
              loss.backward()
              optimizer.step()
          print(f"rank {dist.get_rank()} loss {loss.item():.6f}")
          dist.destroy_process_group()


      main()
      EOF
      exec torchrun /tmp/train.py
  runtimePatches:
  - manager: example.com/user
    trainingRuntimeSpec:
      template:
        spec:
          replicatedJobs:
          - name: node
            template:
              spec:
                template:
                  spec:
                    initContainers:
                    - name: preflight
                      env:
                      # Fail instead of skipping these checks if the Python on PATH has no PyTorch.
                      - {name: PREFLIGHT_REQUIRE, value: "nccl,torchrun"}
