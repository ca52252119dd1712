# Run by kubectl trainjob cp: prints the runs of a working directory as a JSON list, oldest first. See transfer.Run.
from __future__ import annotations

import calendar
import contextlib
import hashlib
import json
import os
import pathlib
import sys
import time
from collections.abc import Iterable
from typing import Any

LOGS = pathlib.Path("trainjob-logs")
STATE = pathlib.Path(".trainjob")
# As in the launcher, a run without a recorded end counts as gone this long after it has touched its record.
GONE_SECONDS = 30
# The times in a record are from a node's clock, and only pod 0 records its end.
PAUSE_MARGIN_SECONDS = 120
DAMAGE = (OSError, ValueError, LookupError, TypeError, AttributeError)


def list_times(paths: Iterable[str | pathlib.Path]) -> list[float]:
    times = []
    for path in paths:
        with contextlib.suppress(OSError):
            times.append(os.lstat(path).st_mtime)
    return times


def read_plan(path: pathlib.Path) -> dict[str, Any]:
    """Every version of the launcher writes a plan after the uploaded files, and before it starts the command."""
    run = {"id": path.parent.name, "start": path.stat().st_mtime, "names": []}
    with contextlib.suppress(*DAMAGE):
        plan = json.loads(path.read_bytes())
        run["code"] = hashlib.sha256(json.dumps(plan["upload"], sort_keys=True).encode()).hexdigest()
        run["start"] = min(list_times([path, *(name for name, _, _ in plan["place"])]))
    return run


def add_record(run: dict[str, Any]) -> None:
    for path in STATE.glob(f"attempts/{run['id']}-*"):
        run["names"] = [path.name.partition("-")[2]]

    for path in LOGS.glob(f"*/run-{run['id']}.json"):
        run["names"] = [path.parent.name]
        with contextlib.suppress(*DAMAGE):
            attempts = json.loads(path.read_bytes())["attempts"]
            run["end"] = path.stat().st_mtime + (0 if "endTime" in attempts[-1] else GONE_SECONDS)
            run["pauses"] = [
                {"start": parse(earlier["endTime"]) + PAUSE_MARGIN_SECONDS, "end": parse(later["startTime"]) - PAUSE_MARGIN_SECONDS}
                for earlier, later in zip(attempts, attempts[1:])
                if "endTime" in earlier and later["attempt"] - earlier["attempt"] <= 1
            ]


def parse(text: str) -> int:
    return calendar.timegm(time.strptime(text, "%Y-%m-%dT%H:%M:%SZ"))


def list_runs(known_names: dict[str, str]) -> list[dict[str, Any]]:
    runs = sorted((read_plan(path) for path in STATE.glob("code/*/plan.json")), key=lambda run: run["start"])
    for run in runs:
        if run["id"] in known_names:
            run["names"] = [known_names[run["id"]]]
        add_record(run)

    # Without a record or a backoffLimit, only the directories of the logs have the names.
    unclaimed = sorted({path.name for path in LOGS.glob("*")} - {name for run in runs for name in run["names"]})
    later_names: set[str] = set()
    for run in reversed(runs):
        run["names"] = run["names"] or unclaimed
        logs = [path for name in set(run["names"]) - later_names for path in (LOGS / name).glob("*.log")]
        run["lastOutput"] = max([run["start"], *list_times(logs)])
        if run["names"] is not unclaimed:
            later_names.update(run["names"])  # A TrainJob appends to the logs of an earlier one with its name.
    return runs


def main(directory: str, known_names: str) -> None:
    try:
        os.chdir(directory)
    except OSError:
        print("[]")  # The copy reports the error.
    else:
        print(json.dumps(list_runs(json.loads(known_names))))
    sys.stdout.flush()
    sys.stdin.buffer.read()  # A container runtime can drop the output that is in transit when a process exits.


main(*sys.argv[1:])
