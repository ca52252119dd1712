# Run by kubectl trainjob: prints the runs of the working directories on a claim, one per line. See transfer.DirectoryRun.
from __future__ import annotations

import json
import os
import pathlib
import sys
import time
from collections.abc import Iterator
from typing import Any

import record_reader


def describe_runs(directory: pathlib.Path, name: str) -> Iterator[dict[str, Any]]:
    """Yields the runs in a directory or, if name is set, only the name for those that have it."""
    if name:
        if (directory / record_reader.LOGS / name).is_dir():  # The first launchers wrote only logs there.
            yield {"name": name}
        return

    starts = record_reader.find_starts(directory)
    for entry in record_reader.find(directory):
        content = record_reader.try_read(entry.path)
        yield {
            "name": entry.name,
            "path": str(entry.path),
            "unpacked": starts.pop(entry.id, 0),
            "modified": content.modified,
            "alive": content.end() > max(content.modified, time.time()),
            "unfinished": entry.unfinished,
            "loggedPods": entry.logged_pods,
            "problem": content.problem,
            "record": json.dumps(content.values),  # As text, so that a value such as NaN invalidates only this record.
        }
    for start in starts.values():
        yield {"unpacked": start}


def is_workdir(directory: pathlib.Path) -> bool:
    return os.path.isdir(directory / record_reader.LOGS) or os.path.isdir(directory / record_reader.PLANS)


def list_children(directory: pathlib.Path) -> list[pathlib.Path]:
    """Omits links and hidden directories. A file server's .snapshot has earlier versions of all runs."""
    with os.scandir(directory) as entries:
        names = [entry.name for entry in entries if entry.is_dir(follow_symlinks=False) and not entry.name.startswith(".")]
    return [directory / name for name in names if name not in (record_reader.LOGS, "lost+found")]


def search(top: pathlib.Path, name: str) -> Iterator[dict[str, Any]]:
    pending = [top]
    while pending:
        directory = pending.pop()
        try:
            for run in describe_runs(directory, name):
                yield {"directory": str(directory), **run}
            children = list_children(directory)
            # The code and the checkpoints of a run can have thousands of directories.
            pending += filter(is_workdir, children) if directory != top and is_workdir(directory) else children
        except OSError as error:
            if directory == top:
                raise
            if not isinstance(error, FileNotFoundError):
                yield {"directory": str(directory), "error": error.strerror, "isWorkdir": is_workdir(directory)}


def main(claim: str, top: str, name: str) -> None:
    try:
        os.chdir(claim)
        for run in search(pathlib.Path(top), name):
            print(json.dumps(run))
    except OSError as error:
        sys.exit(f"user {os.getuid()} cannot read directory {error.filename}: {error.strerror}")
    print("{}", flush=True)
    sys.stdin.buffer.read()  # A container runtime can drop the output that is in transit when a process exits.


main(*sys.argv[1:])
