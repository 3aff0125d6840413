"""The package's errors, and their form on the wire."""

from collections.abc import Mapping

import grpc
from google.rpc import error_details_pb2, status_pb2

DETAILS = "grpc-status-details-bin"
# What gRPC itself says of a connection that breaks or hangs.
BROKEN = ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED", "INTERNAL", "UNKNOWN")


class QuorateError(Exception):
    """A refusal. Program against `reason` and `metadata`; the message is for people."""

    def __init__(
        self, message: str, reason: str = "", metadata: Mapping[str, str] | None = None
    ) -> None:
        super().__init__(message)
        self.reason = reason
        self.metadata = dict(metadata or {})


class Unavailable(QuorateError):
    """No answer now; there may be one later. A write may have been applied all the same."""


class ChannelLost(QuorateError):
    """This writer may not write for the channel any more. Let it end the consumer."""


class InvalidQuery(QuorateError):
    """Raise it in a search to blame the query instead of the node. The router raises it again."""

    def __init__(self, message: str) -> None:
        super().__init__(message, "INVALID_QUERY")


def from_wire(address: str, error: grpc.aio.AioRpcError) -> QuorateError:
    info = error_details_pb2.ErrorInfo()
    details = (error.trailing_metadata() or grpc.aio.Metadata()).get(DETAILS)
    if isinstance(details, bytes):
        for detail in status_pb2.Status.FromString(details).details:
            detail.Unpack(info)
    code, message = error.code().name, f"{address}: {error.details()}"
    if info.reason == "INVALID_QUERY":
        return InvalidQuery(error.details() or "")
    if not info.reason and code in BROKEN:
        return Unavailable(message, "UNREACHABLE")
    if code == "UNIMPLEMENTED":
        return QuorateError(f"{address} does not know this call: upgrade it", code)
    kind = Unavailable if code == "UNAVAILABLE" or info.reason == "OVERLOADED" else QuorateError
    return kind(message, info.reason or code, info.metadata)


def to_wire(error: QuorateError) -> tuple[grpc.StatusCode, str, tuple[tuple[str, bytes]]]:
    is_passing = isinstance(error, Unavailable)
    code = grpc.StatusCode.UNAVAILABLE if is_passing else grpc.StatusCode.FAILED_PRECONDITION
    status = status_pb2.Status(code=code.value[0])
    info = error_details_pb2.ErrorInfo(reason=error.reason, domain="quorate")
    info.metadata.update(error.metadata)
    status.details.add().Pack(info)
    return code, shortened(str(error), 1024), ((DETAILS, status.SerializeToString()),)


def shortened(text: str, bytes_max: int = 256) -> str:
    """One printable line, as coordinators take it for a reason."""
    line = "".join(letter if letter.isprintable() else " " for letter in text[:bytes_max])
    return line.encode()[:bytes_max].decode(errors="ignore")


def view_behind(channel: str) -> Unavailable:
    message = f"the leader of {channel} does not know yet that rows have moved"
    return Unavailable(message, "VIEW_BEHIND")
