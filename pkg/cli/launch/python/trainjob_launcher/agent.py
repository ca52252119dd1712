"""Lets the worker hook record a failure of torchrun itself, whose exit code a shell script can drop.

A line in a .pth file loads the hook. PYTHONPATH would not do, because scripts replace it, and rely on its being empty.
"""

import contextlib
import os
import pathlib
import site

MODULE = "trainjob_agent"
# Each Python process runs this line at its start. It does nothing in other processes and, from a shared home, in other pods.
LINE = (
    "import os, sys; "
    "(os.path.basename(sys.argv[0]) == 'torchrun' or {{'torch.distributed.run', 'torch.distributed.launch'}} & {{*{arguments}}}) "
    "and '{module}' not in sys.modules and os.path.exists({directory!r} + '/{module}.py') "
    "and (sys.path.append({directory!r}), __import__('{module}').install(), sys.path.pop())\n"
)


def install() -> None:
    """Does nothing without the hook, or without a writable directory."""
    directory = os.path.dirname(os.environ.get("PYTHON_EXEC", ""))
    if not os.path.exists(f"{directory}/{MODULE}.py"):
        return

    packages = pathlib.Path(site.getusersitepackages() if site.ENABLE_USER_SITE else site.getsitepackages()[0])
    line = LINE.format(module=MODULE, directory=directory, arguments="getattr(sys, 'orig_argv', ())")  # Since Python 3.10.
    with contextlib.suppress(OSError):
        packages.mkdir(parents=True, exist_ok=True)
        (packages / "trainjob-hook.pth").write_text(line)
