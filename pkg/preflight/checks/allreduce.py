"""Runs an all-reduce, verifies the sum, and writes the mean duration to a file.

With --pods, the script starts its own processes. Otherwise it runs as a worker of torchrun.
"""

import argparse
import datetime
import json
import os
import time

import torch
import torch.distributed as dist

ROUNDS = 5
# This is only an upper bound. The preflight binary enforces the configured timeout.
TIMEOUT = datetime.timedelta(hours=1)


def all_reduce(local_rank, options, **rendezvous):
    torch.set_num_threads(1)
    device = torch.device("cpu")
    if options.backend == "nccl":
        device = torch.device("cuda", local_rank)
        torch.cuda.set_device(device)
    dist.init_process_group(options.backend, timeout=TIMEOUT, **rendezvous)
    processes = dist.get_world_size()

    buffer = torch.ones(options.bytes // 4, dtype=torch.float32, device=device)
    dist.all_reduce(buffer)
    if buffer.min().item() != processes or buffer.max().item() != processes:
        raise RuntimeError("the all-reduce returned an incorrect sum")

    # The second warm-up round synchronizes the processes. item() blocks until the GPU is done.
    dist.all_reduce(buffer.zero_())
    buffer[0].item()
    start = time.perf_counter()
    for _ in range(ROUNDS):
        dist.all_reduce(buffer)
    buffer[0].item()
    seconds = (time.perf_counter() - start) / ROUNDS

    if local_rank == 0:
        with open(options.result, "w") as file:
            json.dump({"backend": options.backend, "processes": processes, "seconds": seconds}, file)
    dist.destroy_process_group()


def worker(local_rank, options, first_rank, processes):
    store = dist.TCPStore(options.host, options.port, is_master=False, timeout=TIMEOUT)
    all_reduce(local_rank, options, store=store, rank=first_rank + local_rank, world_size=processes)


def launch(options, count):
    # Pods can have different numbers of GPUs, so ranks are assigned from a shared process counter.
    store = dist.TCPStore(options.host, options.port, is_master=options.pod == 0, timeout=TIMEOUT)
    first_rank = store.add("ranks", count) - count
    if store.add("pods", 1) == options.pods:
        store.set("processes", str(store.add("ranks", 0)))
    processes = int(store.get("processes"))
    # Forking avoids importing PyTorch again, but CUDA does not support it.
    method = "spawn" if options.backend == "nccl" else "fork"
    torch.multiprocessing.start_processes(worker, (options, first_rank, processes), count, start_method=method)


def main():
    parser = argparse.ArgumentParser()
    for name in ("backend", "result", "host"):
        parser.add_argument("--" + name)
    for name in ("bytes", "port", "pods", "pod"):
        parser.add_argument("--" + name, type=int)
    options = parser.parse_args()
    # The time for importing PyTorch does not count toward the timeout of the all-reduce.
    open(options.result + ".started", "w").close()

    gpus = 0 if options.backend == "gloo" else torch.cuda.device_count()
    if options.backend == "nccl" and gpus == 0:
        torch.cuda.init()  # Raises an exception that explains why there are no GPUs.
    if options.pods:
        options.backend = "nccl" if gpus else "gloo"
        launch(options, gpus or (2 if options.pods == 1 else 1))
    else:
        # NCCL does not support processes that share a GPU.
        options.backend = "nccl" if gpus >= int(os.environ["LOCAL_WORLD_SIZE"]) else "gloo"
        all_reduce(int(os.environ["LOCAL_RANK"]), options)


if __name__ == "__main__":
    main()
