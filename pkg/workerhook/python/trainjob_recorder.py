"""Finds the unfinished operations in the dumps of PyTorch's flight recorders.

The counters alone cannot show that a rank is waiting, because operations can complete out of order. The entries alone cannot
either, because NCCL never retires some of them.
"""

from __future__ import annotations

import collections
from collections.abc import Iterable
from typing import Any, Dict

Entry = Dict[str, Any]


def counters_of(status: dict[str, Any]) -> tuple[int, int]:
    """Returns the numbers of the last enqueued and the last completed operation of a process group."""
    return int(status["last_enqueued_collective"]), int(status["last_completed_collective"])


def read_entries(dumps: dict[str, Any], groups: Iterable[str]) -> tuple[dict[str, int], list[Entry]]:
    """Returns the number of the last collective in each group, and the unfinished entries: collectives first, oldest first."""
    joined = dict.fromkeys(groups, 0)
    unfinished = []
    for backend, dump in dumps.items():
        by_id = collections.defaultdict(list)
        current_ids = {}  # A group that replaces a destroyed one can have the same name.
        for entry in dump.get("entries", []):
            by_id[entry["pg_id"]].append(entry)
            current_ids[entry["process_group"][0]] = entry["pg_id"]

        for group in joined.keys() & current_ids.keys():
            entries = by_id[current_ids[group]]
            joined[group] = max(joined[group], *(entry["collective_seq_id"] for entry in entries))
            enqueued, completed = counters_of(dump["pg_status"][str(current_ids[group])])
            if backend == "nccl":
                unfinished += find_unfinished_nccl(entries, enqueued, completed)
            elif enqueued != completed:
                unfinished += filter(is_open, entries)

    return joined, sorted(unfinished, key=lambda entry: (entry["is_p2p"], entry["time_created_ns"]))


def find_preceding(dumps: dict[str, Any], entry: Entry) -> Entry | None:
    """Returns the collective before that of an entry in its group. It returns None for a batch, whose entries have several names."""
    wanted = (entry["pg_id"], entry["collective_seq_id"] - 1, False)
    entries = next(dump["entries"] for dump in dumps.values() if entry in dump.get("entries", []))
    found = [other for other in entries if (other["pg_id"], other["collective_seq_id"], other["is_p2p"]) == wanted]
    return found[0] if len(found) == 1 and not found[0]["profiling_name"].endswith("coalesced") else None


def is_open(entry: Entry) -> bool:
    return entry["retired"] is False and entry["state"] != "completed"


def find_unfinished_nccl(entries: list[Entry], enqueued: int, completed: int) -> list[Entry]:
    """Returns the open operations of a group, if the watchdog is waiting for the last one that it was given.

    An operation that a CUDA graph has captured can have an entry, which stays open because it is never enqueued.
    """
    batches = collections.defaultdict(list)
    for entry in entries:
        batches[entry["collective_seq_id"], entry["p2p_seq_id"]].append(entry)

    operations = []
    is_awaited = False
    for batch in batches.values():
        # A batch, such as an all_gather of uneven sizes, has an entry for each part, and a last one that has its state.
        first, last = batch[0], batch[-1]
        is_closed = last["profiling_name"].endswith("coalesced")
        is_captured = len(batch) > 1 and not is_closed
        if is_captured or not is_open(last):
            continue

        # The last entry of a batch of sends and receives looks like the preceding collective.
        operations.append(first if first["is_p2p"] else last)

        # NCCL numbers sends and receives apart from collectives, so equal counters can be those of two operations. But
        # a captured send can also have the number of the last collective.
        number = first["p2p_seq_id" if first["is_p2p"] else "collective_seq_id"]
        may_be_captured = last["is_p2p"] and enqueued == completed
        if number == enqueued and not may_be_captured:
            is_awaited = True

    return operations if is_awaited else []
