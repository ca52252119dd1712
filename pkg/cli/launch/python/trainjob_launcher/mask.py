"""Replaces the credentials that kubectl trainjob run has hidden, if the command repeats them."""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import threading
import time

MASK = b"(masked)"
# A shorter value can be part of ordinary output.
MIN_CHARACTERS = 8
MAX_MESSAGE_BYTES = 1 << 20
POLL_SECONDS = 0.5


def read_credentials(names: list[str]) -> list[bytes]:
    """Returns the ways in which a program prints the values of some environment variables, the longest first."""
    spellings = set()
    for name in names:
        value = os.environ.get(name, "").strip()
        for received in value, value.replace("$$", "$"):  # The arguments of torchrun are escaped.
            if len(received) >= MIN_CHARACTERS:
                spellings |= {received, repr(received)[1:-1], json.dumps(received)[1:-1]}
    return sorted(map(os.fsencode, spellings), key=len, reverse=True)


def replace(data: bytes, credentials: list[bytes]) -> bytes:
    for credential in credentials:
        data = data.replace(credential, MASK)
    return data


def find_beginning(data: bytes, credentials: list[bytes]) -> int:
    """Returns where the longest end of data starts that is the beginning of a credential, or else its length."""
    beginning = len(data)
    for credential in credentials:
        position = data.find(credential[:1], max(0, len(data) - len(credential) + 1))
        while position >= 0 and not credential.startswith(data[position:]):
            position = data.find(credential[:1], position + 1)
        if position >= 0:
            beginning = min(beginning, position)
    return beginning


class Stream:
    """Masks output that arrives in pieces."""

    def __init__(self, credentials: list[bytes]) -> None:
        self.credentials = credentials
        self.held = b""

    def filter(self, data: bytes) -> bytes:
        """Returns what can be passed on. It holds back the possible beginning of a credential, until empty data ends the stream."""
        masked = replace(self.held + data, self.credentials)
        end = find_beginning(masked, self.credentials) if data else len(masked)
        self.held = masked[end:]
        return masked[:end]


class Message:
    """Masks the termination message, also while the command runs, because the container can be killed at any time."""

    def __init__(self, path: str, credentials: list[bytes]) -> None:
        self.path = path
        self.credentials = credentials
        self.lock = threading.Lock()
        self.is_finished = False

    def start(self) -> None:
        if self.credentials:
            threading.Thread(target=self.watch, daemon=True).start()

    def watch(self) -> None:
        while not self.is_finished:
            time.sleep(POLL_SECONDS)
            self.rewrite()

    def finish(self) -> None:
        self.is_finished = True
        if self.credentials:
            self.rewrite()

    def rewrite(self) -> None:
        with self.lock, contextlib.suppress(OSError), open(self.path, "r+b", buffering=0) as file:
            if not self.is_finished:
                fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 0)  # The worker hook holds this byte while it writes.

            file.seek(max(0, file.seek(0, os.SEEK_END) - MAX_MESSAGE_BYTES))  # The kubelet reads only the end.
            start = file.tell()
            message = file.read()
            masked = replace(message, self.credentials)
            if masked != message:
                file.seek(start)
                file.write(masked)
                file.truncate()
