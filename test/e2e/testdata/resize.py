"""Resumes the sharded example, whose path is the argument, with twice as many ranks. Fails unless
its weights are close to those of an uninterrupted run.
"""

import subprocess
import sys
from pathlib import Path

import torch

EXAMPLE = Path(sys.argv[1]).read_text()


def train(directory, ranks, epochs):
    """Returns the log and the final weights."""
    # Dropout depends on the rank, so it would hide a difference in the state or in the samples.
    source = EXAMPLE.replace("Dropout(0.1)", "Dropout(0.0)").replace("EPOCHS = 10", f"EPOCHS = {epochs}")
    Path(directory).mkdir(exist_ok=True)
    Path(directory, "train.py").write_text(source)

    command = [sys.executable, "-m", "torch.distributed.run", "--standalone", "--local-addr=127.0.0.1", f"--nproc-per-node={ranks}"]
    log = subprocess.check_output([*command, "train.py"], cwd=directory, text=True)
    return log, torch.load(Path(directory, "out", "model.pt"))


_, want = train("uninterrupted", ranks=2, epochs=2)
train("resized", ranks=2, epochs=1)
log, got = train("resized", ranks=4, epochs=2)

assert log.startswith("step 40 "), f"training did not resume after step 32:\n{log}"
print("largest difference of a weight:", max((got[name] - want[name]).abs().max().item() for name in want))
torch.testing.assert_close(got, want, rtol=0, atol=1e-4)
