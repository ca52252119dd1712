"""Passes on the result of pod 0's command: to the controller in the termination message, and to the directory's record.

docs/reference/results.md specifies both. Nothing here changes the exit code.
"""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import threading
import time
from typing import Any, Callable

from . import log, metrics, record, record_reader, resumed

HEADER = "trainjob-metrics/v1"
HOOK_HEADER = b"trainjob-hook/v1 "
MAX_MESSAGE_BYTES = 4096
MAX_WARNING_BYTES = 400
MAX_LOGGED_NAMES = 1000
# How long the exit of a successful command waits for the volume.
READ_SECONDS = 60


def is_pod_zero() -> bool:
    return all(os.environ.get(name, "0") == "0" for name in ("TRAINJOB_REPLICA_INDEX", "JOB_COMPLETION_INDEX"))


def message_path(settings: dict[str, Any]) -> str:
    """Returns the same file as the worker hook uses, if the pod has one."""
    return os.environ.get("TRAINJOB_TERMINATION_LOG") or str(settings.get("messagePath", "/dev/termination-log"))


class Result:
    """Touches the directory only from other threads, so that a stalled volume cannot keep the container from exiting."""

    def __init__(self, directory: pathlib.Path, settings: dict[str, Any]) -> None:
        self.directory = directory
        self.settings = settings
        self.file = settings.get("metricsFile", metrics.DEFAULT_FILE)
        self.record = record.Record(directory, settings, self.file) if settings.get("workdir") else None
        self.metrics: dict[str, float | str] = {}
        self.omitted: list[str] = []
        self.note = ""

    def start(self) -> None:
        if self.record:
            threading.Thread(target=self.record.keep_alive, daemon=True).start()

    def finish(self, code: int, stopped_at: float | None) -> list[str]:
        """Returns the warnings for the log. A failed command has none, because its last line explains the failure.

        stopped_at is the monotonic time of SIGTERM.
        """
        earlier = read_message(self.settings)
        crash = find_hidden_crash(earlier) if code == 0 else ""
        succeeded = code == 0 and not crash

        warnings = []
        values: dict[str, float | str] = {}
        # After a failure, any message would replace the end of the log, which the kubelet reports otherwise.
        if succeeded and HEADER.encode() in earlier:
            values = find_own_result(earlier)
        elif succeeded:
            if problem := call(self.read, READ_SECONDS):
                warnings += self.report(earlier, {}, [], f"{self.file} is ignored: {problem}")
            elif self.metrics or self.omitted or self.note:
                values = self.metrics
                warnings += self.report(earlier, values, self.omitted, self.note)

        if own := self.record:
            if stopped_at:
                call(lambda: own.note_stop(self.directory / self.file, time.monotonic() - stopped_at), 1)
            warning = shorten(warnings[0]) if warnings else ""
            problem = call(lambda: own.finish(code, crash, values, warning), log.FLUSH_SECONDS)
            if problem and succeeded:
                warnings.append(f"cannot write {own.path}: {problem}")
        return warnings

    def read(self) -> None:
        try:
            values, self.omitted = metrics.read(self.directory, self.file, self.settings["id"])
        except FileNotFoundError:
            if "metricsFile" in self.settings:
                raise metrics.IgnoredError("it does not exist. Pod 0 must see the file before its command ends") from None
            return
        if self.record and self.record.is_from_stop(self.directory / self.file):
            raise metrics.IgnoredError("it was written while training was being stopped, and not again after the restart")
        self.metrics, self.note = resumed.correct(values, self.directory, self.settings)

    def report(self, earlier: bytes, values: dict[str, float | str], omitted: list[str], problem: str) -> list[str]:
        """Appends as much to the termination message as the kubelet keeps of it, and returns the warnings for the log."""
        capacity = self.settings.get("messageBytes", MAX_MESSAGE_BYTES) - len(earlier)
        names = list(values)
        for count in range(len(names), -1, -1):
            warning = "; ".join(filter(None, [problem, describe_omitted(self.file, names[count:] + omitted)]))
            message = format_message({name: values[name] for name in names[:count]}, warning)
            if len(message) <= capacity:
                break
        else:
            return [problem or f"{self.file} is ignored: the container's termination message is full"]

        warnings = [warning] if warning else []
        try:
            with open(os.open(message_path(self.settings), os.O_WRONLY | os.O_APPEND), "wb") as file:
                file.write(message)
        except OSError as error:
            warnings.append(f"cannot report the metrics of {self.file}: {error}")
        return warnings


