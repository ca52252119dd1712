"""Lets the worker hook record a failure of torchrun itself, whose exit code a shell script can drop.

A line in a .pth file loads the hook. PYTHONPATH would not do, because scripts replace it, and rely on its being empty.
"""

import contextlib
import os
import pathlib
import site

# Each Python process runs this at its start. It does nothing in other processes and, from a shared home, in other pods.
LOADER = r"""
is_torchrun = os.path.basename(sys.argv[0]) == "torchrun"
if sys.argv[0] == "-m":
    with open("/proc/self/cmdline", "rb") as file:
        is_torchrun = {b"torch.distributed.run", b"torch.distributed.launch"} & set(file.read().split(b"\0"))
if is_torchrun and "trainjob_agent" not in sys.modules and os.path.exists(directory + "/trainjob_agent.py"):
    sys.path.append(directory)
    __import__("trainjob_agent").install()
    sys.path.remove(directory)
"""


def install() -> None:
    """Does nothing without the hook, or without a writable directory."""
    directory = os.path.dirname(os.environ.get("PYTHON_EXEC", ""))
    if not os.path.exists(f"{directory}/trainjob_agent.py"):
        return

    packages = pathlib.Path(site.getusersitepackages() if site.ENABLE_USER_SITE else site.getsitepackages()[0])
    line = f"import os, sys; exec({LOADER!r}, dict(os=os, sys=sys, directory={directory!r}))\n"
    with contextlib.suppress(OSError):
        packages.mkdir(parents=True, exist_ok=True)
        (packages / "trainjob-hook.pth").write_text(line)
