"""Tests the reading of NCCL's flight recorder. Group imitates PyTorch's ProcessGroupNCCL.cpp."""

import json
import os
import pathlib
import sys
import unittest
from unittest import mock

from cluster import SOURCE

sys.path.insert(0, str(SOURCE))
import trainjob_torch
from trainjob_diagnosis import Report, diagnose
from trainjob_recorder import find_preceding, read_entries

DONE, PENDING, CAPTURED = "done", "pending", "captured"


class Group:
    """Records operations as one rank's default process group does."""

    def __init__(self):
        self.entries = []
        self.collectives = self.sends = 0
        self.enqueued = self.completed = -1

    def record(self, name, is_p2p, retired=False):
        self.entries.append(
            {
                "process_group": ("0", "default_pg"),
                "pg_id": 0,
                "collective_seq_id": self.collectives,
                "p2p_seq_id": self.sends,
                "is_p2p": is_p2p,
                "profiling_name": f"nccl:{name}",
                "retired": retired,
                "state": "completed" if retired else "scheduled",
                "time_created_ns": len(self.entries),
            }
        )

    def finish(self, name, number, state, is_p2p=False):
        if state != CAPTURED or is_p2p:
            self.record(name, is_p2p, retired=state == DONE)
        if state != CAPTURED:
            self.enqueued = number
        if state == DONE:
            self.completed = number
        return self

    def all_reduce(self, state=DONE, name="all_reduce"):
        self.collectives += 1
        return self.finish(name, self.collectives, state)

    def send(self, state=DONE):
        self.sends += 1
        return self.finish("send 0->1", self.sends, state, is_p2p=True)

    def batch(self, state=DONE):
        self.sends += 1
        self.record("send 0->1", is_p2p=True)
        self.record("recv 0<-1", is_p2p=True)
        return self.finish("coalesced", self.sends, state)

    def uneven_gather(self, state=DONE):
        self.collectives += 1
        self.record("_broadcast_oop", is_p2p=False)
        self.record("_broadcast_oop", is_p2p=False)
        return self.finish("ALLGATHER_coalesced", self.collectives, state)

    def complete_late(self, number):
        self.completed = number
        return self

    def report(self, rank=0):
        status = {"last_enqueued_collective": self.enqueued, "last_completed_collective": self.completed}
        dumps = {"nccl": {"pg_status": {"0": status}, "entries": self.entries}}
        joined, unfinished = read_entries(dumps, ["0"])
        waiting = trainjob_torch.operation_of(unfinished[0]) if unfinished else None
        earlier = find_preceding(dumps, unfinished[0]) if unfinished and waiting.number else None
        preceding = earlier and [trainjob_torch.operation_of(earlier), "train.py:9"]
        return Report(rank, rank, joined, waiting, False, f"train.py:{rank}", 60, None, preceding)


class RecorderTest(unittest.TestCase):
    def test_late_rank_is_named(self):
        cases = {
            "a send and an all-reduce": (Group().send().all_reduce(PENDING), Group().send(), "all_reduce"),
            "a batch and an all-reduce": (Group().batch().all_reduce(PENDING), Group().batch(), "all_reduce"),
            "after an uneven gather": (Group().uneven_gather().all_reduce(PENDING), Group().uneven_gather(), "all_reduce"),
            "in an uneven gather": (Group().uneven_gather(PENDING), Group(), "ALLGATHER_coalesced"),
            "in a batch": (Group().all_reduce().batch(PENDING), Group().all_reduce(), "send 0->1"),
            "in a send": (Group().all_reduce().send().send(PENDING), Group().all_reduce().send(), "send 0->1"),
            "after a capture": (Group().send(CAPTURED).all_reduce(PENDING), Group().send(CAPTURED), "all_reduce"),
        }
        for name, (waiter, late, operation) in cases.items():
            with self.subTest(name):
                diagnosis = diagnose([waiter.report(0), late.report(1)], world_size=2)
                self.assertEqual(diagnosis, (1, f"rank 1 has not joined {operation}; it is at train.py:1"))

    def test_healthy_pause(self):
        cases = {
            "batches": Group().batch().uneven_gather().batch(),
            "a batch that finished after a later collective": Group().all_reduce().batch().all_reduce().complete_late(1),
            "a captured send with the number of the last collective": Group().all_reduce().send().all_reduce().send(CAPTURED),
            "a captured batch with that number": Group().all_reduce().batch().all_reduce().batch(CAPTURED),
            "a captured gather": Group().uneven_gather().uneven_gather(CAPTURED),
            "a capture after a late send": Group().all_reduce().all_reduce().send().all_reduce().complete_late(1).send(CAPTURED),
        }
        for name, group in cases.items():
            with self.subTest(name):
                self.assertIsNone(group.report().waiting)

    def test_extra_collective_that_has_finished(self):
        groups = [Group().all_reduce() for _ in range(3)]
        groups[1].all_reduce(name="broadcast")
        reports = [group.all_reduce(PENDING).report(rank) for rank, group in enumerate(groups)]
        message = "rank 1 called broadcast at train.py:9, but ranks 0 and 2 called all_reduce at train.py:0"
        self.assertEqual(diagnose(reports, 3), (1, message))

    def test_process_that_is_only_ahead_is_not_a_suspect(self):
        calls = {"all_reduce": Group.all_reduce, "uneven gather": Group.uneven_gather}
        for name, call in calls.items():
            with self.subTest(name):
                groups = [call(Group(), PENDING), call(Group()).all_reduce(PENDING), call(Group(), PENDING)]
                self.assertIsNone(diagnose([group.report(rank) for rank, group in enumerate(groups)], 3)[0])

    def test_recorded_dumps(self):
        """The file has the counters and the last seven entries of rank 0 of two, with PyTorch 2.11 on an NVIDIA H200."""
        found = {}
        for line in (pathlib.Path(__file__).parent / "testdata" / "nccl-recorder.jsonl").read_text().splitlines():
            dump = json.loads(line)
            for entry in dump["entries"]:
                entry.update(process_group=("0", "default_pg"), time_created_ns=entry["record_id"])
            unfinished = read_entries({"nccl": dump}, ["0"])[1]
            found[dump["when"]] = trainjob_torch.operation_of(unfinished[0]).name if unfinished else None

        want = {
            "in an all-reduce": "all_reduce",
            "in a receive with the number of the last collective": None,  # A documented limit.
            "in a batch": "send 0->1",
            "after batches": None,
            "in an all-reduce after batches": "all_reduce",
            "after uneven gathers": None,
            "in an all-reduce after uneven gathers": "all_reduce",
            "after a graph with a batch": None,
            "in an all-reduce after that graph": "all_reduce",
        }
        self.assertEqual(found, want)

    def test_blocking_wait(self):
        torch = mock.Mock(**{"version.hip": None})
        with mock.patch.dict(sys.modules, torch=torch), mock.patch.dict(os.environ, TORCH_NCCL_BLOCKING_WAIT="1"):
            self.assertRaisesRegex(LookupError, "TORCH_NCCL_BLOCKING_WAIT", trainjob_torch.find_flight_recorder, "nccl")
