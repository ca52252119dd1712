"""Runs the unchanged train.py of a checkpoint example, records its steps, and lets a test interrupt it at an exact step.

The argument is a directory. After each step, a rank appends the step and its samples to "steps-RANK" there. It then removes
and obeys these files:

    hold-RANK-STEP  Wait for SIGTERM.
    kill-RANK-STEP  Die in the middle of the next file of a checkpoint.
"""

import os
import resource
import runpy
import signal
import sys
import time
from pathlib import Path

import torch
from torch.optim.optimizer import register_optimizer_step_post_hook

DIRECTORY = Path(sys.argv.pop())
RANK = os.environ.get("RANK", "0")
INPUT_FEATURES = 16
samples = []


def before_forward(module, args):
    if getattr(module, "in_features", None) == INPUT_FEATURES:
        samples.extend(hash(tuple(sample)) for sample in args[0].tolist())


def after_step(optimizer, *_):
    if not samples:
        return  # torch.distributed.checkpoint takes an empty step to create the optimizer's state.

    step = int(next(iter(optimizer.state.values()))["step"])
    with open(DIRECTORY / f"steps-{RANK}", "a") as file:
        print(step, *samples, file=file)
    samples.clear()

    for name, obey in {"hold": hold, "kill": die_in_next_save}.items():
        request = DIRECTORY / f"{name}-{RANK}-{step}"
        if request.exists():
            obey(request)


def hold(request):
    # This leaves the script's handler in place.
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    signal.set_wakeup_fd(writer)
    request.unlink()
    while os.read(reader, 1)[0] != signal.SIGTERM:
        pass
    time.sleep(1)  # A real step lasts long enough to notice if the signal has killed a DataLoader's worker.


def die_in_next_save(request):
    def limit_file_size():
        request.unlink()
        # Like SIGKILL, this signal ends the process without any cleanup.
        signal.signal(signal.SIGXFSZ, signal.SIG_DFL)
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        resource.setrlimit(resource.RLIMIT_FSIZE, (1000, 1000))

    def save(state, target, original=torch.save):
        if isinstance(target, str):
            limit_file_size()
        original(state, target)

    def audit(event, args):
        # Lightning writes to the temporary directory, and copies the file only if the claim is another file system.
        if event == "shutil.copyfile":
            limit_file_size()
        # torch.distributed.checkpoint opens a rank's file itself.
        if event == "open" and str(args[0]).endswith(".distcp"):
            limit_file_size()

    torch.save = save
    sys.addaudithook(audit)


torch.nn.modules.module.register_module_forward_pre_hook(before_forward)
register_optimizer_step_post_hook(after_step)
runpy.run_path("train.py", run_name="__main__")