class PeerResult:
    """Keeps a file beside the record until this pod has succeeded, because it can fail the TrainJob after pod 0 has ended."""

    def __init__(self, directory: pathlib.Path, settings: dict[str, Any]) -> None:
        self.settings = settings
        self.path = record_reader.get_marker_path(record.get_path(directory, settings), log.pod_name())
        self.creation = threading.Thread(target=self.create, daemon=True)

    def start(self) -> None:
        self.creation.start()

    def create(self) -> None:
        with contextlib.suppress(OSError):
            self.path.parent.mkdir(parents=True, exist_ok=True)
            self.path.touch()

    def finish(self, code: int, _stopped_at: float | None) -> list[str]:
        """Returns the warnings for the log."""
        if code != 0 or find_hidden_crash(read_message(self.settings)):
            return []
        problem = call(self.remove, log.FLUSH_SECONDS)
        return [f"cannot remove {self.path}: {problem}"] if problem else []

    def remove(self) -> None:
        self.creation.join()
        self.path.unlink(missing_ok=True)


def read_message(settings: dict[str, Any]) -> bytes:
    with contextlib.suppress(OSError), open(message_path(settings), "rb") as file:
        return file.read(metrics.MAX_FILE_BYTES)
    return b""


def call(function: Callable[[], None], seconds: float) -> str:
    """Calls a function in another thread, and returns what went wrong, if anything."""
    problems = []

    def run() -> None:
        try:
            function()
        except Exception as error:  # No error may fail training that has succeeded.
            problems.append(getattr(error, "strerror", None) or str(error) or repr(error))

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    thread.join(seconds)
    return "the volume does not respond" if thread.is_alive() else "".join(problems)


def read_hook_result(message: bytes) -> tuple[dict[str, Any], str]:
    """Returns the header and the summary of the worker hook's result. Both are empty if a message has none."""
    with contextlib.suppress(ValueError, TypeError):
        if message.startswith(HOOK_HEADER):
            line, summary, *_ = message[len(HOOK_HEADER) :].decode(errors="replace").split("\n")
            return dict(json.loads(line)), summary
    return {}, ""


def find_hidden_crash(message: bytes) -> str:
    """Returns the summary of the worker hook's result, if the controller fails the attempt for it despite exit code 0."""
    header, summary = read_hook_result(message)
    if header.get("required") and header.get("time"):
        return summary or "training has crashed"
    return ""


def find_own_result(message: bytes) -> dict[str, float | str]:
    """Returns the last result that the command itself has appended to the termination message, for the record."""
    with contextlib.suppress(metrics.IgnoredError):
        return metrics.parse(message.rpartition(HEADER.encode())[2].partition(b"\n")[2])[0]
    return {}


def describe_omitted(file: str, names: list[str]) -> str:
    if not names:
        return ""
    listed = ", ".join(json.dumps(name[: metrics.MAX_CHARACTERS + 1]) for name in names[:MAX_LOGGED_NAMES])
    return f"the status omits {len(names)} of the values in {file}, which are not numbers or exceed its limits: {listed}"


def shorten(warning: str) -> str:
    line = " ".join(warning.split()).encode(errors="replace")
    return line[:MAX_WARNING_BYTES].decode(errors="ignore") + ("... See the log of pod 0" if len(line) > MAX_WARNING_BYTES else "")


def format_message(values: dict[str, float | str], warning: str) -> bytes:
    return f"\n{HEADER} {shorten(warning)}\n".encode() + json.dumps(values, separators=(",", ":"), ensure_ascii=False).encode()
