"""Reads the records in a working directory, which any program on the claim can have changed.

The scripts of kubectl trainjob import this file too, in pods that lack the launcher, so it must not import the other modules.
"""

from __future__ import annotations

import calendar
import json
import os
import pathlib
import re
import stat
import time
from collections.abc import Iterator
from typing import Any, NamedTuple

LOGS = "trainjob-logs"
PLANS = ".trainjob/code"
MAX_FILE_BYTES = 1 << 20
# A killed pod cannot record its end. So a running one touches the file, and counts as gone this long after it has stopped.
GONE_SECONDS = 30
RECORD_NAME = re.compile(r"run-(.+)\.json")
MARKER_NAME = re.compile(r"(run-.+\.json)\.(pod-.+)-unfinished")
# Every launcher has written a plan's ID and number first. The rest can have megabytes.
PLAN_START = re.compile(rb'\{"id": "[^"]*", "number": (\d{1,9}),')
LOG_NAME = re.compile(r"(pod-.+)-attempt-\d+\.log")


class Entry(NamedTuple):
    """What the names of the files show of a run."""

    name: str
    id: str
    path: pathlib.Path
    # The pods other than pod 0 that have started, and have not succeeded.
    unfinished: list[str]
    # The number of pods that have a log. Each one that starts writes a line.
    logged_pods: int


class Content(NamedTuple):
    """A record. If it is missing or damaged, it has only a problem."""

    values: dict[str, Any]
    # When pod 0 has last written or touched the file, by the volume's clock.
    modified: float
    problem: str

    def end(self) -> float:
        """Returns until when pod 0 can have run, by the volume's clock, or 0 if that is unknown."""
        if self.problem:
            return 0
        return self.modified + (0 if "endTime" in self.values["attempts"][-1] else GONE_SECONDS)


class Run(NamedTuple):
    """A run that has a record, or has unpacked its code, or both."""

    id: str
    # The number of its plan, if that is readable, and when the plan was written, or else 0.
    number: int | None
    unpacked: float
    # Both are None if it has no record.
    entry: Entry | None
    content: Content | None

    def last_use(self) -> float:
        """Returns when it was last seen. A copy of a directory can have other modification times, so a recorded end comes first."""
        try:
            return parse_time(self.content.values["attempts"][-1]["endTime"])  # type: ignore[union-attr]
        except (AttributeError, LookupError, TypeError, ValueError):
            return int(self.last_write())

    def last_write(self) -> float:
        return max(self.unpacked, self.content.modified if self.content else 0)


def list_runs(directory: pathlib.Path) -> list[Run]:
    """Returns the runs of a directory. The newest one, whose files the directory has, comes last.

    The numbers of the plans need no clock, so they order the runs that have one. Times only place the others among them.
    """
    starts = find_starts(directory)
    runs = [
        Run(entry.id, read_number(directory, entry.id), starts.get(entry.id, 0), entry, try_read(entry.path)) for entry in find(directory)
    ]
    recorded = {run.id for run in runs}
    runs += (Run(run, read_number(directory, run), start, None, None) for run, start in starts.items() if run not in recorded)

    runs.sort(key=lambda run: (run.last_use(), run.last_write()))
    by_number = iter(sorted((run for run in runs if run.number is not None), key=lambda run: run.number or 0))
    return [run if run.number is None else next(by_number) for run in runs]


def read_number(directory: pathlib.Path, run: str) -> int | None:
    try:
        with open(os.open(get_plan_path(directory, run), os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0) as file:
            start = PLAN_START.match(file.read(512) or b"")
    except OSError:
        return None
    return int(start[1]) if start else None


def parse_time(text: str) -> int:
    return calendar.timegm(time.strptime(text, "%Y-%m-%dT%H:%M:%SZ"))


def get_path(directory: pathlib.Path, name: str, run: str) -> pathlib.Path:
    return directory / LOGS / name / f"run-{run}.json"


def get_marker_path(record: pathlib.Path, pod: str) -> pathlib.Path:
    return record.with_name(f"{record.name}.{pod}-unfinished")


def get_plan_path(directory: pathlib.Path, run: str) -> pathlib.Path:
    return directory / PLANS / run / "plan.json"


def list_names(directory: pathlib.Path) -> list[str]:
    try:
        return sorted(os.listdir(directory))
    except (FileNotFoundError, NotADirectoryError):
        return []


def find(directory: pathlib.Path, name: str = "") -> Iterator[Entry]:
    """Yields the runs that have a record in a directory: all of them, or those of the TrainJobs with a name."""
    for job in [name] if name else list_names(directory / LOGS):
        files = list_names(directory / LOGS / job)
        unfinished: dict[str, list[str]] = {}
        for marker in filter(None, map(MARKER_NAME.fullmatch, files)):
            unfinished.setdefault(marker[1], []).append(marker[2])
        logged = {log[1] for log in filter(None, map(LOG_NAME.fullmatch, files))}
        for record in filter(None, map(RECORD_NAME.fullmatch, files)):
            yield Entry(job, record[1], get_path(directory, job, record[1]), unfinished.get(record[0], []), len(logged))


def find_starts(directory: pathlib.Path) -> dict[str, float]:
    """Returns when each run has unpacked its code, by its ID. Every version of the launcher writes a plan before it starts the command."""
    starts = {}
    for run in list_names(directory / PLANS):
        try:
            starts[run] = get_plan_path(directory, run).stat().st_mtime
        except (FileNotFoundError, NotADirectoryError):
            continue
    return starts


def read(path: pathlib.Path) -> Content:
    """Returns a record. It raises OSError if the volume fails, because the record can then be intact."""
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK)  # A named pipe would block.
    except FileNotFoundError:
        return Content({}, 0, "it does not exist")

    try:
        info = os.fstat(descriptor)
        if not stat.S_ISREG(info.st_mode):
            raise ValueError("it is not a regular file")
        if info.st_size > MAX_FILE_BYTES:
            raise ValueError("it is larger than 1 MiB")
        with open(descriptor, "rb", closefd=False) as file:
            return Content(parse(file.read(MAX_FILE_BYTES)), info.st_mtime, "")
    except (ValueError, RecursionError) as error:
        return Content({}, info.st_mtime, str(error))
    finally:
        os.close(descriptor)


def try_read(path: pathlib.Path) -> Content:
    """Is like read, but reports any error as the problem of the record."""
    try:
        return read(path)
    except OSError as error:
        return Content({}, 0, str(error.strerror))


def parse(data: bytes) -> dict[str, Any]:
    values = json.loads(data)
    attempts = values.get("attempts") if isinstance(values, dict) else None
    if not isinstance(attempts, list) or not attempts or not all(isinstance(attempt, dict) for attempt in attempts):
        raise ValueError("it has no valid list of attempts")
    if not isinstance(values.get("metrics", {}), dict):
        raise ValueError("its metrics are not an object")
    return dict(values)
