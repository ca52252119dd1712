# Trains a digit classifier with the runtime in runtime.yaml. It needs a default StorageClass, and a
# Secret pipeline-upload whose key url accepts a PUT request, such as a presigned URL of an object store.
# Submit it with kubectl create.
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata:
  # A reused name would reuse the retained claim, and upload the model of the earlier run.
  generateName: pipeline-
spec:
  runtimeRef:
    kind: TrainingRuntime
    name: pipeline
  initializer:
    dataset:
      storageUri: https://raw.githubusercontent.com/scikit-learn/scikit-learn/1.5.2/sklearn/datasets/data/digits.csv.gz
  trainer:
    numProcPerNode: 2
    command:
    - sh
    - -ec
    - |
      cat > /tmp/train.py <<'EOF'
      import gzip
      import os

      import torch
      import torch.distributed as dist

      EPOCHS = 30
      CHECKPOINT = "/workspace/model.pt"

      dist.init_process_group("gloo")
      rank, size = dist.get_rank(), dist.get_world_size()
      with gzip.open("/workspace/dataset", "rt") as lines:
          rows = torch.tensor([[float(value) for value in line.split(",")] for line in lines])
      images, labels = rows[:, :64] / 16, rows[:, 64].long()

      model = torch.nn.Linear(64, 10)
      first_epoch = 1
      if os.path.exists(CHECKPOINT):
          state = torch.load(CHECKPOINT)
          model.load_state_dict(state["model"])
          first_epoch = state["epoch"] + 1
      ddp = torch.nn.parallel.DistributedDataParallel(model)
      optimizer = torch.optim.SGD(model.parameters(), lr=0.5)
      if rank == 0:
          print(f"PyTorch {torch.__version__}: {size} processes start at epoch {first_epoch}")

      for epoch in range(first_epoch, EPOCHS + 1):
          for batch in torch.arange(len(labels)).split(128):
              shard = batch[rank::size]
              loss = torch.nn.functional.cross_entropy(ddp(images[shard]), labels[shard])
              optimizer.zero_grad()
              loss.backward()
              optimizer.step()
          if rank == 0:
              torch.save({"model": model.state_dict(), "epoch": epoch}, CHECKPOINT + ".tmp")
              os.replace(CHECKPOINT + ".tmp", CHECKPOINT)
              accuracy = (model(images).argmax(1) == labels).float().mean().item()
              print(f"epoch {epoch}/{EPOCHS} loss {loss.item():.4f} accuracy {accuracy:.3f}")

      dist.barrier()
      dist.destroy_process_group()
      EOF
      exec torchrun /tmp/train.py
