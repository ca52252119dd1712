"""Saves the command's output in the working directory, without ever failing or blocking the command."""

import contextlib
import fcntl
import os
import select
import shutil
import threading
import time

from . import mask, record_reader

DIRECTORY = record_reader.LOGS
MAX_FILE_BYTES = 1 << 30
MAX_BUFFER_BYTES = 16 << 20
PIPE_BYTES = 1 << 20
MAX_LISTED_NAMES = 10
# What Python and the shells print if a process crashes.
CRASH_SIGNS = (b"Traceback (most recent call last)", b"Segmentation fault", b"core dumped", b"Killed")
F_SETPIPE_SZ = 1031  # The fcntl module has it only since Python 3.10.

# After a small read, the pipes collect output for a moment. Waking up for each line would slow down the command.
BATCH_BYTES = 32 << 10
BATCH_SECONDS = 0.001
REOPEN_SECONDS = 5
RETRY_SECONDS = 1
# How long the exit waits for a background process that keeps the pipes open, and then for the volume.
DRAIN_SECONDS = 1
FLUSH_SECONDS = 5


def file_name():
    """Each pod and attempt has its own file, because attempts can overlap and NFS cannot append atomically."""
    return f"{pod_name()}-attempt-{attempt():03}.log"


def pod_name():
    return "-".join(filter(None, ["pod", os.environ.get("TRAINJOB_REPLICA_INDEX"), os.environ.get("JOB_COMPLETION_INDEX", "0")]))


def attempt():
    text = os.environ.get("TRAINJOB_ATTEMPT", "")
    return int(text) if text.isdecimal() else 1


class Copier:
    """Copies a child's standard output and error without some credentials: to those of this process at once, and to a file in whole lines.

    path can be None.
    """

    def __init__(self, path, credentials):
        self.file = LogFile(path) if path else None
        self.masks = {stream: mask.Stream(credentials) for stream in (1, 2)} if credentials else {}
        self.thread = threading.Thread(target=self.copy, daemon=True)
        self.unfinished = {1: b"", 2: b""}
        self.shows_crash = False
        self.deadline = float("inf")
        self.pipes = {stream: os.pipe() for stream in (1, 2)}
        for _, writer in self.pipes.values():
            with contextlib.suppress(OSError):
                fcntl.fcntl(writer, F_SETPIPE_SZ, PIPE_BYTES)

    def redirect(self):
        """Connects the child to the pipes."""
        for stream, (_, writer) in self.pipes.items():
            os.dup2(writer, stream)

    def start(self):
        """Starts copying in the parent."""
        for _, writer in self.pipes.values():
            os.close(writer)
        if self.file:
            self.file.start()
        self.thread.start()

    def drain(self):
        """Copies what the child has written before its exit."""
        self.deadline = time.monotonic() + DRAIN_SECONDS
        self.thread.join()

    def close(self, last_lines):
        """Adds the launcher's own lines to the file, and waits for the volume."""
        if self.file:
            self.file.append(last_lines)
            self.file.close()

    def copy(self):
        streams = {reader: stream for stream, (reader, _) in self.pipes.items()}
        is_last = False
        while streams and not is_last:
            is_last = time.monotonic() > self.deadline
            ready, _, _ = select.select(list(streams), [], [], 0 if is_last else DRAIN_SECONDS)
            copied = 0
            for pipe in ready:
                data = os.read(pipe, PIPE_BYTES)
                copied += len(data)
                self.forward(streams[pipe], data)
                if not data:
                    del streams[pipe]
            if copied < BATCH_BYTES:
                time.sleep(BATCH_SECONDS)

        for stream in streams.values():  # A background process keeps it open.
            self.forward(stream, b"")
        if self.file:
            self.file.append(b"".join(self.unfinished.values()))

    def forward(self, stream, data):
        """Passes on a stream's next output. Empty data ends it."""
        if self.masks:
            data = self.masks[stream].filter(data)
        write_stream(stream, data)
        if self.file:
            lines, self.unfinished[stream] = split_unfinished_line(self.unfinished[stream] + data)
            self.file.append(lines)
            self.shows_crash = self.shows_crash or any(sign in lines for sign in CRASH_SIGNS)


