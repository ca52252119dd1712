"""A PyTorch loop with FSDP2 that saves a sharded checkpoint when its pod is stopped, and resumes at
the next step, also with another number of ranks.

Run it with "python train.py", or in a cluster as docs/tasks/checkpoints.md shows.

When you adapt it:
- Call save and resume on every rank.
- Save each step only once. A second save overwrites a complete checkpoint, so a kill can destroy it.
- Create learning rate schedulers before resume, or a warm-up overwrites the loaded learning rate. Add
  "scheduler": pickle.dumps(scheduler.state_dict()) to the dictionary in both functions, and call
  scheduler.load_state_dict(pickle.loads(state["scheduler"])) after loading. Without pickle, loading
  corrupts the milestones of MultiStepLR.
- Run no backward pass before resume. If a parameter has a gradient, the optimizer's state is silently
  not loaded.
- Freeze unused parameters with requires_grad_(False), or resume fails with "Missing key".
- Do not use torchdata's StatefulDataLoader, which repeats samples when the number of ranks changes.

A kill during a save leaves a directory without .metadata. You can delete it while no TrainJob is running.
"""

import os
import shutil
import signal
import sys
import threading
from pathlib import Path

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from torch import nn
from torch.distributed.checkpoint.state_dict import StateDictOptions, get_model_state_dict, get_state_dict, set_state_dict
from torch.distributed.fsdp import fully_shard
from torch.utils.data import DataLoader, TensorDataset

EPOCHS = 10
BATCH_SIZE = 64  # For all ranks together, so that you can resume with another number of them.
SAVE_STEPS = 20


def saved_steps():
    """Returns the steps of the complete checkpoints, oldest first. .metadata is written last."""
    return sorted(int(path.parent.name.removeprefix("step-")) for path in Path("out").glob("step-*/.metadata"))


def save(model, optimizer, step):
    """Saves this rank's shards. A second call for a step would overwrite a complete checkpoint."""
    weights, moments = get_state_dict(model, optimizer)
    dcp.save({"model": weights, "optimizer": moments}, checkpoint_id=f"out/step-{step}")
    if dist.get_rank() == 0:
        for old in saved_steps()[:-2]:
            shutil.rmtree(f"out/step-{old}", ignore_errors=True)


def resume(model, optimizer):
    """Loads the newest checkpoint if there is one, and returns the number of finished steps."""
    step = max(saved_steps(), default=0)
    if step:
        weights, moments = get_state_dict(model, optimizer)
        state = {"model": weights, "optimizer": moments}
        dcp.load(state, checkpoint_id=f"out/step-{step}")
        set_state_dict(model, optimizer, model_state_dict=state["model"], optim_state_dict=state["optimizer"])
    return step


def remaining_batches(dataset, step):
    """Yields this rank's part of each batch after a step."""
    steps_per_epoch = len(dataset) // BATCH_SIZE
    first_epoch, done = divmod(step, steps_per_epoch)
    for epoch in range(first_epoch, EPOCHS):
        order = torch.randperm(len(dataset), generator=torch.Generator().manual_seed(epoch))
        for batch in order.split(BATCH_SIZE)[done:steps_per_epoch]:
            yield batch[dist.get_rank() :: dist.get_world_size()].tolist()
        done = 0


def main():
    # torchrun sends SIGTERM to a rank's whole process group, which would kill the DataLoader's workers.
    os.register_at_fork(after_in_child=os.setpgrp)

    device, backend = ("cuda", "nccl") if torch.cuda.is_available() else ("cpu", "gloo")
    if device == "cuda":
        torch.cuda.set_device(int(os.environ.get("LOCAL_RANK", 0)))
    if "RANK" in os.environ:
        dist.init_process_group(backend)
    else:
        dist.init_process_group(backend, store=dist.HashStore(), rank=0, world_size=1)

    torch.manual_seed(0)
    points = torch.randn(2048, 16)
    dataset = TensorDataset(points, points.sin().sum(1, keepdim=True))
    model = nn.Sequential(nn.Linear(16, 64), nn.ReLU(), nn.Dropout(0.1), nn.Linear(64, 1)).to(device)
    model = fully_shard(model, mesh=dist.init_device_mesh(device, (dist.get_world_size(),)))
    optimizer = torch.optim.AdamW(model.parameters(), lr=0.01)

    last_step = EPOCHS * (len(dataset) // BATCH_SIZE)
    step = resume(model, optimizer)
    loader = DataLoader(dataset, batch_sampler=remaining_batches(dataset, step), num_workers=2, multiprocessing_context="fork")

    terminating = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: terminating.set())

    for inputs, targets in loader:
        step += 1
        torch.manual_seed(step * dist.get_world_size() + dist.get_rank())  # A restart then does not change dropout.
        loss = nn.functional.mse_loss(model(inputs.to(device)), targets.to(device))
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        if step % 10 == 0 and dist.get_rank() == 0:
            print(f"step {step} loss {loss.item():.3f}")

        stop = torch.tensor(int(terminating.is_set()), device=device)
        dist.all_reduce(stop)  # The signal may have reached only one pod.
        if stop or step % SAVE_STEPS == 0 or step == last_step:
            save(model, optimizer, step)
        if stop:
            sys.exit(143)

    weights = get_model_state_dict(model, options=StateDictOptions(full_state_dict=True, cpu_offload=True))
    if dist.get_rank() == 0:
        torch.save(weights, "out/model.pt")


if __name__ == "__main__":
    main()
    dist.destroy_process_group()
