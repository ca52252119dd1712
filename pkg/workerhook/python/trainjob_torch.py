"""Everything that the hook reads from PyTorch. Most of these APIs are private, so any function here may raise."""

import collections
import contextlib
import datetime
import pickle
import sys

STORE_TIMEOUT_SECONDS = 5

# An operation that has not finished. group is the name of its process group, which is the same in all ranks. number counts
# the collectives of that group from 1, and is None for a send or receive.
Operation = collections.namedtuple("Operation", "group number name")


def distributed():
    return sys.modules.get("torch.distributed")


def is_initialized():
    """Reports whether the script has a default process group. It is safe to call while the script imports PyTorch."""
    if "torch.distributed" not in sys.modules or getattr(sys.modules["torch"].__spec__, "_initializing", False):
        return False
    return not getattr(distributed().__spec__, "_initializing", False) and distributed().is_initialized() is True


def groups():
    """Returns the process groups that this rank is a member of, by name."""
    return {name: group for group, name in list(distributed().distributed_c10d._world.pg_names.items())}


def shortest_timeout():
    """Returns the shortest collective timeout in seconds, or infinity if it is unknown."""
    shortest = float("inf")
    with contextlib.suppress(Exception):
        for group in groups().values():
            for device in group._device_types:
                shortest = min(shortest, group._get_backend(device).options._timeout.total_seconds())
    return shortest


def read_flight_recorders(with_entries):
    """Returns the content of NCCL's flight recorder and of Gloo's, for those that this version of PyTorch has."""
    torch = sys.modules["torch"]
    names = ["_dump_fr_trace", "_dump_nccl_trace"]
    if torch.version.hip:
        names.remove("_dump_nccl_trace")  # With ROCm, each call also dumps and logs the state of every communicator.
    dumps = {}
    for name in names:
        dump = getattr(torch._C._distributed_c10d, name, None)
        if dump:
            dumps[name] = pickle.loads(dump(includeCollectives=with_entries, includeStackTraces=False, onlyActive=False))
    if not dumps:
        raise LookupError(f"PyTorch {torch.__version__} has no flight recorder for this backend")
    return dumps


def read_counters():
    """Returns the numbers of the last enqueued and the last completed operation of each group. It takes microseconds."""
    return {
        (name, pg_id): counters_of(status)
        for name, dump in read_flight_recorders(with_entries=False).items()
        for pg_id, status in dump["pg_status"].items()
    }


def counters_of(status):
    return int(status["last_enqueued_collective"]), int(status["last_completed_collective"])


def read_operations():
    """Returns the number of the last collective that this rank has joined in each group, and the Operation that it waits in.

    The counters alone cannot show that a rank is waiting, because Gloo's threads can complete collectives out of order. The
    entries alone cannot either, because NCCL never retires some of them. This takes up to 100 ms and queries the CUDA events
    of unfinished operations, so call it only after the counters have stopped changing.
    """
    joined = dict.fromkeys(groups(), 0)
    unfinished = []
    for dump in read_flight_recorders(with_entries=True).values():
        entries = dump.get("entries", [])
        # A group that replaces a destroyed one can have the same name.
        current_ids = {entry["process_group"][0]: entry["pg_id"] for entry in entries}
        for entry in entries:
            group = entry["process_group"][0]
            if group not in joined or entry["pg_id"] != current_ids[group]:
                continue
            joined[group] = max(joined[group], entry["collective_seq_id"])
            enqueued, completed = counters_of(dump["pg_status"][str(entry["pg_id"])])
            if enqueued != completed and entry["retired"] is False and entry["state"] != "completed":
                unfinished.append(entry)
    if not unfinished:
        return joined, None

    entry = min(unfinished, key=lambda entry: (entry["is_p2p"], entry["time_created_ns"]))
    number = None if entry["is_p2p"] else entry["collective_seq_id"]
    return joined, Operation(entry["process_group"][0], number, entry["profiling_name"].rpartition(":")[2])


def connect_to_store(env):
    """Returns a new client for the store that torchrun hosts. The script's own client may be blocked in another thread."""
    host, port = env["MASTER_ADDR"], env["MASTER_PORT"]
    if env.get("TORCHELASTIC_USE_AGENT_STORE") != "True" and env.get("PET_RDZV_BACKEND") == "c10d":
        # The store at MASTER_ADDR is in the process with rank 0, which may be the one that hangs.
        host, _, port = env["PET_RDZV_ENDPOINT"].rpartition(":")
    timeout = datetime.timedelta(seconds=STORE_TIMEOUT_SECONDS)
    store = distributed().TCPStore(host, int(port), is_master=False, timeout=timeout)
    return distributed().PrefixStore("trainjob-hook", store)
