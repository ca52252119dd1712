"""Trains for ten steps, and saves model-RANK.pt. At SIGTERM, it saves checkpoint-RANK.pt and exits with code 0.

The argument selects what happens instead: the last rank fails with raise, segfault or exit, or with once only the first time.
Training never ends with forever, or with fill, which also writes 100 MB to the container's file system.
"""

import os
import pathlib
import signal
import sys
import time

import torch
import torch.distributed as dist

mode = sys.argv[1] if len(sys.argv) > 1 else ""
if "RANK" in os.environ:
    dist.init_process_group("gloo")
rank, size = (dist.get_rank(), dist.get_world_size()) if dist.is_initialized() else (0, 1)
model = torch.nn.Linear(4, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=0.1)


def save_and_exit(*_):
    torch.save(model.state_dict(), f"checkpoint-{rank}.pt")
    sys.exit(0)


if mode in ("forever", "fill"):
    signal.signal(signal.SIGTERM, save_and_exit)
if mode == "fill":
    pathlib.Path("/tmp/cache").write_bytes(os.urandom(100_000_000))

for step in range(1_000_000 if mode in ("forever", "fill") else 10):
    if step == 3 and rank == size - 1:
        if mode == "raise" or (mode == "once" and not os.path.exists("crashed")):
            pathlib.Path("crashed").touch()
            raise ValueError("bad batch")
        if mode == "segfault":
            os.kill(os.getpid(), signal.SIGSEGV)
        if mode == "exit":
            sys.exit(1)
    optimizer.zero_grad()
    model(torch.ones(4)).square().sum().backward()
    if dist.is_initialized():
        dist.all_reduce(model.weight.grad)
    optimizer.step()
    print(f"step {step}", flush=True)
    time.sleep(0.1)

torch.save(model.state_dict(), f"model-{rank}.pt")
if dist.is_initialized():
    dist.destroy_process_group()
