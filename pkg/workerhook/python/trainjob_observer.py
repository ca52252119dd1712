"""Records a worker's failure that the worker cannot record itself, such as a segmentation fault.

A detached process reads the worker's exit status before torchrun collects it. A parent would get that status without a race, but
the ranks would then have different parents, and would no longer lead their process groups.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
import select
import signal
import struct
from collections.abc import Callable

COMMAND_LINE = b"trainjob-hook-observer"
# The process that starts the observer exits with this code, to test that /proc shows it.
PROBE_CODE = 7

SYS_PIDFD_OPEN = 434  # On all architectures. conda's Python lacks os.pidfd_open.
PIDFD_GET_INFO = 0xC040FF0B
PIDFD_INFO_EXIT = 8
PIDFD_INFO_FORMAT = "Q52xi"  # The mask and the exit status.


def start_observer(torchrun_pid: int, report: Callable[[int], None]) -> None:
    """Starts a process that calls report with this worker's wait status. It must precede the first thread."""
    import ctypes

    pid = os.getpid() if os.getppid() == torchrun_pid else os.getppid()  # See trainjob_elastic.
    pidfd = ctypes.CDLL(None).syscall(SYS_PIDFD_OPEN, pid, 0)
    if pidfd < 0:
        raise OSError("pidfd_open has failed")

    child = os.fork()
    if child == 0:
        try:
            # torchrun signals the process group, so a request to stop stays pending in the observer.
            signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
            if os.fork() == 0:  # The script must not find a child that it has not started.
                os.closerange(0, 3)
                replace_command_line()
                report(wait_for_status(pid, pidfd))
        finally:
            os._exit(PROBE_CODE)
    os.close(pidfd)

    try:
        os.waitid(os.P_PID, child, os.WEXITED | os.WNOWAIT)
        with open(f"/proc/{child}/stat", "rb") as stat:
            if os.WEXITSTATUS(parse_status(stat.read())) != PROBE_CODE:
                raise OSError("/proc does not show exit codes, as under gVisor")
    finally:
        os.waitpid(child, 0)


def parse_status(stat: bytes) -> int:
    return int(stat.split()[-1])


def replace_command_line() -> None:
    """Otherwise, a script that signals its worker with pkill -n -f would find the observer."""
    import ctypes

    with contextlib.suppress(OSError), open("/proc/self/stat") as stat:
        start, end = map(int, stat.read().split()[-5:-3])  # The addresses of the arguments.
        if start:
            ctypes.memmove(start, COMMAND_LINE[: end - start - 1].ljust(end - start, b"\0"), end - start)


def was_killed(pid: int) -> bool:
    """Reports whether a process has got SIGKILL, or is gone."""
    with contextlib.suppress(OSError), open(f"/proc/{pid}/status", errors="replace") as status:
        pending = re.findall(r"ShdPnd:\s*(\w+)", status.read())
        return any(int(mask, 16) >> (signal.SIGKILL - 1) & 1 for mask in pending)
    return True


def wait_for_status(pid: int, pidfd: int) -> int:
    """Before Linux 6.15, it returns 0 if torchrun, which polls ten times a second, was faster."""
    with contextlib.suppress(OSError), open(f"/proc/{pid}/stat", "rb", buffering=0) as stat:
        select.select([pidfd], [], [])
        return parse_status(stat.read())
    with contextlib.suppress(OSError):
        info = fcntl.ioctl(pidfd, PIDFD_GET_INFO, struct.pack(PIDFD_INFO_FORMAT, PIDFD_INFO_EXIT, 0))
        return struct.unpack(PIDFD_INFO_FORMAT, info)[1]
    return 0
