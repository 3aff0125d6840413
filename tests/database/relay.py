"""The router's links to the members, which can be slow or cut."""

import asyncio
import contextlib


class Relay:
    def __init__(self) -> None:
        self.is_cut, self.delay_seconds = False, 0.0
        self.servers: list[asyncio.Server] = []
        self.writers: set[asyncio.StreamWriter] = set()

    async def open(self, member: str) -> str:
        host, port = member.split(":")

        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with contextlib.suppress(OSError, asyncio.CancelledError), contextlib.closing(writer):
                answers, requests = await asyncio.open_connection(host, port)
                await asyncio.gather(self.copy(reader, requests), self.copy(answers, writer))

        self.servers.append(await asyncio.start_server(serve, host, 0))
        return f"{host}:{self.servers[-1].sockets[0].getsockname()[1]}"

    async def copy(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """A connection that has lost something stays silent for good."""
        self.writers.add(writer)
        is_dead = False
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while data := await reader.read(1 << 16):
                if not (is_dead := is_dead or self.is_cut):
                    await asyncio.sleep(self.delay_seconds)
                    writer.write(data)
        self.writers.discard(writer)

    def reset(self) -> None:
        for writer in self.writers:
            writer.close()

    async def close(self) -> None:
        for server in self.servers:
            server.close()
        self.reset()
