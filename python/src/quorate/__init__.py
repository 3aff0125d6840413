"""Build a database on the Quorate coordinator. The protocol's messages are in `quorate.v1`."""

from . import _check_system  # noqa: F401
from ._client import Client
from ._engine import Engine, Growing, Memory, Segment, ShardLeader, View
from ._errors import ChannelLost, InvalidQuery, QuorateError, Unavailable
from ._garbage import Garbage
from ._operator import NewSegment, Operator
from ._query_node import QueryNode
from ._router import Answer, Router
from ._transport import Credentials
from ._writer import OwnedChannel, Writer

__all__ = [
    "Answer",
    "ChannelLost",
    "Client",
    "Credentials",
    "Engine",
    "Garbage",
    "Growing",
    "InvalidQuery",
    "Memory",
    "NewSegment",
    "Operator",
    "OwnedChannel",
    "QueryNode",
    "QuorateError",
    "Router",
    "Segment",
    "ShardLeader",
    "Unavailable",
    "View",
    "Writer",
]
