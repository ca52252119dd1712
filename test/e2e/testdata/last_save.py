"""Each pod saves a shard. Pod 1's first save takes SAVE_SECONDS, and then fails if SAVE_FAILS is true."""

import os
import pathlib
import time

import torch.distributed as dist

if os.environ["GROUP_WORLD_SIZE"] == "1":
    time.sleep(3600)  # torchrun restarts the script when the other pod joins.

dist.init_process_group("gloo")
dist.barrier()
dist.destroy_process_group()

pod = os.environ["JOB_COMPLETION_INDEX"]
tried = pathlib.Path("/shared/tried")
if pod == "1" and not tried.exists():
    tried.touch()
    time.sleep(int(os.environ["SAVE_SECONDS"]))
    if os.environ["SAVE_FAILS"] == "true":
        raise OSError("the storage did not respond")

with open(f"/shared/shard-{pod}", "a") as shard:
    shard.write("saved\n")
