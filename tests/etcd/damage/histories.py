"""The directories that are damaged in copies, each with the record of what etcd acknowledged."""

import random
import shutil
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from signal import SIGKILL, SIGTERM

from damage import contents
from damage.contents import PASSWORD, Contents
from harness.checks import Failed, require
from harness.etcd_server import Source
from harness.processes import Processes, tool
from harness.waiting import wait_for
from wire import Connection, Fields, Refused, delete, prefix, put

# Unless it is `stopped`, etcd is killed. `rolled` has two log files, `purged` only the second.
KINDS = (
    "lagging",
    "stopped compacted",
    "lagging compacted login",
    "defragmented compacted leases full",
    "rolled compacted refused-member",
    "purged lagging",
    "purged compacted leases stopped",
    "purged compacted login",
    "restored lagging login",
    "restored compacted defragmented full stopped",
    "three compacted",
)
QUICK = ["--heartbeat-interval=2", "--election-timeout=10", "--bcrypt-cost=4"]
EAGER = ["--backend-batch-limit=1", "--snapshot-count=20"]
LAGGING = ["--backend-batch-interval=1h", "--backend-batch-limit=1000000"]
READ_WRITE = 2
# Apart from the filler, the rest of each file is zeros.
USED_BYTES = 1 << 19


def beginning(file: Path) -> bytes:
    with file.open("rb") as opened:
        return opened.read(USED_BYTES)


@dataclass
class Base:
    version: str
    kind: str
    member: Path
    # After each request, by the index of its entry.
    record: dict[int, Contents] = field(default_factory=dict)
    deleted_at: dict[bytes, int] = field(default_factory=dict)
    earlier_databases: list[bytes] = field(default_factory=list)

    @property
    def owed(self) -> Contents:
        return self.record[max(self.record)]

    @property
    def has_all_in_log(self) -> bool:
        return not {"purged", "restored", "three"} & set(self.kind.split())


