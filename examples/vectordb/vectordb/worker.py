"""A writer or query node. SIGTERM drains it; SIGUSR1 stops a query node for a restart."""

import argparse
import asyncio
import logging
import signal
import sys
from collections.abc import Callable
from pathlib import Path

import quorate

from .collector import Collector
from .engine import Engine
from .store import Store
from .writer import Consumer


async def serve(options: argparse.Namespace, engine: Callable[[Store], Engine]) -> None:
    store, on_signal = Store(options.store), asyncio.get_running_loop().add_signal_handler
    async with quorate.Client() as client:
        if options.role == "writer":
            writer = quorate.Writer(client, options.name, lambda it: Consumer(store, it).run())
            on_signal(signal.SIGTERM, writer.stop)
            collecting = asyncio.create_task(Collector(store, client).run())
            try:
                await writer.run()
            finally:
                collecting.cancel()
        else:
            node = quorate.QueryNode(
                client,
                options.name,
                engine(store),
                labels={"zone": options.zone},
                tls=quorate.Credentials.from_env("VECTORDB"),
                keep_segments=True,
                report_loads=options.report_loads,
            )
            on_signal(signal.SIGTERM, node.stop)
            on_signal(signal.SIGUSR1, lambda: node.stop(restart_within=60))
            await node.run()


def main(engine: Callable[[Store], Engine] = Engine) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("role", choices=["writer", "query"])
    parser.add_argument("name")
    parser.add_argument("store", type=Path)
    parser.add_argument("--zone", default="a")
    parser.add_argument("--report-loads", action="store_true")
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    try:
        asyncio.run(serve(parser.parse_args(), engine))
    except (quorate.QuorateError, OSError, ValueError) as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
