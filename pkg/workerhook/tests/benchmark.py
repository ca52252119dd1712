"""Measures what the hook adds to a worker's startup time and CPU usage, and exits with status 1 if it misses a target."""

import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

from cluster import PROLOGUE, TORCHRUN, install_hook

MAX_STARTUP_SECONDS = 0.1
MAX_CPU_SHARE = 0.01

# Prints the share of a core that the hook's threads use, first while training and then in a pause on all ranks.
WORKLOAD = """
def hook_seconds():
    threads = set(sys._current_frames()) - {thread.ident for thread in threading.enumerate()}
    assert threads, "the hook is not running"
    return sum(time.clock_gettime(time.pthread_getcpuclockid(thread)) for thread in threads)

def train():
    end, done = time.time() + 30, torch.zeros(1)
    while not done:
        done.fill_(time.time() > end)
        dist.all_reduce(done)

for name, phase in ("training", train), ("paused", lambda: time.sleep(30)):
    before, start = hook_seconds(), time.time()
    phase()
    sys.stdout.write(f"cpu {name} {(hook_seconds() - before) / (time.time() - start)}\\n")
"""


def startup_seconds(program, env):
    start = time.perf_counter()
    subprocess.run([program, "-u", "-c", "pass"], env=env, check=True)
    return time.perf_counter() - start


def main(directory):
    (directory / "log").touch()
    env = {
        **os.environ,
        "PYTHON_EXEC": install_hook(directory),
        "PYTHONDONTWRITEBYTECODE": "1",  # The hook's directory is read-only in a pod.
        "TRAINJOB_TERMINATION_LOG": str(directory / "log"),
        "TRAINJOB_PROGRESS_DEADLINE_SECONDS": "30",
        "OMP_NUM_THREADS": "1",
    }
    worker = {**env, "RANK": "0", "LOCAL_RANK": "0", "WORLD_SIZE": "2", "LOCAL_WORLD_SIZE": "2"}
    pairs = [(startup_seconds(sys.executable, worker), startup_seconds(env["PYTHON_EXEC"], worker)) for _ in range(31)]
    plain, hooked = (statistics.median(times) for times in zip(*pairs))
    print(f"Startup: {hooked * 1000:.0f} ms with the hook, {plain * 1000:.0f} ms without it ({hooked / plain:.1f} times)")
    passed = hooked - plain < MAX_STARTUP_SECONDS

    script = directory / "train.py"
    script.write_text(PROLOGUE + WORKLOAD)
    output = subprocess.check_output([*TORCHRUN, "--standalone", "--nproc-per-node=2", script], env=env, text=True)
    for phase in "training", "paused":
        share = max(float(line.split()[-1]) for line in output.splitlines() if f"cpu {phase}" in line)
        print(f"CPU while {phase}: {share:.3%} of a core")
        passed = passed and share < MAX_CPU_SHARE
    return 0 if passed else 1


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name:
        sys.exit(main(pathlib.Path(name)))
