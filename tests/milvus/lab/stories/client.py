"""pymilvus' connections, one for each database, and how a refusal is noted."""

import logging
from collections.abc import Callable
from typing import Any

import grpc
from pymilvus import MilvusException, connections
from pymilvus.settings import Config

from lab.milvus import PORT
from lab.stories.steps import Json

TIMEOUT = 60  # seconds for a call, with its wait for a load, a flush or an index
Handler = Any  # what `Collection` and `utility` call; it does not describe before each call


class Client:
    def __init__(self) -> None:
        logging.getLogger("pymilvus").setLevel(logging.CRITICAL)  # errors are ours to tell
        # Whoever asks often also sees a load that is reported a moment too early.
        Config.WaitTimeDurationWhenLoad = 0.02

    def __getitem__(self, database: str) -> Handler:
        if not connections.has_connection(database):
            connections.connect(database, host="127.0.0.1", port=PORT, db_name=database, timeout=30)
        return connections._fetch_handler(database)


def outcome(call: Callable[[], object]) -> Json:
    """What was answered, or the code and text of the refusal."""
    try:
        return {"answer": call()}
    except MilvusException as error:
        return {
            "code": error.code if isinstance(error.code, int) else "gRPC",
            "text": error.message,
        }
    except grpc.RpcError as error:
        return {"code": error.code().name, "text": error.details()}
