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
    """Yields the runs in a directory, the newest last, or, if name is set, only the name for those that have it."""
    if name:
        if (directory / record_reader.LOGS / name).is_dir():  # The first launchers wrote only logs there.
            yield {"name": name}
        return

    for run in record_reader.list_runs(directory):
        description: dict[str, Any] = {"id": run.id, "number": run.number, "unpacked": run.unpacked}
        if run.entry:
            description.update(
                name=run.entry.name,
                path=str(run.entry.path),
                modified=run.content.modified,
                alive=run.content.end() > max(run.content.modified, time.time()),
                unfinished=run.entry.unfinished,
                loggedPods=run.entry.logged_pods,
                problem=run.content.problem,
                record=json.dumps(run.content.values),  # As text, so that a value such as NaN invalidates only this record.
            )
        yield description


def is_workdir(directory: pathlib.Path) -> bool:
    return os.path.isdir(directory / record_reader.LOGS) or os.path.isdir(directory / record_reader.PLANS)


def list_children(directory: pathlib.Path) -> list[pathlib.Path]:
    """Omits links and hidden directories. A file server's .snapshot has earlier versions of all runs."""
    with os.scandir(directory) as entries:
        names = [entry.name for entry in entries if entry.is_dir(follow_symlinks=False) and not entry.name.startswith(".")]
    return [directory / name for name in names if name not in (record_reader.LOGS, "lost+found")]


def search(top: pathlib.Path, name: str, only: list[pathlib.Path]) -> Iterator[dict[str, Any]]:
    pending = list(only or [top])
    while pending:
        directory = pending.pop()
        try:
            for run in describe_runs(directory, name):
                yield {"directory": str(directory), **run}
            children = [] if only else list_children(directory)
            # The code and the checkpoints of a run can have thousands of directories.
            pending += filter(is_workdir, children) if directory != top and is_workdir(directory) else children
        except OSError as error:
            if directory == top:
                raise
            if not isinstance(error, FileNotFoundError):
                yield {"directory": str(directory), "error": error.strerror, "isWorkdir": is_workdir(directory)}


def main(claim: str, top: str, name: str, *only: str) -> None:
    try:
        os.chdir(claim)
        for run in search(pathlib.Path(top), name, list(map(pathlib.Path, only))):
            print(json.dumps(run))
    except OSError as error:
        sys.exit(f"user {os.getuid()} cannot read directory {error.filename}: {error.strerror}")
    print("{}", flush=True)
    sys.stdin.buffer.read()  # A container runtime can drop the output that is in transit when a process exits.


main(*sys.argv[1:])
