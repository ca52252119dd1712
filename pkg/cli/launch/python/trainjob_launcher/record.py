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

from . import log

VERSION = 1
MAX_ATTEMPTS = 100
MAX_FILE_BYTES = 1 << 20
# A killed pod cannot record its end. So a running one touches the file, and counts as gone some time after it has stopped.
TOUCH_SECONDS = 5
GONE_SECONDS = 30


class Record:
    """The record of the current TrainJob. Its methods block while the volume stalls."""

    def __init__(self, directory: pathlib.Path, settings: dict[str, Any], metrics_file: str) -> None:
        self.path = get_path(directory, settings)
        self.description: dict[str, Any] = {
            "version": VERSION,
            **{key: settings[key] for key in ("name", "id", "command", "commit", "modified", "image") if key in settings},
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
                    self.write({})
                is_written = True
            time.sleep(TOUCH_SECONDS)

    def finish(self, code: int, error: str, metrics: dict[str, float | str]) -> None:
        """Records the end of this attempt. error describes a crash that the exit code hides, or is empty."""
        with self.lock:
            self.attempt.update(endTime=now(), exitCode=code)
            if error:
                self.attempt["error"] = error
            self.write(metrics)

    def write(self, metrics: dict[str, float | str]) -> None:
        stored, _ = read(self.path)
        attempts = stored.get("attempts", [])
        started = {key: self.attempt[key] for key in ("attempt", "startTime")}
        if started in attempts:
            attempts[attempts.index(started)] = self.attempt
        else:
            attempts.append(self.attempt)
        if attempts[-1] is not self.attempt:
            metrics = stored.get("metrics", {})  # This pod has outlived its attempt, as on a disconnected node.
        del attempts[1 : 1 - MAX_ATTEMPTS]  # The first one shows when the TrainJob started.

        self.path.parent.mkdir(parents=True, exist_ok=True)
        temporary = self.path.with_name(f".{uuid.uuid4().hex}")
        try:
            temporary.write_text(json.dumps({**self.description, "attempts": attempts, "metrics": metrics}, indent=2) + "\n")
            temporary.replace(self.path)
        except OSError:
            temporary.unlink(missing_ok=True)
            raise


def get_path(directory: pathlib.Path, settings: dict[str, Any]) -> pathlib.Path:
    return directory / log.DIRECTORY / str(settings["name"]) / f"run-{settings['id']}.json"


def now() -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


def read(path: pathlib.Path) -> tuple[dict[str, Any], float]:
    """Returns a record, and until when its pod 0 can have run, by the volume's clock. A missing or damaged record is empty."""
    try:
        with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
            record = json.loads(file.read(MAX_FILE_BYTES))
            has_ended = "endTime" in record["attempts"][-1].keys()
            return record, os.fstat(file.fileno()).st_mtime + (0 if has_ended else GONE_SECONDS)
    except (FileNotFoundError, ValueError, LookupError, TypeError, AttributeError):
        return {}, 0


def read_all(directory: pathlib.Path) -> list[tuple[dict[str, Any], float]]:
    """Returns the result of read for each TrainJob that has run in a directory."""
    return [read(path) for path in sorted(directory.glob(f"{log.DIRECTORY}/*/run-*.json"))]
