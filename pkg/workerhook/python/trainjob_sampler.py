"""Samples the main threads of the workers in a container, for kubectl trainjob stacks.

Each worker has a thread that sleeps in accept(), and responds to a connection with one stack. The socket has an abstract
name, which needs no writable directory and disappears with the process.

The plugin runs this file as a script, with the number of seconds to sample and, optionally, to wait for a response. It prints
a JSON list with one entry per worker.
"""

import collections
import contextlib
import json
import os
import socket
import struct
import sys
import threading
import time

from trainjob_output import optional
from trainjob_stack import main_stack, user_line

INTERVAL_SECONDS = 0.01
MIN_TIMEOUT_SECONDS = 3
MAX_FRAMES = 100


def socket_prefix():
    """Abstract names belong to the network namespace, which other containers can share."""
    return f"trainjob-hook/{os.stat('/proc/self/ns/pid').st_ino}/"


def describe_activity(stack):
    """Names the outermost PyTorch call in which a process can wait for the others."""
    for frame in reversed(stack):
        if frame.path.endswith("/distributed_c10d.py"):
            return f"waiting in {frame.function}"
        if "/torch/" in frame.path and frame.function in ("backward", "synchronize"):
            return f"in {frame.function}"
    return ""


def take_sample(watcher):
    try:
        stack = main_stack()
    except KeyError:  # The interpreter is starting or exiting.
        return {}
    frames = [f"{frame.path}:{frame.line} in {frame.function}" for frame in reversed(stack[:MAX_FRAMES])]
    diagnosis = watcher.diagnosis  # It remains for a few seconds after training has continued.
    hang = diagnosis.message if diagnosis and watcher.paused else ""
    return {"location": user_line(stack), "activity": describe_activity(stack), "stack": frames, "hang": hang}


def is_trusted(connection):
    """Reports whether the peer is this user or root. A peer outside of this PID namespace has process ID 0."""
    credentials = struct.Struct("iII")
    pid, uid, _ = credentials.unpack(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, credentials.size))
    return pid != 0 and uid in (0, os.getuid())


class Server:
    """The part that runs in a worker."""

    def __init__(self, watcher):
        self.watcher = watcher
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(f"\0{socket_prefix()}{watcher.rank}/{os.getpid()}")
        self.listener.listen()
        self.file = os.fstat(self.listener.fileno())

    def serve(self):
        with optional("stack sampling"):
            # The script may close the descriptor and reuse its number. It must then be neither used nor closed.
            while os.path.samestat(self.file, os.fstat(self.listener.fileno())):
                connection, _ = self.listener.accept()
                with connection, contextlib.suppress(OSError):
                    sample = take_sample(self.watcher)  # First, because each system call lets the main thread continue.
                    if is_trusted(connection):
                        connection.settimeout(MIN_TIMEOUT_SECONDS)
                        connection.sendall(json.dumps(sample).encode())
        self.listener.detach()


class Client(threading.Thread):
    """Samples one worker."""

    def __init__(self, name, seconds, timeout=MIN_TIMEOUT_SECONDS):
        super().__init__()
        self.address = "\0" + name
        self.seconds = seconds
        self.timeout = max(seconds, timeout)
        rank, self.pid = name.split("/")[-2:]
        self.result = {"rank": int(rank)}

    def request(self):
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(self.timeout)
            connection.connect(self.address)
            return json.load(connection.makefile("rb"))

    def run(self):
        samples = {}
        counts = collections.Counter()
        end = time.monotonic() + self.seconds
        try:
            while True:
                start = time.monotonic()
                sample = self.request()
                if sample:
                    self.result["hang"] = sample.pop("hang")
                    stack = tuple(sample["stack"])
                    samples[stack] = sample
                    # A call that holds the GIL delays the response, which then stands for all the samples that were missed.
                    counts[stack] += 1 + int((time.monotonic() - start) / INTERVAL_SECONDS)
                if time.monotonic() >= end:
                    break
                time.sleep(INTERVAL_SECONDS - (time.monotonic() - start) % INTERVAL_SECONDS)
        except (OSError, ValueError):
            counts.clear()

        if counts:
            self.result["samples"] = [{**samples[stack], "count": count} for stack, count in counts.items()]
        else:
            self.result["problem"] = self.describe_silence()

    def describe_silence(self):
        try:
            with open(f"/proc/{self.pid}/stat") as stat:
                state = stat.read().rpartition(")")[2].split()[0]
        except OSError:
            state = "Z"
        states = {"T": "is stopped", "t": "is stopped by a debugger", "Z": "has exited", "D": "is blocked in the kernel"}
        return "the process " + states.get(state, "probably holds the GIL in native code")


def find_sockets():
    prefix = "@" + socket_prefix()
    with open("/proc/net/unix", errors="replace") as table:
        return sorted({word[1:] for word in table.read().split() if word.startswith(prefix)})


def main():
    clients = [Client(name, *map(float, sys.argv[1:])) for name in find_sockets()]
    for client in clients:
        client.start()
    for client in clients:
        client.join()
    json.dump([client.result for client in clients], sys.stdout)


if __name__ == "__main__":
    main()
