"""Trains a digit classifier on CPUs, resumes from its checkpoint, and fails when the demo requests it."""

import time
from pathlib import Path

import torch
import torch.distributed as dist
from sklearn.datasets import load_digits

EPOCHS = 40
CHECKPOINT = Path("model.pt")


def is_requested(fault):
    """Reports, once and only in the last rank, that the demo has requested a fault."""
    if dist.get_rank() < dist.get_world_size() - 1 or not Path(fault).exists():
        return False
    Path(fault).unlink()
    return True


def load_batch(indexes):
    if is_requested("hang"):
        time.sleep(86400)
    return indexes[dist.get_rank() :: dist.get_world_size()]


def step(model, optimizer, images, labels):
    if is_requested("ecc"):
        raise RuntimeError("CUDA error: uncorrectable ECC error encountered")
    optimizer.zero_grad()
    torch.nn.functional.cross_entropy(model(images), labels).backward()
    optimizer.step()


def main():
    dist.init_process_group("gloo")
    torch.manual_seed(0)
    digits = load_digits()
    images = torch.tensor(digits.data / 16, dtype=torch.float32)
    labels = torch.tensor(digits.target)
    train, test = torch.randperm(len(labels)).split(1440)
    model = torch.nn.Sequential(torch.nn.Linear(64, 64), torch.nn.ReLU(), torch.nn.Linear(64, 10))

    first_epoch = 1
    if CHECKPOINT.exists():
        state = torch.load(CHECKPOINT)
        model.load_state_dict(state["model"])
        first_epoch = state["epoch"] + 1
    ddp = torch.nn.parallel.DistributedDataParallel(model)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.3)
    if dist.get_rank() == 0:
        print(f"PyTorch {torch.__version__}: {dist.get_world_size()} processes start at epoch {first_epoch}")

    for epoch in range(first_epoch, EPOCHS + 1):
        for indexes in train.split(96):
            batch = load_batch(indexes)
            step(ddp, optimizer, images[batch], labels[batch])

        accuracy = (model(images[test]).argmax(1) == labels[test]).float().mean().item()
        if dist.get_rank() == 0:
            torch.save({"model": model.state_dict(), "epoch": epoch}, "model.tmp")
            Path("model.tmp").replace(CHECKPOINT)
            print(f"epoch {epoch}/{EPOCHS} accuracy {accuracy:.3f}")
        time.sleep(0.5)  # Leave time for the faults.

    assert accuracy > 0.9, f"the model reached an accuracy of only {accuracy:.3f}"
    dist.barrier()
    dist.destroy_process_group()


main()
