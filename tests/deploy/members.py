"""Three members that have the names of the pods, for tests of what connects to them."""

from collections.abc import Sequence

from harness.waiting import wait_for
from hosts import PROGRAM, Host, Site, get
from samples import HOSTS, NAMESPACE

PORTS = {"client": 7420, "peer": 7421, "http": 7422, "etcd": 2379}
FILES = {"ca": "/tls/ca.pem", "cert": "/tls/member.pem", "key": "/tls/member.key"}


def name_of(member: int) -> str:
    return f"quorate-{member}.quorate.{NAMESPACE}.svc"


class Members:
    """They wait for `found`."""

    def __init__(self, site: Site, has_tls: bool = True, flags: Sequence[str] = ()) -> None:
        site.certify(HOSTS)
        self.scheme, files = ("https", FILES) if has_tls else ("http", {})
        self.hosts = {it: Host(site, f"quorate-{it}") for it in (1, 2, 3)}
        names = {name_of(it): host for it, host in self.hosts.items()}
        site.publish(names | {f"{it.name}.quorate": it for it in self.hosts.values()})
        self.mounts = {"/tls": site.certs}
        self.env = {f"QUORATE_{it.upper()}_FILE": file for it, file in files.items()}
        self.env["QUORATE_COORDINATORS"] = ",".join(f"{it}:7420" for it in names)
        self.processes = {}
        for member, host in self.hosts.items():
            command = [PROGRAM, "serve", f"--member={member}", "--data-dir=/data/member", *flags]
            command += [f"--{it}-listen=0.0.0.0:{port}" for it, port in PORTS.items()]
            for it in ("client", "peer", "etcd"):
                command.append(f"--advertise-{it}={name_of(member)}:{PORTS[it]}")
            command += [f"--tls-{it}={file}" for it, file in files.items()]
            mounts = self.mounts | {"/data": site.volume(f"data-{member}")}
            self.processes[member] = host.start(command, {}, mounts)

    def until(self, probe: str) -> None:
        def passes() -> bool:
            for process in self.processes.values():
                process.check()
            pages = (get(self.scheme, it.address, 7422, probe) for it in self.hosts.values())
            return None not in pages

        wait_for(f"all members to answer {probe}", 60, passes)

    def found(self) -> Members:
        self.until("/livez")
        members = (f"{it}={name_of(it)}:7421,{name_of(it)}:7420" for it in self.hosts)
        self.ask("member", "bootstrap", *members)
        self.until("/readyz")
        return self

    def ask(self, *arguments: str) -> str:
        return self.hosts[1].ask(arguments, self.env, self.mounts)
