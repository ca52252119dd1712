"""Tells a restart of all pods from a pod that joins its peers, and copies the saved files before such a restart.

A start lasts from when the pods begin their commands together until all of them have ended. It is a directory, which appears
with one rename, so a pod that is killed or slow leaves neither a partial copy nor a later marker:

    .trainjob/starts/ID/NUMBER/
        since                      The marker that newer files follow. It describes the copy.
        kept/                      The files that the previous start has saved.
        pods/POD.ATTEMPT.TOKEN.STATE
        running, stopping          The pods rewrite one of these until their commands end, the second one after SIGTERM.

With retries, the script resumes by itself, so the first start is the only one.
"""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import shutil
import threading
import time
import uuid
from typing import Any, NamedTuple

from . import keep, log, saved
from .enter import STATE
from .record_reader import list_names
from .volume import QUIET_SECONDS, TURN_SECONDS, is_listed, retry, take_turn

MARKER = "since"
KEPT = "kept"
TEMPORARY = "tmp-"
MAX_PULSE_SECONDS = 2

RUNNING = "running"
STOPPING = "stopping"
STOPPED = "stopped"
SUCCEEDED = "succeeded"
# The command has exited with code 0, but its output shows a crash, which a shell or a parent process can have hidden.
DOUBTFUL = "doubtful"


class Pod(NamedTuple):
    """One container's part in a start. Joined by periods, the fields are the name of its file."""

    name: str
    attempt: str
    token: str
    state: str


