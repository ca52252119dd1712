"""Ends a pod that the controller has given up, as on a disconnected node, before it overwrites the next attempt's checkpoints.

Each attempt writes its number to a file in the working directory. A pod that can still write checkpoints can also read that file.
"""

import contextlib
import os
import pathlib
import threading
import time

from . import log

POLL_SECONDS = 1
EXIT_REPLACED = 137


def start(path: pathlib.Path) -> None:
    """Does nothing without a backoffLimit, because the controller then starts no other attempt."""
    attempt = os.environ.get("TRAINJOB_ATTEMPT", "")
    if attempt.isdecimal():
        threading.Thread(target=watch, args=(path, int(attempt)), daemon=True).start()


def watch(path: pathlib.Path, attempt: int) -> None:
    """Writes before it reads, because a deleted TrainJob from the same manifest can have left a higher number."""
    announced = False
    while True:
        with contextlib.suppress(OSError, ValueError):
            if not announced:
                announce(path, attempt)
                announced = True
            elif (latest := int(path.read_text())) > attempt:
                log.write_stream(2, f"Error: attempt {latest} has started, so attempt {attempt} stops without saving\n".encode())
                os._exit(EXIT_REPLACED)  # The container ends without SIGTERM, at which a script would save.
        time.sleep(POLL_SECONDS)


def announce(path: pathlib.Path, attempt: int) -> None:
    """Overwrites the number in place, because an NFS client can miss that a file was replaced."""
    path.parent.mkdir(parents=True, exist_ok=True)
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o666), "w") as file:
        file.write(f"{attempt:10}")
