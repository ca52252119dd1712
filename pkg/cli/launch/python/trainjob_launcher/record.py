"""Describes a TrainJob in its working directory, which outlives it. Only pod 0 writes the record.

It is a stored format, which docs/reference/results.md specifies. Add keys, but never change or remove one.
"""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import threading
import time
import uuid
from typing import Any

from . import log, record_reader

VERSION = 1
MAX_ATTEMPTS = 100
# See record_reader.GONE_SECONDS.
TOUCH_SECONDS = 5
# The settings that the record repeats.
CLOCK_TICK_SECONDS = 0.05
DESCRIPTION = ("name", "id", "command", "commit", "modified", "image", "labels", "env", "nodes", "elastic", "processes", "gpus")


class Record:
    """The record of the current TrainJob. Its methods block while the volume stalls."""

    def __init__(self, directory: pathlib.Path, settings: dict[str, Any], metrics_file: str) -> None:
        self.path = get_path(directory, settings)
        self.description: dict[str, Any] = {
            "version": VERSION,
            **{key: settings[key] for key in DESCRIPTION if key in settings},
            "metricsFile": metrics_file,
        }
        self.attempt: dict[str, Any] = {"attempt": log.attempt(), "startTime": now()}
        self.lock = threading.Lock()

    def keep_alive(self) -> None:
        """Records the start of this attempt, and then shows other TrainJobs that it is running."""
        is_written = False
        while True:
            with self.lock, contextlib.suppress(OSError):
                if "endTime" in self.attempt:
                    return
                was_written, is_written = is_written, False  # After an error, as when the file was deleted, write it again.
                if was_written:
                    os.utime(self.path)
                else:
                    self.write({"metrics": {}})
                is_written = True
            time.sleep(TOUCH_SECONDS)

    def note_stop(self, file: pathlib.Path, seconds: float) -> None:
        """Remembers a metrics file that was written in the given time since SIGTERM, because it describes a half-trained model."""
        os.utime(self.path)  # This reads the volume's clock.
        written = file.stat().st_mtime
        if written >= self.path.stat().st_mtime - seconds - CLOCK_TICK_SECONDS:
            self.attempt["stoppedMetricsTime"] = written

    def is_from_stop(self, file: pathlib.Path) -> bool:
        attempts = record_reader.read(self.path).values.get("attempts", [])
        return file.stat().st_mtime in (attempt.get("stoppedMetricsTime") for attempt in attempts)

    def finish(self, code: int, error: str, metrics: dict[str, float | str], warning: str) -> None:
        """Records the end of this attempt. error describes a crash that the exit code hides, and warning what the metrics lack."""
        with self.lock:
            self.attempt.update(endTime=now(), exitCode=code)
            if error:
                self.attempt["error"] = error
            self.write({"metrics": metrics, **({"metricsWarning": warning} if warning else {})})

    def write(self, result: dict[str, Any]) -> None:
        stored = record_reader.read(self.path).values
        attempts = stored.get("attempts", [])
        started = {key: self.attempt[key] for key in ("attempt", "startTime")}
        if started in attempts:
            attempts[attempts.index(started)] = self.attempt
        else:
            attempts.append(self.attempt)
        if attempts[-1] is not self.attempt:  # This pod has outlived its attempt, as on a disconnected node.
            result = {key: stored[key] for key in ("metrics", "metricsWarning") if key in stored}
        del attempts[1 : 1 - MAX_ATTEMPTS]  # The first one shows when the TrainJob started.

        self.path.parent.mkdir(parents=True, exist_ok=True)
        temporary = self.path.with_name(f".{uuid.uuid4().hex}")
        try:
            temporary.write_text(json.dumps({**self.description, "attempts": attempts, **result}, indent=2) + "\n")
            temporary.replace(self.path)
        except OSError:
            temporary.unlink(missing_ok=True)
            raise


def get_path(directory: pathlib.Path, settings: dict[str, Any]) -> pathlib.Path:
    return record_reader.get_path(directory, settings["name"], settings["id"])


def now() -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