class Starts:
    """The starts of the current TrainJob. The child of the launcher calls join, and the parent calls the other methods."""

    def __init__(self, directory: pathlib.Path, settings: dict[str, Any]) -> None:
        self.directory = directory
        self.path = directory / STATE / "starts" / settings["id"]
        self.first_marker = self.path / "1" / MARKER
        self.keeps_files = bool(settings.get("keepFiles"))
        self.nodes = settings.get("nodes")
        self.pod = Pod(log.pod_name(), str(log.attempt()), uuid.uuid4().hex[:12], RUNNING)
        self.staging = self.path / f"{TEMPORARY}{self.pod.token}"

        self.reader, self.writer = os.pipe()  # The child reports which start it has joined.
        self.current: pathlib.Path | None = None
        self.is_known = threading.Event()
        self.phase = RUNNING
        self.stopped_at: float | None = None

    def join(self) -> tuple[pathlib.Path, dict[str, Any]]:
        """Returns when the command can start, with the path of this start's copy, and its description or {}.

        It raises keep.LimitError or OSError.
        """
        number = retry(self.find_latest)
        if number == 0 or (self.keeps_files and retry(lambda: self.has_ended(number))):
            retry(lambda: self.begin_after(number))
            number += 1

        start = self.path / str(number)
        own_file = start / "pods" / ".".join(self.pod)
        if self.keeps_files:
            retry(own_file.touch)
        else:
            own_file.touch()
        os.write(self.writer, str(number).encode())

        description = retry(lambda: json.loads((start / MARKER).read_text())) if is_listed(start / KEPT) else {}
        return start / KEPT, description

    def find_latest(self) -> int:
        return max((int(name) for name in list_names(self.path) if name.isdecimal()), default=0)

    def has_ended(self, number: int) -> bool:
        """Reports whether the commands of a start have been interrupted. It waits for the pods that are still stopping."""
        start = self.path / str(number)
        began = last_change = time.monotonic()
        seen = None
        notice = b"Waiting for the earlier pods to stop\n"
        while not is_listed(self.path / str(number + 1)):
            pods = list_pods(start)
            if any(pod.attempt != self.pod.attempt for pod in pods):
                return True
            if not any(pod.state == RUNNING for pod in pods):
                # A short command can succeed in one pod before it has started in another.
                return any(pod.state not in (SUCCEEDED, DOUBTFUL) or pod.name == self.pod.name for pod in pods)

            # A pod that was killed leaves its file, so only a sign of life shows that it is running.
            pulses = {phase: read_pulse(start / phase) for phase in (RUNNING, STOPPING)}
            if seen and pulses[RUNNING] != seen[RUNNING]:
                return False
            if pulses != seen:
                seen = pulses
                last_change = time.monotonic()
            if time.monotonic() - last_change > TURN_SECONDS:
                break

            waited = time.monotonic() - began
            if waited > MAX_PULSE_SECONDS + QUIET_SECONDS:
                log.write_stream(2, notice)
                notice = b""
            time.sleep(min(0.01 + waited / 10, 1))
        return True

    def begin_after(self, number: int) -> None:
        """Makes sure that the start after a number exists."""
        following = self.path / str(number + 1)
        turn = self.path / f"turn-{number}-{self.pod.attempt}"
        with take_turn(turn, lambda: is_listed(following), "copy the saved files" if number else "prepare the directory"):
            if is_listed(following):
                return
            try:
                self.remove_temporary()
                self.stage(number)
                self.staging.rename(following)
            except (OSError, keep.LimitError):
                shutil.rmtree(self.staging, ignore_errors=True)
                if not is_listed(following):  # Otherwise, a faster pod has started the command, which changes the files.
                    raise

    def stage(self, number: int) -> None:
        (self.staging / "pods").mkdir(parents=True)
        description = {}
        if number:
            earlier_bytes = sum(saved.measure(kept, None)[1] for kept in self.list_copies())
            copy = keep.Copy(self.directory, self.path / str(number) / MARKER, earlier_bytes)
            copy.write(self.staging / KEPT)
            description = {"files": len(copy.files), "bytes": copy.total_bytes, "crowded": log.abbreviate(copy.crowded)}

        os.listdir(self.staging / "pods")  # It is gone if another pod has taken this copy for abandoned.
        saved.write_marker(self.staging / MARKER, json.dumps(description))

    def remove_temporary(self) -> None:
        """Removes the partial copies of pods that were killed."""
        for path in list(self.path.glob(f"{TEMPORARY}*")):
            self.remove(path)

    def remove(self, path: pathlib.Path) -> None:
        """Renames a directory first, so that no part of it can pass for a whole copy."""
        with contextlib.suppress(FileNotFoundError):
            shutil.rmtree(path.rename(self.path / f"{TEMPORARY}{uuid.uuid4().hex}"), ignore_errors=True)

    def watch(self) -> None:
        os.close(self.writer)
        threading.Thread(target=self.pulse, daemon=True).start()

    def pulse(self) -> None:
        if number := os.read(self.reader, 100).decode():
            self.current = self.path / number
        self.is_known.set()

        began = time.monotonic()
        while self.current and self.keeps_files and (phase := self.phase) != STOPPED:
            # It is overwritten in place, because an NFS client can miss that a file was replaced.
            with contextlib.suppress(OSError), open(os.open(self.current / phase, os.O_WRONLY | os.O_CREAT, 0o666), "wb") as file:
                file.write(uuid.uuid4().hex.encode())
            time.sleep(min(0.05 + (time.monotonic() - began) / 10, MAX_PULSE_SECONDS))  # At first, the other pods wait for it.

    def note_sigterm(self) -> None:
        self.phase = STOPPING
        self.stopped_at = time.monotonic()

    def record_end(self, state: str) -> None:
        self.phase = STOPPED
        self.is_known.wait()
        if not self.current:
            self.remove(self.staging)
            return

        pods = self.current / "pods"
        (pods / ".".join(self.pod)).rename(pods / ".".join(self.pod._replace(state=state)))

    def have_all_succeeded(self, states: tuple[str, ...] = (SUCCEEDED,)) -> bool:
        """Reports whether every pod of this attempt has recorded a success in the latest start. In doubt, it returns False."""
        if not self.current or not self.nodes or self.current.name != str(self.find_latest()):
            return False

        pods = [pod for pod in list_pods(self.current) if pod.attempt == self.pod.attempt]
        succeeded = {pod.name for pod in pods if pod.state in states}
        return len(succeeded) >= self.nodes and all(pod.name in succeeded for pod in pods)

    def remove_copies_if_done(self) -> None:
        if self.keeps_files and self.have_all_succeeded():
            self.remove_temporary()
            for kept in self.list_copies():
                self.remove(kept)

    def list_copies(self) -> list[pathlib.Path]:
        return sorted(self.path.glob(f"[0-9]*/{KEPT}"), key=lambda kept: int(kept.parent.name))


def list_pods(start: pathlib.Path) -> list[Pod]:
    names = (name.split(".") for name in list_names(start / "pods"))
    return [Pod(*fields) for fields in names if len(fields) == len(Pod._fields)]


def read_pulse(path: pathlib.Path) -> bytes:
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return b""
