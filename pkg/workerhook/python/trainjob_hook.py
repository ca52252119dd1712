"""Reports the first exception and the location of a hang from inside a torchrun worker.

The hook must never break training. It imports only the standard library, uses PyTorch only after the script has
imported it, and turns a part off when that part raises an error. It supports Python 3.8 and later.
"""

import atexit
import os
import re
import signal
import sys
import time
import traceback

from trainjob_diagnosis import locate
from trainjob_output import EXCEPTION, PEER_ERROR, TerminationLog, optional
from trainjob_sampler import Server
from trainjob_watcher import Watcher, start_hidden_thread

# Matches an exception that only says that another process has gone away or did not respond in time.
PEER_ERROR_PATTERN = (
    r"Connection closed by peer|gloo.*(Connection reset by peer|Broken pipe|Timed out waiting|Application timeout)"
    r"|ncclRemoteError|remote process exited|collective operation timeout|NCCL communicator was aborted|retrieving ncclUniqueId"
    r"|^DistNetworkError|^DistStoreError|is killed by signal: Terminated"
)
# A worker can close its connections shortly before it records its exception or exits, so its peers notice first.
SIBLING_EXIT_SECONDS = 0.5
# The controller shows 300 bytes of the summary, which must include the location.
MAX_ERROR_BYTES = 200


def raised_by_sigterm_handler(error):
    """torchrun sends SIGTERM to the other workers after one has failed."""
    handler = getattr(signal.getsignal(signal.SIGTERM), "__code__", None)
    return any(frame.f_code is handler for frame, _ in traceback.walk_tb(error.__traceback__))


def is_peer_error(error):
    return raised_by_sigterm_handler(error) or bool(re.search(PEER_ERROR_PATTERN, f"{type(error).__name__}: {error}"))


def first_in_chain(error):
    """Returns the exception that was raised first among those that Python prints together."""
    seen = set()
    while id(error) not in seen:
        seen.add(id(error))
        if error.__cause__ is not None:
            error = error.__cause__
        elif error.__context__ is not None and not error.__suppress_context__:
            error = error.__context__
    return error


def summarize(error):
    """Returns one line with the type and message of an exception, and the innermost line of the user's code."""
    kind = type(error)
    name = kind.__qualname__
    if kind.__module__ not in ("builtins", "__main__"):
        name = f"{kind.__module__}.{name}"
    lines = str(error).strip().splitlines()
    summary = shorten(f"{name}: {lines[0]}" if lines else name)
    stack = list(traceback.walk_tb(error.__traceback__))
    if not stack or isinstance(error, SyntaxError):  # The message of a syntax error has its location.
        return summary
    return f"{summary} at {locate(stack[::-1])}"


def shorten(text):
    """Cuts a long text after a word or a non-ASCII character, because the controller cannot recognize part of a token."""
    data = text.encode(errors="replace")
    if len(data) <= MAX_ERROR_BYTES:
        return text
    return re.sub(r"[!-~]*$", "", data[:MAX_ERROR_BYTES].decode(errors="ignore")) + "..."


class Hook:
    """The hook in one worker. It does nothing in forked processes, such as those of a data loader."""

    def __init__(self, env):
        self.pid = os.getpid()
        self.rank = int(env["RANK"])
        path = env.get("TRAINJOB_TERMINATION_LOG", "/dev/termination-log")
        self.output = TerminationLog(path, int(env["LOCAL_RANK"]), int(env["LOCAL_WORLD_SIZE"]))
        self.watcher = Watcher(env, self.output)
        self.previous_excepthook = sys.excepthook
        self.exception_seen = False

    def excepthook(self, kind, error, stack):
        try:
            self.previous_excepthook(kind, error, stack)
        finally:
            self.record_exception(error)

    def record_exception(self, error):
        if os.getpid() != self.pid or self.exception_seen:
            return
        self.exception_seen = True
        with optional("the exception report"):
            header = {"kind": EXCEPTION, "rank": self.rank, "time": int(time.time())}
            first = first_in_chain(error)
            # A process that was waiting for another one did not fail because of an exception that it was handling.
            if is_peer_error(first) or (is_peer_error(error) and self.watcher.suspect() not in (None, self.rank)):
                time.sleep(SIBLING_EXIT_SECONDS)
                if self.watcher.confirm_hang():
                    return
                header["kind"] = PEER_ERROR
            elif is_peer_error(error):
                error = first  # A collective in an except or finally block must not hide the cause.
            details = traceback.format_exception(type(error), error, error.__traceback__)
            self.output.record(header, summarize(error), "".join(details))

    def exit(self):
        if os.getpid() != self.pid:
            return
        if hasattr(sys, "last_value"):  # The script may have replaced sys.excepthook.
            self.record_exception(sys.last_value)
        self.output.leave()
        self.watcher.close()
        self.output.withdraw(self.rank)  # This process does not hang, and the container may continue with another command.


def install():
    hook = Hook(dict(os.environ))
    hook.output.join()
    sys.excepthook = hook.excepthook
    atexit.register(hook.exit)
    hook.watcher.start()
    with optional("stack sampling"):
        start_hidden_thread(Server(hook.watcher).serve)
