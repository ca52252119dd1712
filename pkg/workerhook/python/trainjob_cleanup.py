"""Notices that the script destroys its process group in the except or finally block of an exception.

That closes the connections, so the other workers fail, and torchrun can stop this one before the exception reaches any hook.
"""

import time
import traceback

import trainjob_torch
from trainjob_errors import first_in_chain, is_peer_error, pending_error, summarize
from trainjob_output import EXCEPTION, optional
from trainjob_stack import main_stack

# This is shorter than the time that a worker waits after a peer error.
POLL_SECONDS = 0.25
# If the worker is still running after this time, the exception has not made the others fail.
REPORT_SECONDS = 30


class CleanupWatcher:
    def __init__(self, rank, output):
        self.rank = rank
        self.output = output

    def run(self):
        with optional("the report of exceptions during cleanup"):
            was_destroyed = False
            while True:
                time.sleep(POLL_SECONDS)
                destroyed = trainjob_torch.is_imported() and trainjob_torch.is_destroyed()
                if destroyed and not was_destroyed and self.record():
                    self.wait_for_cleanup()
                    self.output.withdraw(self.rank)
                was_destroyed = destroyed

    def record(self):
        """Records the pending exception provisionally, because the script may recover. It returns False if there is none."""
        error = pending_error()
        if error is None or is_peer_error(error) or is_peer_error(first_in_chain(error)):
            return False

        header = {"kind": EXCEPTION, "rank": self.rank, "time": int(time.time()), "provisional": True}
        details = traceback.format_tb(error.__traceback__) + traceback.format_exception_only(type(error), error)
        self.output.record(header, summarize(error, main_stack()), "".join(details))
        return True

    def wait_for_cleanup(self):
        end = time.monotonic() + REPORT_SECONDS
        while time.monotonic() < end and trainjob_torch.is_destroyed() and pending_error() is not None:
            time.sleep(POLL_SECONDS)