def split_unfinished_line(data):
    """Returns the whole lines, and the rest. Holding that back keeps the other stream out of the middle of a line."""
    end = max(data.rfind(b"\n"), data.rfind(b"\r")) + 1
    if len(data) - end > PIPE_BYTES:
        end = len(data)
    return data[:end], data[end:]


def abbreviate(names):
    more = len(names) - MAX_LISTED_NAMES
    return ", ".join(names[:MAX_LISTED_NAMES]) + (f" and {more} more" if more > 0 else "")


def write_stream(stream, data):
    with contextlib.suppress(OSError):
        while data:
            data = data[os.write(stream, data) :]


class LogFile(threading.Thread):
    """Appends to a file, which only this thread touches. If the volume is slow or full, it drops output and marks the gap."""

    def __init__(self, path):
        super().__init__(daemon=True)
        self.path = path
        self.warned = False
        self.missing = 0  # The number of bytes that were dropped before the buffer.

        self.changed = threading.Condition()  # It guards the remaining fields.
        self.buffer = bytearray()
        self.overflow = 0  # The number of bytes that were dropped after the buffer.
        self.closed = False

    def append(self, data):
        with self.changed:
            is_full = len(self.buffer) >= MAX_BUFFER_BYTES
            if is_full:
                self.overflow += len(data)
            else:
                self.buffer += data
            self.changed.notify()

        if is_full:
            self.warn("the volume is too slow")

    def close(self):
        with self.changed:
            self.closed = True
            self.changed.notify()
        self.join(FLUSH_SECONDS)

    def warn(self, reason):
        # After the command's exit, a warning would take the place of its last line in the TrainJob's status.
        if not self.warned and not self.closed:
            self.warned = True
            write_stream(2, os.fsencode(f"Warning: {self.path} is incomplete: {reason}\n"))

    def run(self):
        failures = 0
        while self.wait_for_output():
            try:
                self.write_until(time.monotonic() + REOPEN_SECONDS)
                failures = 0
            except OSError as error:
                # A network file system can fail once while several nodes create the directory. The buffer then loses nothing.
                failures += 1
                if self.missing or failures > 1:
                    self.warn(error.strerror or error)
                if self.closed and failures > 1:
                    break
                time.sleep(RETRY_SECONDS)

        if self.missing:
            with contextlib.suppress(OSError), open(self.path, "ab", buffering=0) as file:
                self.mark_gap(file)

    def wait_for_output(self, timeout=None):
        """Reports whether there is output. It returns early if the file is closed."""
        with self.changed:
            self.changed.wait_for(lambda: self.buffer or self.closed, timeout)
            return bool(self.buffer)

    def write_until(self, deadline):
        """Keeps the file open only briefly. Closing it sends it to an NFS server, and opening it recreates it if it was deleted."""
        self.path.parent.mkdir(parents=True, exist_ok=True)
        volume = shutil.disk_usage(self.path.parent)
        limit = min(MAX_FILE_BYTES, volume.free // 10) if volume.total else MAX_FILE_BYTES  # Checkpoints need the space.

        with open(self.path, "ab", buffering=0) as file:
            while time.monotonic() < deadline and self.wait_for_output(deadline - time.monotonic()):
                with self.changed:
                    data, self.buffer = self.buffer, bytearray()
                    overflow, self.overflow = self.overflow, 0

                try:
                    if file.tell() + len(data) > limit:
                        raise OSError("it is limited to 1 GiB, and to a tenth of the free space")
                    self.mark_gap(file)
                    while data:
                        del data[: file.write(data)]
                finally:
                    self.missing += len(data) + overflow
                self.mark_gap(file)

    def mark_gap(self, file):
        if self.missing:
            file.write(f"\n[{self.missing} bytes of output were not saved]\n".encode())
            self.missing = 0
