"""Hosts for pods and machines. Each has an address of its own, and a read-only root that holds
only the program, its libraries, the names of the others and what is mounted."""

import itertools
import shlex
import ssl
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from harness.http_client import probe
from harness.network import Namespace
from harness.processes import Process, Processes
from harness.programs import libraries
from programs import run

PROGRAM = "/usr/local/bin/quorate"
SUBNET = "192.0.2"
NUMBERS, LOGS = itertools.count(2), itertools.count(1)
# Like the probes of Kubernetes, it neither checks a certificate nor has one.
PROBE = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
PROBE.check_hostname, PROBE.verify_mode = False, ssl.CERT_NONE


def make_bridge() -> None:
    """What connects the hosts with each other and with the tests."""
    run("ip", "link", "add", "name", "hosts", "up", "type", "bridge")
    # Otherwise the bridge borrows the hardware address of a host, and loses it with that host.
    run("ip", "link", "set", "hosts", "address", "02:00:00:00:00:01")
    run("ip", "address", "add", f"{SUBNET}.1/24", "dev", "hosts")


class Site:
    """What the hosts of one test share."""

    def __init__(self, binary: Path, processes: Processes, folder: Path) -> None:
        self.processes, self.folder = processes, folder
        self.names, self.certs = folder / "names", folder / "certs"
        self.names.touch()
        self.binary = binary
        self.files = libraries(self.binary) | {"/proc": Path("/proc")}
        self.files |= {PROGRAM: self.binary, "/etc/hosts": self.names}
        self.files["/etc/nsswitch.conf"] = self.file("nsswitch.conf", "hosts: files\n")
        run(self.binary, "cert", "init", "--dir", self.certs)

    def certify(self, hosts: str) -> None:
        """Makes or renews the certificate of the members."""
        run(self.binary, "cert", "member", "--dir", self.certs, "--host", hosts)

    def file(self, name: str, text: str) -> Path:
        (self.folder / name).write_text(text)
        return self.folder / name

    def volume(self, name: str) -> Path:
        """A folder that outlives its host. Like a new file system, it is not quite empty."""
        (self.folder / name / "lost+found").mkdir(parents=True, exist_ok=True)
        return self.folder / name

    def publish(self, hosts: Mapping[str, Host]) -> None:
        """From now on these names resolve, and no others."""
        text = "".join(f"{host.address} {name}\n" for name, host in hosts.items())
        # The file is mounted and cannot be swapped; cut short, a reader might find it empty.
        with self.names.open("r+") as names:
            names.write(text.ljust(1024))


class Host:
    """A network namespace on the bridge. No address is used twice."""

    def __init__(self, site: Site, name: str) -> None:
        number = next(NUMBERS)
        self.site, self.name, self.address = site, name, f"{SUBNET}.{number}"
        namespace = Namespace(site.processes)
        self.holder, self.enter, pid = namespace.holder, namespace.enter, namespace.pid
        outside = f"link add name host{number} up master hosts type veth peer name eth0 netns {pid}"
        run("ip", *outside.split())
        inside = f"address add {self.address}/24 dev eth0\nlink set eth0 up\nlink set lo up\n"
        run(*self.enter, "ip", "-batch", "-", given=inside)

    def start(
        self, command: Sequence[str], env: Mapping[str, str], mounts: Mapping[str, Path]
    ) -> Process:
        """Starts a process with these variables and no others."""
        whole = self.confined(command, env, mounts)
        return self.site.processes.start(f"{self.name}.{next(LOGS)}", whole)

    def confined(
        self, command: Sequence[str], env: Mapping[str, str], mounts: Mapping[str, Path]
    ) -> list[str]:
        root = self.site.folder / self.address
        steps = [["mount", "--bind", "--read-only", str(root), str(root)]]
        for inside, source in {**self.site.files, **mounts}.items():
            point = root / inside.lstrip("/")
            point.parent.mkdir(parents=True, exist_ok=True)
            if source.is_dir():
                point.mkdir(exist_ok=True)
            else:
                point.touch()
            steps.append(["mount", "--rbind", str(source), str(point)])
        variables = [f"{name}={value}" for name, value in env.items()]
        steps.append(["exec", "env", "-i", *variables, "unshare", f"--root={root}", *command])
        script = " && ".join(map(shlex.join, steps))
        return [*self.enter, "unshare", "--mount", "sh", "-c", script]

    def ask(
        self, arguments: Sequence[str], env: Mapping[str, str], mounts: Mapping[str, Path]
    ) -> str:
        """Runs a command of an operator on this host, which must succeed; its standard output."""
        command = self.confined([PROGRAM, *arguments], env, mounts)
        return subprocess.check_output(command, text=True, timeout=60)


def succeeded(process: Process) -> str:
    """What it printed until it ended with 0."""
    assert process.popen.wait(60) == 0, process.tail()
    return process.log.read_text()


def get(scheme: str, address: str, port: int, path: str, timeout: float = 10) -> str | None:
    """The page, if it is answered with success."""
    return probe(f"{scheme.lower()}://{address}:{port}{path}", timeout, PROBE)
