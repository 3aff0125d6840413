"""A firewall in the test's network namespace."""

import re
import shutil
import socket
from collections.abc import Iterator
from contextlib import contextmanager

from harness.checks import Failed, require
from harness.omission import LeftOut
from harness.paths import TOOLS
from harness.processes import tool

HOME = TOOLS / "nftables/usr"
UNUSED = "tcp flags & (fin | rst) != 0 ct original packets < 6"  # closed after the handshake


def nft(command: str) -> str:
    return tool("env", f"LD_LIBRARY_PATH={HOME}/lib/x86_64-linux-gnu", HOME / "sbin/nft", command)


def refuses(port: int) -> bool:
    try:
        socket.create_connection(("127.0.0.1", port), 5).close()
    except ConnectionRefusedError:
        return True
    return False


class Firewall:
    def __init__(self, watched: list[int]) -> None:
        if shutil.which("ss") is None:
            raise LeftOut("no `ss` (package iproute2)")
        try:
            nft("add table ip lab")
        except Failed as error:
            raise LeftOut(f"no firewall can be set up here: {error}") from error
        nft("add chain ip lab input { type filter hook input priority 0 ; }")
        nft("add set ip lab refused { type inet_service ; }")
        nft("add rule ip lab input tcp dport @refused tcp flags == syn reject with tcp reset")
        nft("add set ip lab dropped { type inet_service ; }")
        for end in ("sport", "dport"):
            nft(f"add rule ip lab input tcp {end} @dropped drop")
        for port in watched:
            nft(f"add rule ip lab input tcp dport {port} {UNUSED} counter")

    def visits(self) -> list[int]:
        """For each watched port, a number that grows when a client connects and sends nothing."""
        return [int(it) for it in re.findall(r"packets (\d+)", nft("list chain ip lab input"))]

    @contextmanager
    def refusing(self, ports: list[int]) -> Iterator[None]:
        """New connections are refused, as if nobody listened. Open ones go on."""
        elements = f"element ip lab refused {{ {', '.join(map(str, ports))} }}"
        nft(f"add {elements}")
        require(all(map(refuses, ports)), f"the firewall lets connections through to {ports}")
        yield
        nft(f"delete {elements}")

    @contextmanager
    def dropping(self, ports: list[int]) -> Iterator[None]:
        elements = f"element ip lab dropped {{ {', '.join(map(str, ports))} }}"
        nft(f"add {elements}")
        yield
        nft(f"delete {elements}")

    def cut(self, *ports: int) -> None:
        """Aborts the server's end of every connection to these ports."""
        which = " or ".join(f"sport = :{port}" for port in ports)
        killed = tool("ss", "--kill", "-Htn", "state", "established", f"( {which} )")
        require(killed, f"no connection to {ports} was cut: the kernel needs INET_DIAG_DESTROY")
