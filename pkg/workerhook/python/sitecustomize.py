"""Installs the worker hook, and then restores the environment that the worker would have had without it.

Under "kubectl trainjob run", each Python process loads this file until it reaches torchrun, so it imports nothing for the others.
"""

import os
import sys

DIRECTORY = os.path.dirname(__file__)


def install_hook(module):
    try:
        __import__(module).install()
    except Exception as error:
        print(f"trainjob-hook: diagnostics are off: {error!r}", file=sys.stderr)

    # Child processes must not load the hook.
    paths = [path for path in os.environ.pop("PYTHONPATH").split(os.pathsep) if path != DIRECTORY]
    if paths:
        os.environ["PYTHONPATH"] = os.pathsep.join(paths)


def is_torchrun():
    if sys.argv[0] != "-m":
        return os.path.basename(sys.argv[0]) == "torchrun"
    with open("/proc/self/cmdline", "rb") as file:
        return b"\0torch.distributed.run\0" in file.read()


def import_hidden_sitecustomize():
    this_module = sys.modules.pop(__name__)
    try:
        import sitecustomize  # noqa: F401
    except ImportError as error:
        if error.name != __name__:
            raise
    finally:
        sys.modules.setdefault(__name__, this_module)  # The import that is running this module expects an entry.


if "TRAINJOB_TORCHRUN_PID" in os.environ:
    install_hook("trainjob_hook")
elif is_torchrun():
    install_hook("trainjob_agent")
sys.path.remove(DIRECTORY)
import_hidden_sitecustomize()
