"""Reads the metrics that the command has written to a file."""

from __future__ import annotations

import collections
import json
import math
import os
import pathlib
import stat
from collections.abc import Iterator
from typing import Any

from . import record_reader
from .enter import STATE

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
    return parse(data)


def parse(data: bytes) -> tuple[dict[str, float | str], list[str]]:
    """Returns the numbers in a JSON object, and the names of those that it omits. Without any number, it names all values."""
    try:
        document = json.loads(data)  # It accepts NaN, and a byte order mark.
    except (ValueError, RecursionError) as error:
        raise IgnoredError(f"it is not valid JSON: {error}") from error
    if not isinstance(document, dict):
        raise IgnoredError('it must hold a JSON object, such as {"loss": 0.1}')

    metrics: dict[str, float | str] = {}
    omitted = []
    others = []
    for key, value in flatten(document):
        is_number = type(value) in (int, float)
        is_valid_name = 0 < len(key) <= MAX_CHARACTERS and key.isprintable() and key not in metrics
        if is_number and is_valid_name and len(str(value)) <= MAX_CHARACTERS and len(metrics) < MAX_METRICS:
            metrics[key] = value if math.isfinite(value) else json.dumps(value)  # Strict JSON has no NaN.
        elif is_number or is_quoted_number(value):
            omitted.append(key)
        else:
            others.append(key)  # Many scripts also write the name of the model, or a list of losses.
    return metrics, omitted if metrics else omitted + others


def is_quoted_number(value: Any) -> bool:
    """Reports whether a script has written a number as text, as with f"{loss:.3f}" or str(tensor)."""
    if not isinstance(value, str):
        return False
    try:
        float(value)
    except ValueError:
        return value.startswith("tensor(")
    return True


def flatten(document: dict[str, Any]) -> Iterator[tuple[str, Any]]:
    """Yields the values that are not objects, level by level, so that a summary precedes the details of each class.

    It cuts a name that is too long, which each nested value would otherwise repeat.
    """
    objects = collections.deque([("", document)])
    while objects:
        prefix, items = objects.popleft()
        for key, value in items.items():
            name = (prefix + key)[: MAX_CHARACTERS + 1]
            if isinstance(value, dict):
                objects.append((f"{name}.", value))
            else:
                yield name, value


def check_writer(directory: pathlib.Path, name: str, run: str, written: float) -> None:
    """Raises IgnoredError unless only this run can have written a file. It compares only times from the volume's clock."""
    # A run's plan is written after its uploaded files, and before its first attempt starts the command.
    plan = record_reader.get_plan_path(directory, run)
    try:
        started = plan.stat().st_mtime
    except FileNotFoundError:
        raise IgnoredError(f"{STATE} was deleted, so it is unknown which TrainJob wrote it") from None
    if written < started or (written == started and name in json.loads(plan.read_text())["upload"]):
        raise IgnoredError("this TrainJob did not write it. It was uploaded, or is from an earlier run")

    rivals = []
    starts = record_reader.find_starts(directory)
    for other in record_reader.find(directory):
        if other.id != run and starts.get(other.id, math.inf) <= written:
            content = record_reader.read(other.path)
            if content.values.get("metricsFile") == name and written <= content.end():
                rivals.append(other.name)
    if rivals:
        raise IgnoredError(
            f"another TrainJob in this directory could have written it ({', '.join(rivals)}). "
            "Give each run its own directory, or its own --metrics-file"
        )
