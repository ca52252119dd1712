"""Trains until it is stopped, and exchanges files with the benchmark in /shared."""

import itertools
import time
from pathlib import Path

import torch
import torch.distributed as dist

SHARED = Path("/shared")
CHECKPOINT = SHARED / "model.pt"


def mark(name):
    """Creates a file, whose modification time is that of the first call."""
    if not (SHARED / name).exists():
        (SHARED / name).touch()


def take_fault(name):
    """Reports, once, that the benchmark has requested a fault."""
    if not (SHARED / name).exists():
        return False
    (SHARED / name).unlink()
    mark("injected")
    return True


def main():
    dist.init_process_group("gloo")
    model = torch.nn.Linear(64, 10)
    resumed = CHECKPOINT.exists()
    if resumed:
        model.load_state_dict(torch.load(CHECKPOINT))
    ddp = torch.nn.parallel.DistributedDataParallel(model)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.01)

    for step in itertools.count():
        optimizer.zero_grad()
        ddp(torch.randn(32, 64)).square().mean().backward()
        optimizer.step()

        if dist.get_rank() == 0 and resumed:
            mark("resumed")
        elif dist.get_rank() == 0 and step == 5:
            torch.save(model.state_dict(), CHECKPOINT)
            mark("started")

        if dist.get_rank() == dist.get_world_size() - 1:
            if take_fault("exception"):
                raise ValueError("bad batch")
            if take_fault("hang"):
                time.sleep(86400)

        time.sleep(0.5)  # Leave the CPUs to the TrainJob that is recovering.


main()
