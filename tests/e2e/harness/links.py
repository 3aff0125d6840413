"""A network namespace for each member. The test's own namespace routes between them.

Faults apply to packets from one member to another, so the test's clients always reach everybody.
"""

import fcntl
import itertools
import os
import select
import shutil
import struct
import threading
import time
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.checks import Failed
from harness.network import Namespace
from harness.omission import LeftOut
from harness.processes import Command, Processes, tool

Link = tuple[int, int]  # from a member to another
SET_INTERFACE, TUN_WITHOUT_HEADER = 0x400454CA, 0x1001
LISTENERS = "ipproto tcp dport 1-30000"  # outgoing connections get higher ports


def address(member: int) -> str:
    return f"10.0.{member}.2"


def between(these: Iterable[int], those: Iterable[int]) -> set[Link]:
    """In both directions."""
    pairs = {(a, b) for a, b in itertools.product(these, those) if a != b}
    return pairs | {(b, a) for a, b in pairs}


def program(name: str) -> str:
    found = shutil.which(name, path=f"{os.environ['PATH']}:/usr/sbin")
    if found is None:
        raise LeftOut(f"no `{name}` (packages iproute2 and util-linux)")
    return found


def batch(name: str, *lines: str, prefix: Iterable[str | Path] = ()) -> None:
    try:
        tool(*prefix, program(name), "-batch", "-", given="\n".join(lines))
    except Failed as error:
        raise Failed(f"`{name}` refused {lines}: {error}") from error


def delay_packets(device: int, delay_s: float, mtu: int, over: threading.Event) -> None:
    """Hands each packet back to the kernel later. Many kernels lack netem, and a relay of TCP
    would acknowledge at once, and so hide the delay from the sender."""
    held = deque[tuple[float, bytes]]()
    while held or not over.is_set():
        wait_s = max(0, held[0][0] - time.monotonic()) if held else 0.05
        if select.select([device], [], [], wait_s)[0]:
            held.append((time.monotonic() + delay_s, os.read(device, 1 << 16)))
        while held and held[0][0] <= time.monotonic():
            if len(packet := held.popleft()[1]) <= mtu:
                os.write(device, packet)


class Network:
    """A network namespace has at most one."""

    def __init__(self, processes: Processes) -> None:
        if not os.access("/dev/net/tun", os.R_OK | os.W_OK):
            raise LeftOut("no access to /dev/net/tun, through which links are delayed")
        self.processes = processes
        self.entrances = dict[int, Command]()
        self.serial = itertools.count(1000)
        settings = Path("/proc/sys/net/ipv4")
        (settings / "ip_forward").write_text("1")
        for devices in ("all", "default"):
            # A relayed packet arrives on a device that does not lead to its sender.
            (settings / f"conf/{devices}/rp_filter").write_text("0")

    def inside(self, member: int) -> Command:
        """What runs a command in the namespace of this member."""
        if member not in self.entrances:
            self.entrances[member] = self.attach(member)
        return self.entrances[member]

    def attach(self, member: int) -> Command:
        namespace = Namespace(self.processes)
        nsenter, *flags = namespace.enter
        entrance: Command = [program(nsenter), *flags]
        batch(
            "ip",
            f"link add name member{member} type veth peer name eth0 netns {namespace.pid}",
            f"address add 10.0.{member}.1/24 dev member{member}",
            f"link set member{member} up",
        )
        batch(
            "ip",
            f"address add {address(member)}/24 dev eth0",
            "link set lo up",
            "link set eth0 up",
            f"route add default via 10.0.{member}.1",
            prefix=entrance,
        )
        return entrance

    @contextmanager
    def routed(self, links: Iterable[Link], action: str) -> Iterator[None]:
        rules = [f"iif member{a} to {address(b)} {action}" for a, b in links]
        batch("ip", *(f"rule add {rule}" for rule in rules))
        try:
            yield
        finally:
            batch("ip", *(f"rule del {rule}" for rule in rules))

    @contextmanager
    def cut(self, links: Iterable[Link], only_calls: bool = False) -> Iterator[None]:
        """Drops packets silently. With `only_calls`, connections that the other side opens work."""
        which = LISTENERS if only_calls else ""
        with self.routed(links, f"{which} priority {next(self.serial)} blackhole"):
            yield

    @contextmanager
    def shaped(
        self, links: Iterable[Link], delay_s: float = 0, kbit: int = 0, mtu: int = 1 << 16
    ) -> Iterator[None]:
        """The links share the rate, and drop packets above the MTU without telling the sender.
        A cut takes precedence, and so does an earlier shape."""
        table, over = next(self.serial), threading.Event()
        name = f"relay{table}"
        with Path("/dev/net/tun").open("r+b", buffering=0) as device:
            request = struct.pack("16sH22x", name.encode(), TUN_WITHOUT_HEADER)
            fcntl.ioctl(device, SET_INTERFACE, request)
            batch("ip", f"link set {name} up", f"route add default dev {name} table {table}")
            if kbit:
                batch("tc", f"qdisc add dev {name} root tbf rate {kbit}kbit burst 16k latency 0.1s")
            thread = threading.Thread(
                target=delay_packets, args=(device.fileno(), delay_s, mtu, over)
            )
            thread.start()
            try:
                with self.routed(links, f"priority {table + 10_000} table {table}"):
                    yield
            finally:
                over.set()
                thread.join()
