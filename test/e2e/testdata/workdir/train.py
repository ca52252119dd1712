"""Trains until EPOCHS, and resumes from a snapshot in its working directory."""

import os
import time

import torch
import torch.distributed as dist

dist.init_process_group("gloo")
model = torch.nn.Linear(4, 1)
first = 0
if os.path.exists("snapshot.pt"):
    snapshot = torch.load("snapshot.pt")
    model.load_state_dict(snapshot["model"])
    first = snapshot["epoch"] + 1

parallel = torch.nn.parallel.DistributedDataParallel(model)
optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
print(f"version 1, attempt {os.environ['TRAINJOB_ATTEMPT']}: {dist.get_world_size()} processes start at epoch {first}")

for epoch in range(first, first + int(os.environ.get("EPOCHS", 3))):
    optimizer.zero_grad()
    parallel(torch.randn(8, 4)).square().mean().backward()
    optimizer.step()
    if dist.get_rank() == 0:
        torch.save({"model": model.state_dict(), "epoch": epoch}, "snapshot.tmp")
        os.replace("snapshot.tmp", "snapshot.pt")
        print(f"attempt {os.environ['TRAINJOB_ATTEMPT']} saved epoch {epoch}")
    time.sleep(0.5)

if dist.get_rank() == 0:
    os.makedirs("out", exist_ok=True)
    torch.save(model.state_dict(), "out/model.pt")
dist.barrier()
dist.destroy_process_group()
