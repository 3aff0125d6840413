"""`[::]` is every address of the machine, however its kernel is set, and a caller of IPv4 is known
there by its address of IPv4."""

import json
import socket
import sys
from pathlib import Path

import pytest

from harness import network
from harness.groups import Quorate
from harness.http_client import get
from harness.omission import LeftOut
from harness.paths import ETCDCTL
from harness.processes import Command, Processes, tool

# Runs a command for which socket(AF_INET6, ...) fails, as on a kernel that was booted without it.
WITHOUT_IPV6 = """
import ctypes, errno, os, socket, struct, sys
LOAD, IF_EQUAL, RETURN, SOCKET, FAIL, ALLOW = 0x20, 0x15, 0x06, 41, 0x50000, 0x7FFF0000
steps = [
    (LOAD, 0, 0, 0), (IF_EQUAL, 0, 3, SOCKET), (LOAD, 0, 0, 16), (IF_EQUAL, 0, 1, socket.AF_INET6),
    (RETURN, 0, 0, FAIL | errno.EAFNOSUPPORT), (RETURN, 0, 0, ALLOW),
]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *it) for it in steps))
prctl, NO_NEW_PRIVILEGES, SECCOMP, FILTER = ctypes.CDLL(None).prctl, 38, 22, 2
assert prctl(NO_NEW_PRIVILEGES, 1, 0, 0, 0) == 0
assert prctl(SECCOMP, FILTER, struct.pack("HP", len(steps), ctypes.addressof(code)), 0, 0) == 0
os.execv(sys.argv[1], sys.argv[1:])
"""
SETTINGS = Path("/proc/sys/net/ipv6")
PORTS = {"client": 7420, "peer": 7421, "etcd": 2379}


class Everywhere(Quorate):
    numbers = (1,)

    def command(self, member: int) -> Command:
        flags = ["--insecure", "--http-listen=[::]:7422", "--milvus-listen=[::]:7423"]
        flags += ["--milvus-advertise=127.0.0.1:7423", "--milvus-allow=127.0.0.1"]
        for name, port in PORTS.items():
            flags += [f"--{name}-listen=[::]:{port}", f"--advertise-{name}=127.0.0.1:{port}"]
        return [*super().command(member), *flags]


def milvus_says(host: str, body: str) -> str:
    """What the port for Milvus answers to a call."""
    command = ["curl", "--silent", "--show-error", "--http2-prior-knowledge", "--noproxy", "*"]
    command += ["--dump-header", "-", "--output", "/dev/null", "--request", "POST"]
    command += ["--header", "content-type: application/grpc"]
    command += ["--data-binary", "@-"] if body else []
    url = f"http://{host}:7423/milvus.proto.query.QueryCoord/GetComponentStates"
    return tool(*command, url, given=body)


@pytest.mark.parametrize("system", ["usual", "bindv6only", "disable_ipv6", "without IPv6"])
def test_every_address_is_served(
    private_network: None, processes: Processes, work: Path, system: str
) -> None:
    with network.further():
        if not SETTINGS.exists():
            raise LeftOut("this kernel has no IPv6")
        group = Everywhere(processes, work / "group")
        if system == "without IPv6":
            group.around = lambda _, command: [sys.executable, "-c", WITHOUT_IPV6, *command]
        elif system != "usual":
            folder = SETTINGS if system == "bindv6only" else SETTINGS / "conf/all"
            (folder / system).write_text("1")
        group.start()
        has_ipv6 = system in ("usual", "bindv6only")
        for host in ["127.0.0.1", "[::1]"] if has_ipv6 else ["127.0.0.1"]:
            tool(ETCDCTL, f"--endpoints={host}:2379", "put", "from", host)
            assert json.loads(group.order("status", "-o", "json", f"--coordinators={host}:7420"))
            get(f"http://{host}:7422/readyz")
            socket.create_connection((host.strip("[]"), 7421)).close()
        assert "grpc-status: 0" in milvus_says("127.0.0.1", "\0" * 5)
        # A refusal does not wait for the body, and curl 7.88 drops an answer that overtakes it.
        assert not has_ipv6 or "milvus.allow" in milvus_says("[::1]", "")
