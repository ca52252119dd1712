# Trains a digit classifier with PyTorch DistributedDataParallel on two nodes with two
# processes each. It needs no GPUs, and installs scikit-learn for its dataset.
#
# If a rank fails, all ranks restart. To resume from the last epoch instead of the first,
# mount a persistent volume at /tmp/checkpoints with spec.runtimePatches.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata:
  name: torch
  namespace: default
spec:
  runtimeRef:
    name: torch-distributed
  trainer:
    numNodes: 2
    numProcPerNode: 2
    resourcesPerNode:
      requests: {cpu: "1", memory: 2Gi}
    env:
    - {name: EPOCHS, value: "40"}
    - {name: OMP_NUM_THREADS, value: "1"}
    command:
    - sh
    - -ec
    - |
      PIP_BREAK_SYSTEM_PACKAGES=1 pip install --quiet --disable-pip-version-check scikit-learn
      cat > /tmp/train.py <<'EOF'
      import os
      import time

      import torch
      import torch.distributed as dist
      from sklearn.datasets import load_digits

      EPOCHS = int(os.environ["EPOCHS"])
      CHECKPOINT = "/tmp/checkpoints/model.pt"


      def main():
          dist.init_process_group("gloo")
          rank, size = dist.get_rank(), dist.get_world_size()

          torch.manual_seed(0)
          images, labels = load_digits(return_X_y=True)
          images, labels = torch.tensor(images / 16, dtype=torch.float32), torch.tensor(labels)
          train, test = torch.randperm(len(labels)).split(1440)
          model = torch.nn.Sequential(torch.nn.Linear(64, 64), torch.nn.ReLU(), torch.nn.Linear(64, 10))
          optimizer = torch.optim.Adam(model.parameters(), lr=0.005)

          # Only rank 0 reads and writes the checkpoint.
          state = [torch.load(CHECKPOINT) if rank == 0 and os.path.exists(CHECKPOINT) else None]
          dist.broadcast_object_list(state)
          first_epoch = 1
          if state[0]:
              model.load_state_dict(state[0]["model"])
              optimizer.load_state_dict(state[0]["optimizer"])
              first_epoch = state[0]["epoch"] + 1
          ddp = torch.nn.parallel.DistributedDataParallel(model)
          if rank == 0:
              print(f"PyTorch {torch.__version__}: {size} processes start at epoch {first_epoch}")

          for epoch in range(first_epoch, EPOCHS + 1):
              torch.manual_seed(epoch)
              for batch in train[torch.randperm(len(train))].split(96):
                  shard = batch[rank::size]
                  loss = torch.nn.functional.cross_entropy(ddp(images[shard]), labels[shard])
                  optimizer.zero_grad()
                  loss.backward()
                  optimizer.step()
              if rank == 0:
                  os.makedirs(os.path.dirname(CHECKPOINT), exist_ok=True)
                  torch.save({"model": model.state_dict(), "optimizer": optimizer.state_dict(), "epoch": epoch}, CHECKPOINT + ".tmp")
                  os.replace(CHECKPOINT + ".tmp", CHECKPOINT)
                  with torch.no_grad():
                      loss = torch.nn.functional.cross_entropy(model(images[train]), labels[train]).item()
                      accuracy = (model(images[test]).argmax(1) == labels[test]).float().mean().item()
                  print(f"epoch {epoch}/{EPOCHS} loss {loss:.4f} accuracy {accuracy:.3f}")
              time.sleep(0.5)  # Slow down training for the demo.

          dist.barrier()
          dist.destroy_process_group()


      main()
      EOF
      exec torchrun /tmp/train.py
