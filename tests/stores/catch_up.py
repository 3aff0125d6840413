"""A member that has its old state, and can catch up only by a snapshot."""

import signal
from collections.abc import Callable, Iterator

from harness.groups import Quorate

INSTALLED = "quorate_raft_snapshots_installed_total"


def catch_up(
    group: Quorate, leader: int, away: int, mark: Callable[[str], None], is_frozen: bool = True
) -> Iterator[None]:
    """Yields while it waits. Somebody must write meanwhile, so that the leader purges its log.
    A frozen member keeps its state and its connections; another loads that state at its start."""
    installed = group.metric(away, INSTALLED) if is_frozen else 0
    address = group.environment(leader)["QUORATE_CLIENT_LISTEN"]
    # What waited in the socket of a frozen member may reach beyond the purge.
    while True:
        if is_frozen:
            group.members[away].signal(signal.SIGSTOP)
        else:
            group.kill(away)
        mark(f"member {away} is {'frozen' if is_frozen else 'stopped'}")
        yield
        written = group.metric(leader, "quorate_raft_last_log_index")
        while group.metric(leader, "quorate_raft_purged_index") <= written:
            yield
            if group.metric(leader, "quorate_raft_snapshot_index") <= written:
                group.ask("snapshot", "take", "--timeout", "5m", "--coordinators", address)
        if is_frozen:
            group.members[away].signal(signal.SIGCONT)
        else:
            group.start_member(away)
        mark(f"member {away} is back")
        while not group.writable(group.endpoint(away)):
            yield
        if group.metric(away, INSTALLED) > installed:
            mark(f"member {away} has caught up by a snapshot")
            return
