# Run by kubectl trainjob cp: prints the runs of a working directory as a JSON list, oldest first. See transfer.Run.
from __future__ import annotations

import contextlib
import hashlib
import json
import math
import os
import pathlib
import sys
from collections.abc import Iterable
from typing import Any

import record_reader

HERE = pathlib.Path()
LOGS = pathlib.Path(record_reader.LOGS)
ATTEMPTS = pathlib.Path(".trainjob/attempts")
# The times in a record are from a node's clock, and only pod 0 records its end.
PAUSE_MARGIN_SECONDS = 120
MAX_POSSIBLE_NAMES = 10
DAMAGE = (OSError, ValueError, LookupError, TypeError, AttributeError, RecursionError)


def list_times(paths: Iterable[str | pathlib.Path]) -> list[float]:
    times = []
    for path in paths:
        with contextlib.suppress(OSError):
            times.append(os.lstat(path).st_mtime)
    return times


def add_plan(run: dict[str, Any]) -> None:
    """Adds what no record has: which files the run has uploaded, and when it wrote the first one."""
    with contextlib.suppress(*DAMAGE):
        plan = json.loads(record_reader.get_plan_path(HERE, run["id"]).read_bytes())
        run["code"] = hashlib.sha256(json.dumps(plan["upload"], sort_keys=True).encode()).hexdigest()
        run["start"] = min([run["start"], *list_times(name for name, _, _ in plan["place"])])


def add_record(run: dict[str, Any], name: str, content: record_reader.Content) -> None:
    run["names"] = [name]
    parse = record_reader.parse_time
    with contextlib.suppress(*DAMAGE):
        attempts = content.values["attempts"]
        run["end"] = content.end()
        run["pauses"] = [
            {"start": parse(earlier["endTime"]) + PAUSE_MARGIN_SECONDS, "end": parse(later["startTime"]) - PAUSE_MARGIN_SECONDS}
            for earlier, later in zip(attempts, attempts[1:])
            if "endTime" in earlier and later["attempt"] - earlier["attempt"] <= 1
        ]


def add_output(runs: list[dict[str, Any]]) -> None:
    """Adds the time of each run's last output. Without a record or a backoffLimit, only the directories of the logs have the names."""
    last_output = {name: max(list_times((LOGS / name).glob("*.log")), default=0) for name in record_reader.list_names(LOGS)}
    unclaimed = sorted(last_output.keys() - {name for run in runs for name in run["names"]})
    unclaimed_output = max((last_output[name] for name in unclaimed), default=0)
    if len(unclaimed) > MAX_POSSIBLE_NAMES:
        unclaimed[MAX_POSSIBLE_NAMES:] = ["another run"]

    for run in reversed(runs):
        # A TrainJob appends to the logs of an earlier one with its name, so they count only for the last.
        run["lastOutput"] = max(run["start"], last_output.pop(run["names"][0], 0) if run["names"] else unclaimed_output)
        run["names"] = run["names"] or unclaimed


def list_runs(own_name: str, known_names: dict[str, str]) -> list[dict[str, Any]]:
    names = {**known_names, **dict(file.partition("-")[::2] for file in record_reader.list_names(ATTEMPTS))}
    runs = []
    for listed in record_reader.list_runs(HERE):
        if listed.unpacked:
            run: dict[str, Any] = {"id": listed.id, "start": listed.unpacked, "names": [names[listed.id]] if listed.id in names else []}
            if listed.entry:
                add_record(run, listed.entry.name, listed.content)
            runs.append(run)
    add_output(runs)

    # A plan can be large. It matters for a later run, whose upload can have replaced files, and to compare a run that has no record.
    own_start = max((run["start"] for run in runs if run["names"] == [own_name]), default=math.inf)
    lacks_record = any("end" not in run for run in runs)
    for run in runs:
        if "end" not in run or run["start"] > own_start or (lacks_record and run["start"] == own_start):
            add_plan(run)
    return runs


def main(directory: str, own_name: str, known_names: str) -> None:
    try:
        os.chdir(directory)
    except OSError:
        print("[]")  # The copy reports the error.
    else:
        print(json.dumps(list_runs(own_name, json.loads(known_names))))
    sys.stdout.flush()
    sys.stdin.buffer.read()  # A container runtime can drop the output that is in transit when a process exits.


main(*sys.argv[1:])
