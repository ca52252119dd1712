"""Corrects the metrics that transformers gets wrong when it resumes from a checkpoint, so that such a run does not win a sweep."""

from __future__ import annotations

import math
import pathlib
from typing import Any

from . import log, record, record_reader


def correct(values: dict[str, float | str], directory: pathlib.Path, settings: dict[str, Any]) -> tuple[dict[str, float | str], str]:
    """Returns the metrics that describe this run, and why it omits others."""
    # transformers divides the loss since the last start by the number of all steps.
    if "train_loss" in values and "train_runtime" in values and has_restarted(directory, settings):
        values = {"train_loss_after_restart" if name == "train_loss" else name: value for name, value in values.items()}

    # It also merges new metrics into all_results.json, which keeps those of an earlier run's evaluation.
    evaluation = {name: value for name, value in values.items() if name.startswith("eval_")}
    if "eval_runtime" in evaluation:
        for other in record_reader.find(directory):
            recorded = record_reader.try_read(other.path).values.get("metrics", {})
            if other.id != settings["id"] and evaluation.items() <= recorded.items():
                note = f"the eval_ values are omitted, because they equal those of the earlier run {other.name}. Evaluate in each run"
                return {name: value for name, value in values.items() if name not in evaluation}, note
    return values, ""


def has_restarted(directory: pathlib.Path, settings: dict[str, Any]) -> bool:
    """Reports whether an earlier attempt or run can have left a checkpoint."""
    # When a pod of an elastic TrainJob is drained or added, torchrun restarts the workers, which the launcher cannot see.
    if settings.get("elastic"):
        return True

    # A resumed TrainJob keeps its attempt's number, and an attempt can end before any pod starts, so the record knows better.
    attempts = record_reader.try_read(record.get_path(directory, settings)).values.get("attempts")
    if (len(attempts) if attempts else log.attempt()) > 1:
        return True

    starts = record_reader.find_starts(directory)
    own_start = starts.pop(settings["id"], math.inf)
    return any(start <= own_start for start in starts.values())
