"""Which coordinator to ask: a list of addresses, and the hint a follower gives."""

import sys
import time

import grpc
from google.rpc import error_details_pb2, status_pb2

NOTICED_AFTER, REMIND_EVERY = 1.0, 10.0  # seconds of failures


def reason_of(error):
    """The stable reason and the metadata of a failed call, such as NOT_LEADER or NOT_OWNER."""
    for key, value in error.trailing_metadata() or ():
        if key == "grpc-status-details-bin":
            for detail in status_pb2.Status.FromString(value).details:
                info = error_details_pb2.ErrorInfo()
                if detail.Unpack(info):
                    return info.reason, dict(info.metadata)
    return "", {}


def described(error):
    return f"{error.details()} ({reason_of(error)[0] or error.code().name})"


class Coordinators:
    """The next address to ask: the leader if it is known, else one after the other."""

    def __init__(self, addresses):
        self.addresses = addresses.replace(",", " ").split()
        if not self.addresses:
            sys.exit("--coordinators: at least one host:port is needed")
        self.turn = 0
        self.leader = self.addresses[0]
        self.answered()

    def answered(self):
        """The next failure is a first one again."""
        self.failing_since, self.said_at = None, None

    def failed(self, error):
        """Goes to the leader that a follower named, or to the next address; seconds to wait."""
        is_call = isinstance(error, grpc.RpcError)
        asked = self.leader
        hint = reason_of(error)[1].get("leader_address") if is_call else None
        named = bool(hint) and hint != asked
        if not named:
            self.turn += 1
            hint = self.addresses[self.turn % len(self.addresses)]
        self.leader = hint

        now = time.monotonic()
        self.failing_since = self.failing_since or now
        if now - self.failing_since < NOTICED_AFTER:
            return 0.0 if named else 0.05
        if self.said_at is None or now - self.said_at >= REMIND_EVERY:
            self.said_at = now
            why = described(error) if is_call else error
            print(f"still trying: {asked}: {why}", file=sys.stderr, flush=True)
        return 0.0 if named else 0.3
