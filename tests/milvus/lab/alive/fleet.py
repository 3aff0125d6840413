"""A Milvus with its own coordinators, whose processes are started and ended one by one."""

import json
from pathlib import Path
from typing import NamedTuple

import grpc

from harness.etcd_client import Client, after, rpc
from harness.groups import Group
from harness.waiting import wait_for
from lab.internal import SESSIONS
from lab.milvus import Separate, Standalone, query_node_port

TTL = 30  # seconds, the default of 2.3.5
# The first process of a kind has these ports, and the second has each plus 100.
PORTS = {
    "coordinators": {"ROOTCOORD_PORT": 13100, "DATACOORD_PORT": 13333, "QUERYCOORD_PORT": 19531},
    "proxy": {"PROXY_INTERNALPORT": 19529, "PROXY_PORT": 19530},
    "datanode": {"DATANODE_PORT": 21124},
    "querynode": {"QUERYNODE_PORT": 21123},
    "indexnode": {"INDEXNODE_PORT": 21121},
}
ONE_OF_EACH = [f"{it}-1" for it in PORTS]
PORTS["standalone"] = {name: port for it in PORTS.values() for name, port in it.items()}
COORDINATORS = ("rootcoord", "datacoord", "indexcoord", "querycoord")
STANDBY = {f"{role.upper()}_ENABLEACTIVESTANDBY": "true" for role in COORDINATORS}
# The others have one. Not counted is `indexcoord`, whose key an active one takes from a standby.
ROLES = {"coordinators": 3, "standalone": 7}


class Session(NamedTuple):
    key: str
    role: str
    server: int
    host: str
    address: str
    lease: int

    @property
    def port(self) -> int:
        return int(self.address.rpartition(":")[2])


def sessions(client: Client, prefix: str = SESSIONS) -> list[Session]:
    asked = rpc.RangeRequest(key=prefix.encode(), range_end=after(prefix.encode()))
    found = list[Session]()
    for it in client.keys.Range(asked, timeout=30, wait_for_ready=True).kvs:
        if it.lease:
            key, value = it.key.decode().removeprefix(prefix), json.loads(it.value)
            role, server, host = value["ServerName"], value["ServerID"], value.get("HostName", "")
            found.append(Session(key, role, server, host, value["Address"], it.lease))
    return found


def query_node(client: Client, number: int) -> list[Session]:
    return [it for it in sessions(client) if it.port == query_node_port(number)]


def kind(name: str) -> str:
    return name.partition("-")[0]


def ports(name: str) -> dict[str, int]:
    offset = 100 * (int(name.split("-")[1]) - 1)
    return {setting: port + offset for setting, port in PORTS[kind(name)].items()}


def health_port(name: str) -> int:
    return min(ports(name).values()) + 10_000


class Fleet:
    """A name is a kind and a number, such as `proxy-2`. Clients use `proxy-1`."""

    def __init__(self, group: Group, data: Path, names: list[str]) -> None:
        self.group, self.names, self.client = group, names, Client.connected(group.endpoints)
        shape = Standalone if names == ["standalone-1"] else Separate
        self.milvus = shape(group.processes, data / "milvus", group)
        self.milvus.settings |= STANDBY if "coordinators-2" in names else {}
        self.endpoints = dict[str, str]()  # of processes that do not reach the group directly
        self.earlier = dict[str, int]()  # the highest server id before each was launched
        self.exits = list[str]()

    def launch(self, name: str, *wrapper: str) -> None:
        self.earlier[name] = max((it.server for it in sessions(self.client)), default=0)
        mixture = " -".join(["mixture", *COORDINATORS])
        role = mixture if kind(name) == "coordinators" else kind(name)
        settings = {setting: str(port) for setting, port in ports(name).items()}
        settings["ETCD_ENDPOINTS"] = self.endpoints.get(name, self.group.endpoints)
        self.milvus.start_role(name, role, health_port(name), *wrapper, **settings)

    def start(self) -> None:
        """The standby comes last, so that one process has all active coordinators."""
        for is_standby in (False, True):
            names = [it for it in self.names if (it == "coordinators-2") == is_standby]
            for name in names:
                self.launch(name)
            for name in names:
                self.registered(name)
                self.milvus.healthy(name, health_port(name))

    def sessions(self, name: str) -> list[Session]:
        """Those of its latest launch."""
        own = ports(name).values()
        found = sessions(self.client)
        return [it for it in found if it.port in own and it.server > self.earlier[name]]

    def is_registered(self, name: str) -> bool:
        roles = {it.role for it in self.sessions(name)} - {"indexcoord"}
        return len(roles) >= ROLES.get(kind(name), 1)

    def registered(self, name: str) -> list[Session]:
        def look() -> bool:
            self.milvus.running[name].check()
            return self.is_registered(name)

        wait_for(f"the sessions of {name}", 4 * TTL, look)
        return self.sessions(name)

    def leases(self) -> set[int]:
        asked = rpc.LeaseLeasesRequest()
        found = self.client.leases.LeaseLeases(asked, timeout=30, wait_for_ready=True)
        return {it.ID for it in found.leases}

    def left(self, lease: int) -> int:
        """Whole seconds; negative once it is gone."""
        ask, asked = self.client.leases.LeaseTimeToLive, rpc.LeaseTimeToLiveRequest(ID=lease)
        return int(ask(asked, timeout=30, wait_for_ready=True).TTL)

    def revoke(self, lease: int) -> None:
        try:
            self.client.leases.LeaseRevoke(rpc.LeaseRevokeRequest(ID=lease), timeout=10)
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.NOT_FOUND:
                raise

    def revive(self) -> None:
        """Restarts what has exited by itself, as a supervisor would."""
        for name, process in list(self.milvus.running.items()):
            if not process.running():
                self.exits.append(name)
                self.launch(name)

    def active_coordinators(self) -> str:
        return next(n for n in self.names if any(it.key == "rootcoord" for it in self.sessions(n)))

    def channel_owner(self) -> str:
        keys = self.client.prefix(b"by-dev/meta/channelwatch/")
        owners = {int(key.split(b"/")[3]) for key in keys}
        return next(n for n in self.names if any(it.server in owners for it in self.sessions(n)))
