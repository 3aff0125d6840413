"""Imports gRPC without its support for forks, unless the user has chosen. It must come first.

That support does not cover asyncio, and often crashes a child before it can say what is wrong.
"""

import importlib
import os

SUPPORT = "GRPC_ENABLE_FORK_SUPPORT"

if SUPPORT not in os.environ:
    os.environ[SUPPORT] = "0"
    try:
        importlib.import_module("grpc")
    finally:
        del os.environ[SUPPORT]  # it has been read, and is not for the programs that this starts
