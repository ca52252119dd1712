# Run by kubectl trainjob logs: writes the logs of one attempt to standard output. See transfer.LogQuery and transfer.LogHeader.
from __future__ import annotations

import json
import os
import pathlib
import re
import sys
from typing import Any, BinaryIO

import record_reader

CHUNK_BYTES = 1 << 20
NAME = re.compile(r"pod-(?:(\d+)-)?(\d+)-attempt-(\d+)\.log")

write = sys.stdout.buffer.write


def find_latest_run(directory: pathlib.Path, name: str) -> dict[str, str]:
    """Returns the name and the ID of the last run in a directory or, if name is set, of the last one with that name."""
    entries = [run.entry for run in record_reader.list_runs(directory) if run.entry and name in ("", run.entry.name)]
    return {"name": entries[-1].name, "id": entries[-1].id} if entries else {}


def find_logs(directory: pathlib.Path, query: dict[str, Any]) -> dict[tuple[int, int], pathlib.Path]:
    """Returns the paths by attempt and index. A deleted TrainJob of the same name can have left those of other pods and attempts."""
    plan = record_reader.get_plan_path(directory, query["id"])
    started = plan.stat().st_mtime if plan.exists() else 0
    found = []
    for path in (directory / record_reader.LOGS / query["name"]).glob("*.log"):
        if (match := NAME.fullmatch(path.name)) and path.is_file() and path.stat().st_mtime >= started:
            found.append((*map(int, match.groups("0")), path))

    pods_per_replica = max((index for _, index, _, _ in found), default=0) + 1
    return {(attempt, replica * pods_per_replica + index): path for replica, index, attempt, path in found}


def find_tail(file: BinaryIO, size: int, lines: int) -> int:
    """Returns the offset of the last lines."""
    if lines <= 0:
        return 0 if lines < 0 else size

    end = size - 1  # The final newline starts no line.
    while end > 0:
        start = file.seek(max(0, end - CHUNK_BYTES))
        chunk = file.read(end - start)
        position = len(chunk)
        while (position := chunk.rfind(b"\n", 0, position)) >= 0:
            lines -= 1
            if lines == 0:
                return start + position + 1
        end = start
    return 0


def send_log(path: pathlib.Path, header: dict[str, Any], tail: int) -> None:
    with open(path, "rb") as file:
        size = os.fstat(file.fileno()).st_size
        size -= file.seek(find_tail(file, size, tail))
        write(json.dumps({**header, "size": size}).encode() + b"\n")
        while size:
            chunk = file.read(min(size, CHUNK_BYTES))
            if not chunk:
                raise OSError(f"{path} has become shorter")
            size -= len(chunk)
            write(chunk)


def send(path_of_directory: str, encoded_query: str) -> None:
    directory = pathlib.Path(path_of_directory)
    query = json.loads(encoded_query)
    if not query["id"]:
        query.update(find_latest_run(directory, query["name"]))

    logs = find_logs(directory, query)
    is_reused = bool(logs) and len(list(record_reader.find(directory, query["name"]))) > 1
    latest = max((attempt for attempt, _ in logs if query["minAttempt"] <= attempt <= query["maxAttempt"]), default=0)
    for (attempt, index), path in sorted(logs.items()):
        is_selected = query["index"] in (-1, index) and index not in (query["omit"] or [])
        if attempt == latest and is_selected:
            send_log(path, {"name": query["name"], "attempt": attempt, "index": index, "reused": is_reused}, query["tail"])
    write(b"{}\n")


try:
    send(*sys.argv[1:])
except OSError as error:
    sys.exit(str(error))
sys.stdout.buffer.flush()
sys.stdin.buffer.read()  # A container runtime can drop the output that is in transit when a process exits.
