"""Trains the same model from the same seed in each round. Attempts before FINAL_ATTEMPT repeat that until they are stopped."""

import json
import os
import pathlib
import signal
import sys

import torch
import torch.distributed as dist
from lib.data import load_batch

ATTEMPT = int(os.environ.get("TRAINJOB_ATTEMPT", 1))


def train(config, rank):
    torch.manual_seed(rank)
    weights = torch.ones(4, requires_grad=True)
    for _ in range(config["steps"]):
        (gradient,) = torch.autograd.grad((load_batch(rank) @ weights).square().mean(), weights)
        dist.all_reduce(gradient)
        weights.data -= 0.01 * gradient
    return weights.tolist()


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("received SIGTERM"))
    config = json.loads(pathlib.Path("conf/train.json").read_text())
    dist.init_process_group("gloo")
    rank = dist.get_rank()
    if rank == 0:
        print(f"{config['message']} in attempt {ATTEMPT} with {dist.get_world_size()} processes and arguments {sys.argv[1:]}")

    while True:
        weights = train(config, rank)
        if rank == 0:
            pathlib.Path("conf/weights.json").write_text(json.dumps(weights))
            print("weights", weights)
        if ATTEMPT >= int(os.environ.get("FINAL_ATTEMPT", 1)):
            break

    dist.barrier()
    dist.destroy_process_group()


main()
