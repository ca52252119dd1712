"""The duties of process 1: it forwards signals to the command, reaps orphans and decides the exit code."""

import contextlib
import os
import pathlib
import re
import signal
import time

FORWARDED = {signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2}
SIGNALS = FORWARDED | {signal.SIGCHLD}
EXIT_TERMINATED = 128 + signal.SIGTERM
# How long a filter may take to pass on the last output of a program that has exited.
FILTER_SECONDS = 1
PR_SET_CHILD_SUBREAPER = 36


def fork():
    """Is like os.fork. The child has its own session, and the parent's signals wait for supervise."""
    signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
    if os.getpid() != 1:  # The pod shares its process namespace, so orphans would go to another process.
        with contextlib.suppress(ImportError, OSError):
            import ctypes

            ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)

    child = os.fork()
    if child == 0:
        os.setsid()
        signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)
    return child


def supervise(command, note_sigterm):
    """Forwards signals to a child until it exits, and returns the container's exit code. note_sigterm must not block."""
    terminating = False
    bystanders = set()
    while True:
        number = signal.sigwait(SIGNALS)

        # A command that has already exited was not interrupted, so check that before handling the signal.
        status = reap().get(command)
        if status is not None:
            break

        if number == signal.SIGTERM and not terminating:
            terminating = True
            note_sigterm()
            # These daemons, or the background jobs of a user's kubectl exec, must not delay the next attempt.
            bystanders = {child for child in list_children() if os.getsid(child) != command}
        if number in FORWARDED:
            send({command}, number)

    if terminating and died_of_sigterm(status):
        terminate_orphans(bystanders)

    code = 128 + os.WTERMSIG(status) if os.WIFSIGNALED(status) else os.WEXITSTATUS(status)
    if terminating and code == 0:
        return EXIT_TERMINATED  # The program has saved a checkpoint, and is not complete.
    return code


def terminate_orphans(bystanders):
    """Sends SIGTERM to the children of a shell that has died of it, and waits for them.

    Signaling the process group instead would also kill tee and the workers of a data loader, before the program has saved
    its checkpoint.
    """
    awaited = set()
    has_new_orphans = True
    while True:
        if has_new_orphans:
            orphans = {child for child in list_children() - bystanders - awaited if not is_filter(child)}
            send(orphans, signal.SIGTERM)
            awaited |= orphans
        if not awaited:
            break

        number = signal.sigwait(SIGNALS)
        if number in FORWARDED:
            send(awaited, number)
        exited = reap()
        has_new_orphans = any(died_of_sigterm(exited[child]) for child in awaited & exited.keys())  # It was a shell too.
        awaited -= exited.keys()

    deadline = time.monotonic() + FILTER_SECONDS
    while list_children() - bystanders and time.monotonic() < deadline:
        time.sleep(0.01)
        reap()


def died_of_sigterm(status):
    return os.WIFSIGNALED(status) and os.WTERMSIG(status) == signal.SIGTERM


def send(processes, number):
    for process in processes:
        with contextlib.suppress(OSError):
            os.kill(process, number)


def reap():
    """Returns the statuses of the children that have exited, by process ID."""
    exited = {}
    with contextlib.suppress(ChildProcessError):
        for child, status in iter(lambda: os.waitpid(-1, os.WNOHANG), (0, 0)):
            exited[child] = status
    return exited


def list_children():
    processes = [int(name) for name in os.listdir("/proc") if name.isdigit()]
    return {process for process in processes if int(read_status(process, "PPid")) == os.getpid()}


def is_filter(process):
    """Reports whether a process reads a pipe and has no handler for SIGTERM. Like tee, it must outlive the program that it reads."""
    has_handler = int(read_status(process, "SigCgt"), 16) & (1 << (signal.SIGTERM - 1))
    try:
        return not has_handler and os.readlink(f"/proc/{process}/fd/0").startswith("pipe:")
    except OSError:
        return False


def read_status(process, field):
    """Returns a field of /proc/PID/status, or "0" if it is unavailable."""
    try:
        match = re.search(rf"^{field}:\s*(\w+)", pathlib.Path(f"/proc/{process}/status").read_text("latin-1"), re.MULTILINE)
    except OSError:
        return "0"
    return match[1] if match else "0"