class Writer:
    def __init__(
        self, processes: Processes, data: Path, version: str, kind: str, seed: int
    ) -> None:
        self.etcd = Source(processes, data, 3 if "three" in kind else 1, version)
        self.base = Base(version, kind, data / "1/member")
        self.dice = random.Random(f"{version} {kind} {seed}")
        self.now = Contents(1, {}, {}, {"login": False})

    def start(self, *flags: str) -> None:
        etcd = self.etcd
        etcd.flags = [*flags, *(QUICK if len(etcd.numbers) == 1 else [])]
        for member in etcd.numbers:
            etcd.start_member(member)
        require(contents.listens(etcd.members[1], etcd.endpoint(1)), "etcd did not start")
        self.root, self.tenant = (Connection(etcd.endpoint(1)) for _ in range(2))
        contents.enter(self.root)
        if self.root.metadata:
            contents.log_in(self.tenant, "user-0")

    def end(self, is_killed: bool = False) -> Base:
        self.root.close()
        self.tenant.close()
        self.etcd.end(SIGKILL if is_killed else SIGTERM)
        # etcd allocates hundreds of megabytes that it does not use.
        member = self.base.member
        tool("cp", "-r", "--sparse=always", member.rename(member.with_name("full")), member)
        for folder in ("1/full", "2", "3"):
            shutil.rmtree(self.etcd.data / folder, ignore_errors=True)
        return self.base

    def call(self, method: str, fields: Fields, by: Connection | None = None) -> None:
        (by or self.root).call(method, **fields)
        if method == "AuthEnable":
            contents.log_in(self.root, "root")
            contents.log_in(self.tenant, "user-0")
        revision, keys = contents.read_keys(self.root)
        self.base.deleted_at |= dict.fromkeys(self.now.keys.keys() - keys.keys(), revision)
        keys = {
            it: old if (old := self.now.keys.get(it)) == new else new for it, new in keys.items()
        }
        self.now = self.now._replace(revision=revision, keys=keys)
        if method.startswith("Lease"):
            self.now = self.now._replace(leases=contents.read_leases(self.root))
        elif method.startswith(("Auth", "User", "Role")):
            self.now = self.now._replace(accounts=contents.read_accounts(self.root))
        self.base.record[self.root.call("Status").raftIndex] = self.now
        copies, database = self.base.earlier_databases, beginning(self.base.member / "snap/db")
        copies += [] if database in copies else [database]
        if len(copies) > 16:
            # The last ones stay, and some that are much older.
            del copies[max(random.Random(revision).choices(range(13), k=2))]

    def drawn(self, may_revoke: bool) -> tuple[str, Fields]:
        dice = self.dice
        key, *others = (b"%d/key-%03d" % (it % 2, it) for it in dice.sample(range(150), 4))
        size = dice.choices([0, 5, 50, 300, 4000], [2, 25, 55, 16, 2])[0]
        value = dice.randbytes(size).hex().encode()
        lease = dice.choice([1, *self.now.leases])
        seen = self.now.keys[key].modified if key in self.now.keys else 0
        compare = {"key": key, "target": 2, "mod_revision": seen + (dice.random() < 0.2)}
        choices: list[tuple[str, Fields]] = [
            ("Put", {"key": key, "value": value}),
            ("Put", {"key": key, "value": value, "lease": lease}),
            ("Txn", {"compare": [compare], "success": [put(key, value)]}),
            ("Txn", {"success": [delete(key), *(put(it, value[:200]) for it in others)]}),
            ("DeleteRange", {"key": key}),
            ("DeleteRange", prefix(key[:-1])),
            ("LeaseGrant", {"TTL": dice.randrange(80_000, 90_000)}),
            ("LeaseRevoke", {"ID": lease}),
        ]
        return dice.choices(choices, [45, 12, 14, 10, 9, 2, 5, 3 * may_revoke])[0]

    def write(self, count: int, may_revoke: bool = True) -> None:
        for _ in range(count):
            try:
                self.call(
                    *self.drawn(may_revoke),
                    by=self.dice.choice([self.root, self.root, self.tenant]),
                )
            except Refused as refusal:
                if refusal.status.code not in (
                    "NOT_FOUND",
                    "PERMISSION_DENIED",
                    "RESOURCE_EXHAUSTED",
                ):
                    raise

    def add_user(self, name: str) -> None:
        granted = {"permType": READ_WRITE, **prefix(name[-1].encode() + b"/")}
        self.call("UserAdd", {"name": name, "password": PASSWORD})
        self.call("RoleAdd", {"name": name})
        self.call("RoleGrantPermission", {"name": name, "perm": granted})
        self.call("UserGrantRole", {"user": name, "role": name})

    def roll(self) -> None:
        """Refused puts fill the log, but not the database."""
        while len(list(self.base.member.glob("wal/*.wal"))) < 2:
            with suppress(Refused):
                self.root.call("Put", key=b"filler", value=bytes(1_400_000), lease=1)
            self.etcd.check()

    def restore(self) -> None:
        etcd, file = self.etcd, self.etcd.data / "snapshot"
        etcd.ctl(
            *([f"--user=root:{PASSWORD}"] if self.root.metadata else []),
            "snapshot",
            "save",
            str(file),
        )
        self.end()
        shutil.rmtree(etcd.data / "1")
        program = etcd.programs / ("etcdctl" if etcd.version == "3.4" else "etcdutl")
        tool(program, "snapshot", "restore", file, *etcd.place(1))
        self.base.record = {0: self.now}
        self.start(*EAGER)

    def refuse_member(self) -> None:
        try:
            said = self.etcd.ctl("member", "add", "twin", f"--peer-urls={self.etcd.peer(1)}")
        except Failed as error:
            said = str(error)
        require("already exists" in said, f"etcd has not refused the member: {said}")

    def purge(self) -> None:
        """As etcd does, once a snapshot has made the file needless."""
        first, second = sorted(self.base.member.glob("wal/*.wal"))
        snaps = self.base.member.glob
        wait_for("a snapshot", 10, lambda: max(snaps("snap/*.snap")).stem[17:] >= second.stem[17:])
        first.unlink()

    def live(self) -> Base:
        kind = self.base.kind.split()
        self.start(*EAGER)
        self.write(40)
        # So many that their bucket has pages of its own.
        for _ in range(30 if "leases" in kind else 0):
            self.call("LeaseGrant", {"TTL": 86_400})
        if "login" in kind:
            for name in ("root", *(f"user-{it}" for it in range(9))):
                self.add_user(name)
            self.call("AuthEnable", {})
        self.write(40)
        if "restored" in kind:
            self.restore()
        if "rolled" in kind or "purged" in kind:
            self.roll()
        self.write(60)
        if "compacted" in kind:
            self.call("Compact", {"revision": self.now.revision - 10, "physical": True})
        if "defragmented" in kind:
            self.call("Defragment", {})
            self.base.earlier_databases.clear()
        self.write(30)
        if "lagging" in kind:
            self.end()
            self.start(*LAGGING)
        if "login" in kind:
            self.call("RoleDelete", {"role": "user-3"})
            self.add_user("late-1")
        if "refused-member" in kind:
            self.refuse_member()
        self.write(10)
        # Newer releases commit their database at once after a revocation.
        self.write(25, may_revoke=False)
        if "full" in kind:
            self.call("Alarm", {"action": 1, "memberID": 1, "alarm": 1})
            self.write(20)
        if "purged" in kind:
            self.purge()
        return self.end(is_killed="stopped" not in kind)
