"""Groups whose members each have a network namespace and a disk, both of which can fail."""

import random
from pathlib import Path

from harness.checks import require
from harness.disks import Disk
from harness.etcd_client import Client, rpc
from harness.groups import Etcd, Group, Quorate
from harness.http_client import metric
from harness.links import Network, address
from harness.processes import Command
from harness.tls import Secured
from harness.waiting import wait_for

KEPT_LOG_MIB = 64


class Hosted(Group):
    def __init__(self, network: Network, data: Path, size: int) -> None:
        self.network, self.numbers = network, tuple(range(1, size + 1))
        self.disks = dict[int, Disk]()
        super().__init__(network.processes, data, False)

    def host(self, member: int) -> str:
        return address(member)

    def on_host(self, member: int, command: Command) -> Command:
        # The disk comes first: it reports to a socket in the test's namespace.
        self.disks[member] = Disk()
        return [*self.disks[member].prefix, *self.network.inside(member), *command]


class HostedEtcd(Hosted, Etcd):
    flags: tuple[str, ...] = ()

    def command(self, member: int) -> Command:
        return self.on_host(member, [*Etcd.command(self, member), *self.flags])

    def snapshots_installed(self, member: int) -> float:
        return metric(f"http://{self.endpoint(member)}", "etcd_network_snapshot_receive_success")


class HostedQuorate(Hosted, Quorate):
    def __init__(self, network: Network, data: Path, size: int) -> None:
        super().__init__(network, data, size)
        self.old = dict[int, Path]()  # the members that run a released binary
        self.settings = {} if self.identity else {"QUORATE_INSECURE": "true"}

    def command(self, member: int) -> Command:
        binary, *arguments = Quorate.command(self, member)
        return self.on_host(member, [self.old.get(member, binary), *arguments])

    def environment(self, member: int) -> dict[str, str]:
        return super().environment(member) | self.settings

    def at(self, member: int) -> str:
        """The flag that sends a command to this member."""
        return f"--coordinators={self.environment(member)['QUORATE_CLIENT_LISTEN']}"

    def snapshots_installed(self, member: int) -> float:
        return self.metric(member, "quorate_raft_snapshots_installed_total")

    def outgrow_log(self, leader: int) -> None:
        """Makes the running members purge what is in their logs now. No setting shortens the log,
        so it is filled with transactions that fail, which leave the store as it is."""
        last = self.metric(leader, "quorate_raft_last_log_index")
        require(last, "the leader reports no log")
        never = {"key": b"filler", "target": "VERSION", "version": 1}
        step = {"request_put": {"key": b"filler", "value": random.randbytes(1 << 20)}}
        client = Client(self.endpoint(leader), self.identity)
        with client.channel:
            for _ in range(KEPT_LOG_MIB + 8):
                client.keys.Txn(rpc.TxnRequest(compare=[never], success=[step]), timeout=30)
        for member in self.members:
            self.order("snapshot", "take", self.at(member))

        def is_purged() -> bool:
            return all(self.metric(it, "quorate_raft_purged_index") >= last for it in self.members)

        wait_for("the logs to be purged", 90, is_purged)


class HostedSecured(HostedQuorate, Secured):
    hosts = ",".join(["localhost", *map(address, range(1, 10))])

    def environment(self, member: int) -> dict[str, str]:
        return super().environment(member) | {"QUORATE_AUTH__PUBLIC_PATHS": "/livez,/metrics"}
