"""Makes the uploaded project importable and its commands executable, as pip install -e does, without running its build."""

from __future__ import annotations

import contextlib
import os
import pathlib
import pkgutil
import shutil
import uuid
from typing import Any

from .enter import RUNS
from .volume import is_listed, retry

SCRIPT = """\
#!/usr/bin/env python3
import importlib, operator, sys
sys.exit(operator.attrgetter({function!r})(importlib.import_module({module!r}))())
"""


def provide(project: dict[str, Any], run: str) -> pathlib.Path:
    """Returns the absolute path of a directory for enter.execute. It is beside the run's plan, where exec finds it too."""
    directory = (RUNS / run / "project").absolute()
    retry(lambda: create(project, directory))
    return directory


def create(project: dict[str, Any], directory: pathlib.Path) -> None:
    if is_listed(directory):
        return

    private = directory.with_name(f"{directory.name}-{uuid.uuid4().hex[:8]}")
    try:
        (private / "bin").mkdir(parents=True)
        for name, entry_point in project.get("scripts", {}).items():
            module, _, function = entry_point.partition(":")
            with open(os.open(private / "bin" / name, os.O_WRONLY | os.O_CREAT, 0o777), "w", encoding="utf-8") as file:
                file.write(SCRIPT.format(module=module, function=function))

        finder = pkgutil.get_data(__name__, "project_finder.py") or b""
        (private / "sitecustomize.py").write_bytes(finder + f"\n\ninstall({project.get('name', '')!a})\n".encode())
        with contextlib.suppress(OSError):  # Another pod can be faster.
            private.rename(directory)
        os.listdir(directory)
    finally:
        shutil.rmtree(private, ignore_errors=True)
