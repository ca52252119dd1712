"""Finds the process that the others are waiting for, from a report by each process that can still run Python."""

import collections

# The state of one process:
# - rank is its global rank, and pod_index is the index of its pod, or None.
# - joined maps each of its process groups to the number of the last collective that it has joined.
# - waiting is the [group, number, name] of the operation that it waits in, or None.
# - communicating is true if it seems to be in a call that the flight recorder does not show, such as Gloo's recv.
# - location is its line of code.
# - idle_seconds is the time since one of its collectives last started or finished.
# - error summarizes the exception that it is handling, or is None.
# - preceding is the collective before the one that it waits in, and the line that called it, or None.
Report = collections.namedtuple(
    "Report", "rank pod_index joined waiting communicating location idle_seconds error preceding", defaults=[None]
)

# rank and pod_index identify the suspect, and are None if they are unknown. stop is true if the deadline has passed.
# location is the result of stuck_at for the suspect, or None.
Diagnosis = collections.namedtuple("Diagnosis", "rank pod_index message stop location", defaults=[None])

MAX_LISTED_RANKS = 8


def stuck_at(report):
    """Describes where a suspect is stuck. It returns None if the line explains nothing, because it is only a collective."""
    if report.error:
        return f"{report.location} while handling {report.error}"
    return None if report.waiting else report.location


def describe_ranks(ranks):
    names = [str(rank) for rank in sorted(ranks)]
    if len(names) == 1:
        return f"rank {names[0]}"
    if len(names) > MAX_LISTED_RANKS:
        names[MAX_LISTED_RANKS:] = [f"{len(names) - MAX_LISTED_RANKS} more"]
    return f"ranks {', '.join(names[:-1])} and {names[-1]}"


class Snapshot:
    """The reports of one round. Each rule returns the ranks that it suspects and a description, or None."""

    def __init__(self, reports, world_size):
        self.reports = sorted(reports, key=lambda report: report.rank)
        self.silent = sorted(set(range(world_size)) - {report.rank for report in reports})
        self.waiters = [report for report in self.reports if report.waiting]
        self.busy = [report for report in self.reports if not report.waiting and not report.communicating]
        self.awaited = {tuple(report.waiting) for report in self.waiters}

    def missed_operation(self, report):
        """Returns the name of an operation that other members of a group wait in and this process has not joined, or None."""
        missed = [
            (number or 0, name)
            for group, number, name in self.awaited
            if group in report.joined and (number is None or report.joined[group] < number)
        ]
        return min(missed)[1] if missed else None

    def has_not_joined(self, candidates):
        late = [report for report in candidates if self.missed_operation(report)]
        if not late:
            return None
        ranks, operation = [report.rank for report in late], self.missed_operation(late[0])
        if len(late) == 1:
            return ranks, f"{describe_ranks(ranks)} has not joined {operation}; it is at {late[0].location}"
        return ranks, f"{describe_ranks(ranks)} have not joined {operation}; rank {ranks[0]} is at {late[0].location}"

    def busy_member(self):
        return self.has_not_joined(self.busy)

    def blocked_cleanup(self):
        """Matches a process that an exception has taken to another call than the others, such as a barrier in a finally block."""
        usual_lines = {report.location for report in self.reports if not report.error}
        failed = [report for report in self.reports if report.error and report.location not in usual_lines]
        blocked = [report for report in failed if report.waiting or report.communicating]
        if not blocked or not usual_lines or self.silent:
            return None
        return [report.rank for report in blocked], f"rank {blocked[0].rank} is blocked at {stuck_at(blocked[0])}"

    def mismatched_collective(self, earlier=()):
        calls = collections.defaultdict(lambda: collections.defaultdict(list))
        for report in [*earlier, *self.waiters]:
            group, number, name = report.waiting
            if number is not None:
                calls[group, number][name].append(report)
        for by_name in calls.values():
            if len(by_name) > 1:
                return self.disagreement(by_name.values())
        return None

    def extra_collective(self):
        """NCCL can finish a process's call with the data of the others' different one. That process then waits in its next call."""
        known = [report for report in self.waiters if report.preceding]
        return self.mismatched_collective([report._replace(waiting=report.preceding[0], location=report.preceding[1]) for report in known])

    def disagreement(self, parties):
        """Suspects the smallest party, or all processes if there is a tie."""
        few, *others = sorted(parties, key=len)
        suspects = few if len(few) < len(others[0]) else few + others[0]
        calls = [
            f"{describe_ranks(report.rank for report in party)} called {party[0].waiting[2]} at {party[0].location}"
            for party in (few, others[-1])
        ]
        return [report.rank for report in suspects], ", but ".join(calls)

    def no_response(self):
        if not self.silent:
            return None
        waiter = self.waiters[0]
        return self.silent, (
            f"{describe_ranks(self.silent)} did not respond while rank {waiter.rank} waited in {waiter.waiting[2]} at {waiter.location} "
            "(finished, stopped, holding the GIL, unreachable, or busy in another process group)"
        )

    def busy_sender(self):
        """Matches a pipeline in which the missing member waits to receive from a process outside the group."""
        receivers = [report for report in self.reports if report.communicating and not report.waiting]
        if len(self.busy) != 1 or not any(self.missed_operation(report) for report in receivers):
            return None
        sender = self.busy[0]
        return [sender.rank], f"rank {sender.rank} is the only one that is not communicating; it is at {sender.location}"

    def communicating_member(self):
        return self.has_not_joined([report for report in self.reports if not report.waiting])

    def member_with_other_count(self):
        """Matches if the count of a member is from a destroyed group with the same name, or from the group's other backend."""
        members = [report for report in self.busy if any(group in report.joined for group, _, _ in self.awaited)]
        if not members:
            return None
        waiter, member = self.waiters[0], members[0]
        return [], (
            f"rank {waiter.rank} is waiting in {waiter.waiting[2]} at {waiter.location}, and rank {member.rank} is at {member.location}"
        )

    def deadlock_between_groups(self):
        by_operation = collections.defaultdict(list)
        for report in self.waiters:
            by_operation[tuple(report.waiting)].append(report)
        if len(by_operation) < 2:
            return None
        ranks = [report.rank for report in self.waiters]
        same_group = len({group for group, _, _ in by_operation}) == 1
        suffix = " as another collective of the same process group" if same_group else " in another process group"
        return ranks, self.disagreement(by_operation.values())[1] + suffix

    def everyone_waits(self):
        waiter = self.waiters[0]
        return [], f"all members of the process group are waiting in {waiter.waiting[2]}, at {waiter.location}"


def diagnose(reports, world_size):
    """Returns the rank of the only suspect, or None, and a sentence. At least one of the reports must be waiting."""
    snapshot = Snapshot(reports, world_size)
    ranks, message = (
        snapshot.busy_member()
        or snapshot.blocked_cleanup()
        or snapshot.mismatched_collective()
        or snapshot.no_response()
        or snapshot.busy_sender()
        or snapshot.communicating_member()
        or snapshot.extra_collective()
        or snapshot.deadlock_between_groups()
        or snapshot.member_with_other_count()
        or snapshot.everyone_waits()
    )
    if len(ranks) == 1:
        return ranks[0], message
    return None, f"no single process can be identified: {message}"
