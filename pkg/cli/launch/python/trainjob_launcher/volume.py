"""Lets pods on several nodes work on one network file system, where each call is slow and can fail for a moment."""

from __future__ import annotations

import contextlib
import itertools
import os
import pathlib
import random
import sys
import threading
import time
from typing import Any, Callable, Iterable, Iterator, TypeVar

T = TypeVar("T")

# A pod loses its turn if it shows no sign of life for this long.
TURN_SECONDS = 15
# A shorter wait for another pod is not worth a line in the log.
QUIET_SECONDS = 2
# The number of calls that wait for the server at the same time.
THREADS = 16


def retry(function: Callable[[], T]) -> T:
    """Returns the result of a function. A network file system can fail for a path that another node is creating or renaming."""
    for seconds in 1, 2, 4:
        with contextlib.suppress(OSError):
            return function()
        time.sleep(seconds * random.uniform(1, 1.5))
    return function()


def is_listed(path: pathlib.Path) -> bool:
    """Reports whether a path exists. Unlike for a lookup, an NFS client asks the server before it lists a directory."""
    try:
        return path.name in os.listdir(path.parent)
    except FileNotFoundError:
        return False


def call_in_parallel(function: Callable[..., object], calls: Iterable[tuple[Any, ...]]) -> None:
    """Calls a function with each tuple of arguments, and raises the first error. An executor would take longer to import than to use."""
    remaining = iter(calls)
    lock = threading.Lock()
    errors: list[Exception] = []

    def take() -> tuple[Any, ...] | None:
        with lock:
            return None if errors else next(remaining, None)

    def work(first: tuple[Any, ...]) -> None:
        try:
            for arguments in itertools.chain([first], iter(take, None)):
                function(*arguments)
        except Exception as error:
            errors.append(error)

    threads = [threading.Thread(target=work, args=[first]) for first in itertools.islice(remaining, THREADS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if errors:
        raise errors[0]


@contextlib.contextmanager
def take_turn(prefix: pathlib.Path, is_done: Callable[[], bool], task: str) -> Iterator[None]:
    """Waits until a task is done, or no other pod works on it. The others then wait while this pod appends to a file.

    Unlike a lock, a turn ends if its pod is killed. A pod that was only slow continues, so the task must be safe to do twice.
    """
    marker = retry(lambda: wait_for_turn(prefix, is_done, task))
    if marker is None:
        yield
        return

    finished = threading.Event()

    def append() -> None:
        while not finished.wait(1):
            with contextlib.suppress(OSError), open(marker, "ab") as file:
                file.write(b".")

    thread = threading.Thread(target=append)
    thread.start()
    try:
        yield
    finally:
        finished.set()
        thread.join()
        with contextlib.suppress(OSError):
            marker.unlink()


def wait_for_turn(prefix: pathlib.Path, is_done: Callable[[], bool], task: str) -> pathlib.Path | None:
    """Returns a file that this pod has created, or None once the task is done.

    It skips the file of another pod once that stops growing, which needs no comparison of the nodes' clocks.
    """
    turn = 0
    seen = None
    start = seen_time = time.monotonic()
    notice = f"Waiting for another pod to {task}\n"
    while not is_done():
        marker = prefix.with_name(f"{prefix.name}-{turn}")
        marker.parent.mkdir(parents=True, exist_ok=True)
        with contextlib.suppress(FileExistsError):
            marker.touch(exist_ok=False)
            return marker

        with contextlib.suppress(OSError):
            current = (turn, marker.read_bytes())
            if current != seen:
                seen = current
                seen_time = time.monotonic()
        was_skipped = prefix.with_name(f"{prefix.name}-{turn + 1}").exists()
        if was_skipped or time.monotonic() - seen_time > TURN_SECONDS:
            turn += 1
            seen_time = time.monotonic()

        waited = time.monotonic() - start
        if notice and waited > QUIET_SECONDS:
            print(notice, end="", file=sys.stderr, flush=True)
            notice = ""
        time.sleep(min(0.01 + waited / 10, 1))
    return None
