"""Installs the worker hook, and then restores the environment that the worker would have had without it."""

import os
import sys


def install_hook():
    try:
        import trainjob_hook

        trainjob_hook.install()
    except Exception as error:
        print(f"trainjob-hook: diagnostics are off: {error!r}", file=sys.stderr)


def restore_path():
    """Removes this directory, which launch.py has prepended, so that child processes do not load the hook."""
    directory, _, original = os.environ.pop("PYTHONPATH").partition(os.pathsep)
    if original:
        os.environ["PYTHONPATH"] = original
    sys.path.remove(directory)


def import_hidden_sitecustomize():
    this_module = sys.modules.pop(__name__)
    try:
        import sitecustomize  # noqa: F401
    except ImportError as error:
        if error.name != __name__:
            raise
    finally:
        sys.modules.setdefault(__name__, this_module)  # The import that is running this module expects an entry.


install_hook()
restore_path()
import_hidden_sitecustomize()
