"""Finds the files that a run has saved in its working directory."""

from __future__ import annotations

import contextlib
import os
import pathlib
import time
from collections.abc import Iterator
from typing import NamedTuple

from . import log
from .enter import RUNS, STATE
from .record_reader import list_names
from .unpack import find_volumes

SKIPPED = (STATE.name, log.DIRECTORY, "__pycache__")
# The coarsest clock of a file system, and a margin.
MAX_TICK_SECONDS = 2.5


class File(NamedTuple):
    """A regular file or a link. Its name is relative to the directory that was searched."""

    name: str
    size: int


def write_marker(path: pathlib.Path, content: str) -> None:
    """Creates a file whose modification time follows that of all existing files, even if the volume counts whole seconds."""
    path.write_text(content)
    earlier = path.stat().st_mtime_ns
    deadline = time.monotonic() + MAX_TICK_SECONDS
    while path.stat().st_mtime_ns <= earlier and time.monotonic() < deadline:
        time.sleep(0.005)
        os.utime(path)


def find(top: pathlib.Path, marker: pathlib.Path | None) -> Iterator[list[File]]:
    """Yields the files that were written after a marker, or else all files, with one list for each directory that has any.

    It omits nested working directories and other volumes. Both times of a file must follow the marker: fsGroup sets the
    change time at every mount, and a program can set the modification time to any value.
    """
    since = marker.stat().st_mtime_ns if marker else 0
    volumes = find_volumes(os.path.realpath(top))
    pending = [""]
    while pending:
        parent = pending.pop()
        entries = list_entries(top / parent)
        if parent and any(entry.name == STATE.name for entry in entries) and has_own_runs(top / parent, top):
            continue

        files = []
        for entry in entries:
            name = os.path.join(parent, entry.name)
            if entry.name in SKIPPED or name in volumes:
                continue
            if entry.is_dir(follow_symlinks=False):
                pending.append(name)
            elif entry.is_symlink() or entry.is_file():
                with contextlib.suppress(FileNotFoundError):
                    info = entry.stat(follow_symlinks=False)
                    if min(info.st_mtime_ns, info.st_ctime_ns) >= since:
                        files.append(File(name, info.st_size))
        if files:
            yield files


def has_own_runs(nested: pathlib.Path, top: pathlib.Path) -> bool:
    """Tells a nested working directory from a script's backup of its code, which includes the state of top."""
    return not set(list_names(nested / RUNS)) <= set(list_names(top / RUNS))


def list_entries(directory: pathlib.Path) -> list[os.DirEntry[str]]:
    """Returns nothing for a directory that is gone, or that belongs to another user, such as lost+found."""
    try:
        return list(os.scandir(directory))
    except (FileNotFoundError, NotADirectoryError, PermissionError):
        return []


def measure(top: pathlib.Path, marker: pathlib.Path | None) -> tuple[int, int]:
    """Returns the number and the total size of the results of find."""
    count = size = 0
    for files in find(top, marker):
        count += len(files)
        size += sum(file.size for file in files)
    return count, size


def describe(count: int, size: int) -> str:
    return f"{count} file{'' if count == 1 else 's'} ({format_size(size)})"


def format_size(size: float) -> str:
    for unit in "B", "KiB", "MiB", "GiB", "TiB":
        if size < 1024 or unit == "TiB":
            break
        size /= 1024
    return f"{size:.1f} {unit}" if size < 10 and unit != "B" else f"{size:.0f} {unit}"
