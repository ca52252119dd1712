"""Tests the rules on states that are expensive or impossible to reach with Gloo on one machine."""

import sys
import unittest

from cluster import SOURCE

sys.path.insert(0, str(SOURCE))
from trainjob_diagnosis import Report, diagnose  # noqa: E402


def report(rank, joined, waiting=None, communicating=False):
    return Report(rank, 0, joined, waiting, communicating or bool(waiting), f"train.py:{rank} in step", idle_seconds=300, error=None)


def waiter(rank, group="world", number=5, name="all_reduce", **joined):
    return report(rank, {**joined, group: number or 0}, [group, number, name])


class DiagnoseTest(unittest.TestCase):
    def check(self, reports, world_size, rank, text):
        got_rank, message = diagnose(reports, world_size)
        self.assertEqual(got_rank, rank, message)
        self.assertIn(text, message)

    def test_idle_process_outside_the_group_is_not_a_suspect(self):
        self.check([waiter(0, "pair"), report(1, {"pair": 4}), report(2, {"world": 0})], 3, 1, "train.py:1")

    def test_process_that_has_done_its_part_is_not_a_suspect(self):
        self.check([waiter(0, name="reduce"), report(1, {"world": 5}), report(2, {"world": 4})], 3, 2, "has not joined reduce")

    def test_recorded_receive(self):
        self.check([waiter(0, number=None, name="recv 0<-1"), report(1, {"world": 9})], 2, 1, "has not joined recv 0<-1")

    def test_sender_outside_the_group(self):
        reports = [report(0, {"world": 1}), report(1, {"pair": 4}, communicating=True), waiter(2, "pair")]
        self.check(reports, 3, 0, "the only one that is not communicating")

    def test_silent_sender_outranks_its_receiver(self):
        self.check([report(1, {"world": 4}, communicating=True), waiter(2)], 3, 0, "did not respond")

    def test_mismatch_between_two_processes(self):
        self.check([waiter(0), waiter(1, name="barrier")], 2, None, "rank 0 called all_reduce at train.py:0 in step, but")

    def test_one_process_in_another_group(self):
        reports = [waiter(0, other=0), waiter(1, other=0), waiter(2, "other", 1, world=4)]
        self.check(reports, 3, None, "rank 2 called all_reduce at train.py:2 in step, but ranks 0 and 1")

    def test_collective_in_a_finally_block(self):
        failed = waiter(1, name="barrier")._replace(error="KeyError")
        self.check([waiter(0), failed], 2, 1, "rank 1 is blocked at train.py:1 in step while handling KeyError")

    def test_destroy_process_group_blocks_after_an_exception(self):
        failed = report(1, {"world": 4}, communicating=True)._replace(error="KeyError")
        self.check([waiter(0), failed], 2, 1, "while handling KeyError")

    def test_waiter_in_an_except_block_is_not_a_suspect(self):
        reports = [waiter(0)._replace(error="FileNotFoundError"), waiter(1)]
        self.check([*reports, report(2, {"world": 4})], 3, 2, "has not joined")
        self.check(reports, 3, 2, "did not respond")

    def test_network_failure(self):
        self.check([waiter(0), waiter(1)], 2, None, "no single process can be identified: all members")

    def test_network_failure_after_some_processes_have_finished(self):
        self.check([waiter(0), waiter(1, number=6)], 2, None, "as another collective of the same process group")

    def test_count_from_a_destroyed_group(self):
        self.check([waiter(0, number=1), report(1, {"world": 9})], 2, None, "and rank 1 is at train.py:1")

    def test_many_silent_processes(self):
        self.check([waiter(0)], 4096, None, "ranks 1, 2, 3, 4, 5, 6, 7, 8 and 4087 more did not respond")
