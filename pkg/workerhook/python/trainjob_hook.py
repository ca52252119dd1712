"""Reports the first exception and the location of a hang from inside a torchrun worker.

The hook must never break training. It imports only the standard library, uses PyTorch only after the script has
imported it, and turns a part off when that part raises an error. It supports Python 3.8 and later.
"""

import atexit
import faulthandler
import os
import signal
import sys
import time
import traceback

from trainjob_errors import first_in_chain, is_peer_error, summarize
from trainjob_exit import watch_exits
from trainjob_output import EXCEPTION, PEER_ERROR, TerminationLog, log, optional
from trainjob_sampler import Server
from trainjob_watcher import Watcher, start_hidden_thread

# A worker can close its connections shortly before it records its exception or exits, so its peers notice first.
SIBLING_EXIT_SECONDS = 0.5

INTERPRETER_NOTE = (
    f"The interpreter is {sys.executable}. If your image or launch script selects another one with PYTHON_EXEC, "
    "the worker hook has overridden it: set TRAINJOB_WORKER_HOOK=Disabled in spec.trainer.env."
)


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

    def record_exit(self, call):
        if isinstance(call.handled, Exception):  # Wrappers such as Hydra print the exception and exit.
            self.record_exception(call.handled, call.stack)
            return
        if callable(signal.getsignal(signal.SIGTERM)):
            return  # The script may be exiting because this or another process was asked to stop.

        # The script may have printed the real error, so this goes to the log, where the controller prefers an earlier one.
        with optional("the exit report"):
            log(f"[rank{self.rank}] {summarize(SystemExit(call.code), call.stack)}")
        self.output.leave()

    def record_exception(self, error, callers=()):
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
            if isinstance(error, ModuleNotFoundError):
                log(INTERPRETER_NOTE)
                details.append(INTERPRETER_NOTE)
            self.output.record(header, summarize(error, callers), "".join(details))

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

    with optional("the exit report"):
        watch_exits(hook.record_exit)
    with optional("the stack of a native crash"):
        if not faulthandler.is_enabled():
            faulthandler.enable(all_threads=False)
    with optional("stack sampling"):
        start_hidden_thread(Server(hook.watcher).serve)
