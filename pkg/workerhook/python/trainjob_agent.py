"""Records a failure of torchrun itself that a shell would hide, such as a rendezvous that times out.

Only "kubectl trainjob run" loads this into torchrun. A pod's manifest has no safe way to do that.
"""

from __future__ import annotations

import atexit
import os
import sys

from trainjob_elastic import STOP_SIGNALS
from trainjob_errors import is_peer_error, summarize, uncaught_exception
from trainjob_exit import Exit, ExitWrapper, is_error_code
from trainjob_output import TerminationLog, optional
from trainjob_round import Round


def install() -> None:
    with optional("the report of torchrun's failure"):
        watch_torchrun()


def watch_torchrun() -> None:
    pid = os.getpid()
    current = Round({**os.environ, "LOCAL_WORLD_SIZE": "1"}, pid)
    if not current.has_shell:
        return

    output = TerminationLog(os.environ, 0, current)
    output.remove_outdated()  # Workers without the hook would keep the result of an earlier torchrun.

    def record(summary: str) -> None:
        if current.required and os.getpid() == pid:
            output.record_death(None, f"torchrun failed: {summary}")

    def record_exception() -> None:
        with optional("the report of torchrun's failure"):
            error = uncaught_exception()
            if error is not None and (summary := describe_failure(error, current)):
                record(summary)
            if error is not None and os.getpid() == pid:
                output.restore_retried()

    def record_exit(call: Exit) -> None:
        record(f"SystemExit: {call.code}")

    atexit.register(record_exception)
    sys.exit = ExitWrapper(sys, "exit", record_exit)  # argparse calls it for a mistyped option.


def describe_failure(error: BaseException, current: Round) -> str | None:
    """Returns None if torchrun or its workers were asked to stop, or if the hook in the workers knows better."""
    if isinstance(error, KeyboardInterrupt) or type(error).__name__ == "SignalException":
        return None
    if type(error).__name__ != "ChildFailedError":
        return None if current.has_timeout and is_peer_error(error) else summarize(error)

    if vars(error)["name"] == os.environ["PYTHON_EXEC"]:
        return None
    for rank, failure in sorted(vars(error)["failures"].items()):
        if is_error_code(failure.exitcode) and -failure.exitcode not in STOP_SIGNALS:
            return f"rank {rank} exited with code {failure.exitcode}"
    return None
