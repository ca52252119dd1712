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
from typing import TYPE_CHECKING

from trainjob_elastic import STOP_SIGNALS
from trainjob_exit import is_error_code

if TYPE_CHECKING:
    from trainjob_hook import Hook

# The flags that the worker sets: it was interrupted or has lost a peer, and its interpreter is shutting down without an error.
EXCUSED = 0
FINISHED = 1

COMMAND_LINE = b"trainjob-hook-observer"

SYS_PIDFD_OPEN = 434  # On all architectures. conda's Python lacks os.pidfd_open.
PIDFD_GET_INFO = 0xC040FF0B
PIDFD_INFO_EXIT = 8
PIDFD_INFO_FORMAT = "Q52xi"  # The mask and the exit status.


def start_observer(hook: Hook) -> None:
    """Must precede the first thread."""
    import ctypes

    pid = os.getpid() if os.getppid() == hook.round.torchrun else os.getppid()  # See trainjob_elastic.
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
                report(hook, wait_for_status(pid, pidfd))
        finally:
            os._exit(0)
    os.close(pidfd)
    os.waitpid(child, 0)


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
    """Before Linux 6.15, it raises an error or returns 0 if torchrun, which polls ten times a second, was faster."""
    try:
        with open(f"/proc/{pid}/stat", "rb", buffering=0) as stat:
            select.select([pidfd], [], [])
            return int(stat.read().split()[-1])
    except OSError:
        info = fcntl.ioctl(pidfd, PIDFD_GET_INFO, struct.pack(PIDFD_INFO_FORMAT, PIDFD_INFO_EXIT, 0))
        return struct.unpack(PIDFD_INFO_FORMAT, info)[1]


def report(hook: Hook, status: int) -> None:
    """A crash counts even after a request to stop: torchrun sends one if a sibling fails first for the loss of this worker."""
    number, code = os.WTERMSIG(status), os.WEXITSTATUS(status)
    if number == signal.SIGKILL and was_killed(hook.round.torchrun):
        return  # The script has killed all processes of training, as with pkill -9 -f.

    # Native threads often abort while the interpreter shuts down.
    if number and number not in STOP_SIGNALS and not hook.flags[FINISHED]:
        hook.record_death(f"died of signal {number} ({signal.strsignal(number)})")
    elif is_error_code(code) and not signal.sigpending() & STOP_SIGNALS:
        hook.record_death(f"exited with code {code}")
