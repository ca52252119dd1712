import ctypes
import os
import pathlib
import time

import torch

# A test writes "FAULT RANK" to this file, or to the environment variable FAULT.
FAULT_FILE = pathlib.Path(os.environ.get("FAULT_FILE", "/shared/fault"))


def read_fault(rank):
    text = FAULT_FILE.read_text() if FAULT_FILE.exists() else os.environ.get("FAULT", "")
    fault, _, target = text.partition(" ")
    return fault if target == str(rank) else ""


def load_batch(rank):
    fault = read_fault(rank)
    time.sleep(0.26 if fault == "slow" else 0.2)
    while read_fault(rank) == "hang":
        time.sleep(1)
    if fault == "gil":
        ctypes.PyDLL(None).sleep(3600)
    batch = {"input": torch.randn(8, 4)}
    return batch["input"]
