"""Reads the metrics that the command has written to a file."""

from __future__ import annotations

import contextlib
import json
import math
import os
import pathlib
import stat
from collections.abc import Iterator
from typing import Any

from . import record
from .enter import RUNS

DEFAULT_FILE = "metrics.json"
MAX_FILE_BYTES = 1 << 20
# The limits of status.trainerStatus.metrics.
MAX_METRICS = 64
MAX_CHARACTERS = 64


class IgnoredError(Exception):
    """The file is not a valid result of this TrainJob."""


def read(directory: pathlib.Path, name: str, run: str) -> tuple[dict[str, float | str], list[str]]:
    """Returns the numbers in a file, and the names of the values that it omits. It raises IgnoredError or OSError."""
    with open(os.open(directory / name, os.O_RDONLY | os.O_NONBLOCK), "rb") as file:  # A named pipe would block.
        info = os.fstat(file.fileno())
        if not stat.S_ISREG(info.st_mode):
            raise IgnoredError("it is not a regular file")
        check_writer(directory, name, run, info.st_mtime)
        data = file.read(MAX_FILE_BYTES + 1)
    if len(data) > MAX_FILE_BYTES:
        raise IgnoredError("it is larger than 1 MiB")

    try:
        document = json.loads(data)  # It accepts NaN, and a byte order mark.
        if not isinstance(document, dict):
            raise IgnoredError('it must hold a JSON object, such as {"loss": 0.1}')
        values = list(flatten(document))
    except (ValueError, RecursionError) as error:
        raise IgnoredError(f"it is not valid JSON: {error}") from error

    metrics: dict[str, float | str] = {}
    omitted = []
    for key, value in values:
        is_number = type(value) in (int, float) and len(str(value)) <= MAX_CHARACTERS
        is_valid_name = 0 < len(key) <= MAX_CHARACTERS and key.isprintable() and key not in metrics
        if is_number and is_valid_name and len(metrics) < MAX_METRICS:
            metrics[key] = value if math.isfinite(value) else json.dumps(value)  # Strict JSON has no NaN.
        else:
            omitted.append(key)
    return metrics, omitted


def flatten(document: dict[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    for key, value in document.items():
        if isinstance(value, dict):
            yield from flatten(value, f"{prefix}{key}.")
        else:
            yield prefix + key, value


def check_writer(directory: pathlib.Path, name: str, run: str, written: float) -> None:
    """Raises IgnoredError unless only this run can have written a file. It compares only times from the volume's clock."""
    # A run's plan is written after its uploaded files, and before its first attempt starts the command.
    plan = directory / RUNS / run / "plan.json"
    try:
        started = plan.stat().st_mtime
    except FileNotFoundError:
        raise IgnoredError(f"{RUNS.parent} was deleted, so it is unknown which TrainJob wrote it") from None
    if written < started or (written == started and name in json.loads(plan.read_text())["upload"]):
        raise IgnoredError("this TrainJob did not write it. It was uploaded, or is from an earlier run")

    rivals = []
    for other, ended in record.read_all(directory):
        if other.get("id") != run and other.get("metricsFile") == name:
            with contextlib.suppress(FileNotFoundError):  # That run has not unpacked its code.
                if (directory / RUNS / str(other.get("id")) / "plan.json").stat().st_mtime <= written <= ended:
                    rivals.append(str(other.get("name")))
    if rivals:
        raise IgnoredError(
            f"another TrainJob in this directory could have written it ({', '.join(rivals)}). "
            "Give each run its own directory, or its own --metrics-file"
        )
