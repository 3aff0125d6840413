"""A member that has its old state, and can catch up only by a snapshot."""

import signal
from collections.abc import Callable, Iterator

from harness.checks import require
from harness.groups import Quorate

INSTALLED = "quorate_raft_snapshots_installed_total"
WRITTEN = "quorate_raft_log_written_bytes_total"
# So much of the log may wait in the sockets of a frozen member, which gets it when it wakes.
UNDER_WAY_BYTES = 16 << 20


def catch_up(
    group: Quorate, leader: int, away: int, mark: Callable[[str], None], is_frozen: bool = True
) -> Iterator[None]:
    """Yields while it waits. Somebody must write meanwhile, so that the leader purges its log.
    A frozen member keeps its state and its connections; another loads that state at its start."""
    installed = group.metric(away, INSTALLED) if is_frozen else 0
    address = group.environment(leader)["QUORATE_CLIENT_LISTEN"]
    if is_frozen:
        group.members[away].signal(signal.SIGSTOP)
    else:
        group.kill(away)
    mark(f"member {away} is {'frozen' if is_frozen else 'stopped'}")
    sent = group.metric(leader, WRITTEN) + (UNDER_WAY_BYTES if is_frozen else 0)
    while group.metric(leader, WRITTEN) <= sent:
        yield
    lacked = group.metric(leader, "quorate_raft_last_log_index")
    while group.metric(leader, "quorate_raft_purged_index") <= lacked:
        yield
        if group.metric(leader, "quorate_raft_snapshot_index") <= lacked:
            group.ask("snapshot", "take", "--timeout", "5m", "--coordinators", address)
    if is_frozen:
        group.members[away].signal(signal.SIGCONT)
    else:
        group.start_member(away)
    mark(f"member {away} is back")
    while not group.writable(group.endpoint(away)):
        yield
    require(group.metric(away, INSTALLED) > installed, f"member {away} needed no snapshot")
    mark(f"member {away} has caught up by a snapshot")
