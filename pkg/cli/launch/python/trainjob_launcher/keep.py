"""Copies what a TrainJob has saved before its command starts again, because a script that does not resume overwrites it."""

from __future__ import annotations

import contextlib
import errno
import heapq
import os
import pathlib
import shutil
import stat
import threading
import time
from collections.abc import Iterable, Iterator

from . import log, saved
from .saved import File
from .volume import QUIET_SECONDS, call_in_parallel

MAX_BYTES = 50 << 30
MAX_FILES = 10_000
# A file of this size can be a shard of a checkpoint, so it is never omitted.
LARGE_BYTES = 1 << 20
CHUNK_BYTES = 1 << 20
RECHECK_SECONDS = 1
PROGRESS_SECONDS = 30


class LimitError(Exception):
    """The copies of a TrainJob would need too much space."""


class Copy:
    """One copy of the files in a working directory that follow a marker."""

    def __init__(self, directory: pathlib.Path, marker: pathlib.Path, earlier_bytes: int) -> None:
        """earlier_bytes is the size of the TrainJob's other copies."""
        self.directory = directory
        self.marker = marker
        self.earlier_bytes = earlier_bytes
        self.files: list[File] = []
        self.crowded: list[str] = []  # The directories of which some files are omitted.
        self.total_bytes = 0

        self.lock = threading.Lock()  # It guards the remaining fields.
        self.copied_bytes = 0
        self.next_check = 0.0

    def write(self, target: pathlib.Path) -> None:
        """Creates target, unless there is nothing to copy. It raises LimitError or OSError."""
        with self.show_progress():
            self.files, self.crowded = select(saved.find(self.directory, self.marker))
            self.total_bytes = sum(file.size for file in self.files)
            if not self.files:
                return

            self.advance(0)
            try:
                # No directory is created later, so a copy cannot succeed once another pod has removed its beginning.
                for parent in {os.path.dirname(file.name) for file in self.files}:
                    (target / parent).mkdir(parents=True, exist_ok=True)
                call_in_parallel(self.copy_file, ((self.directory / file.name, target / file.name) for file in self.files))
            except OSError as error:
                if error.errno in (errno.ENOSPC, errno.EDQUOT):
                    raise self.limit_error("the space that is left for it") from error
                raise

    def copy_file(self, source: pathlib.Path, target: pathlib.Path) -> None:
        try:
            info = source.lstat()
            reader = None if stat.S_ISLNK(info.st_mode) else open(source, "rb", buffering=0)
        except (FileNotFoundError, PermissionError):  # Another program has removed or written it.
            return
        if reader is None:
            target.symlink_to(os.readlink(source))
            return

        with reader, open(os.open(target, os.O_WRONLY | os.O_CREAT, stat.S_IMODE(info.st_mode)), "wb") as writer:
            while chunk := reader.read(CHUNK_BYTES):
                writer.write(chunk)
                self.advance(len(chunk))
            writer.flush()
            os.fsync(writer.fileno())  # The command is about to overwrite the original.
        with contextlib.suppress(PermissionError):  # Some volumes give all files to one owner.
            os.utime(target, ns=(info.st_atime_ns, info.st_mtime_ns))

    def advance(self, count: int) -> None:
        """Counts copied bytes, and checks the limits from time to time, because other runs can fill the volume meanwhile."""
        with self.lock:
            self.copied_bytes += count
            if time.monotonic() < self.next_check:
                return
            self.next_check = time.monotonic() + RECHECK_SECONDS
            used = self.earlier_bytes + self.copied_bytes

        needed = self.earlier_bytes + self.total_bytes
        if needed > MAX_BYTES:
            raise self.limit_error(saved.format_size(MAX_BYTES))

        volume = shutil.disk_usage(self.directory)
        quarter = (volume.free + used) // 4
        if volume.total and needed > quarter:  # Some file systems report no size.
            raise self.limit_error(f"{saved.format_size(quarter)}, a quarter of the free space")

    def limit_error(self, limit: str) -> LimitError:
        largest = max(self.files, key=lambda file: file.size)
        return LimitError(
            f"a restart can overwrite {largest.name} ({saved.format_size(largest.size)}), and the copies of the saved files "
            f"would need {saved.format_size(self.earlier_bytes + self.total_bytes)}, which exceeds {limit}"
        )

    @contextlib.contextmanager
    def show_progress(self) -> Iterator[None]:
        finished = threading.Event()

        def run() -> None:
            seconds = QUIET_SECONDS
            while not finished.wait(seconds):
                seconds = PROGRESS_SECONDS
                task = "Listing the saved files"
                if self.files:
                    task = f"Copying the saved files: {saved.format_size(self.copied_bytes)} of {saved.format_size(self.total_bytes)}"
                log.write_stream(2, f"{task}, before the command starts again\n".encode())

        threading.Thread(target=run, daemon=True).start()
        try:
            yield
        finally:
            finished.set()


def select(directories: Iterable[list[File]]) -> tuple[list[File], list[str]]:
    """Returns the files to copy, and the directories of the others, the most crowded first.

    Beyond MAX_FILES, each directory keeps equally many of its small files, the largest ones. So a cache of samples does
    not displace the configuration beside a checkpoint.
    """
    large: list[File] = []
    omitted: dict[str, int] = {}

    def rank_small() -> Iterator[tuple[int, int, File]]:
        for files in directories:
            large.extend(file for file in files if file.size >= LARGE_BYTES)
            small = sorted((file for file in files if file.size < LARGE_BYTES), key=lambda file: -file.size)
            omitted[os.path.dirname(files[0].name)] = len(small)
            yield from ((rank, -file.size, file) for rank, file in enumerate(small))

    ranked = heapq.nsmallest(MAX_FILES, rank_small())
    chosen = [file for _, _, file in ranked[: max(0, MAX_FILES - len(large))]]
    for file in chosen:
        omitted[os.path.dirname(file.name)] -= 1

    crowded = sorted((name for name, count in omitted.items() if count), key=lambda name: (-omitted[name], name))
    return large + chosen, [f"{name or '.'}/" for name in crowded]
