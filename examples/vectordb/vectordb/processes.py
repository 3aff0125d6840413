"""Three members and some workers on this machine, for the demo and the tests."""

import asyncio
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

from quorate import Operator
from quorate.v1.node_pb2 import NODE_STATUS_UP

MEMBERS = ("member-1", "member-2", "member-3")
PORTS = ("client", "peer", "http")
# So that they end with this process even if it is killed.
TIED = ["setpriv", "--pdeathsig", "KILL"] if shutil.which("setpriv") else []


class Processes:
    def __init__(self, program: str, folder: Path, host: str = "127.0.0.1") -> None:
        self.program, self.folder = program, folder
        self.running: dict[str, subprocess.Popen[bytes]] = {}
        self.workers: dict[str, list[str]] = {}
        self.addresses = {name: dict.fromkeys(PORTS, f"{host}:0") for name in MEMBERS}
        self.worker_module = "vectordb.worker"
        self.worker_env: dict[str, str] = {}
        self.member_flags: list[str] = []
        self.cli_flags: list[str] = []

    @property
    def coordinators(self) -> str:
        return ",".join(it["client"] for it in self.addresses.values())

    @property
    def members(self) -> list[str]:
        return [f"{name[-1]}={it['peer']},{it['client']}" for name, it in self.addresses.items()]

    async def start_group(self) -> None:
        await asyncio.gather(*map(self.start_member, MEMBERS))
        await self.cli("member", "bootstrap", *self.members)

    async def start_member(self, name: str) -> None:
        ports = self.folder / f"{name}.ports"
        ports.unlink(missing_ok=True)
        command = [self.program, "serve", f"--member={name[-1]}", f"--port-file={ports}"]
        command += [f"--data-dir={self.folder / name}", *self.member_flags]
        command += [f"--{it}-listen={self.addresses[name][it]}" for it in PORTS]
        self.spawn(name, command, {})
        while not (ports.exists() and ports.stat().st_size):
            await self.starting(name)
        self.addresses[name] = json.loads(ports.read_text())

    def start_worker(self, role: str, name: str, *flags: str) -> None:
        self.workers[name] = [role, name, *flags]
        command = [sys.executable, "-m", self.module_of(name), role, name]
        command += [str(self.folder / "store"), *flags]
        self.spawn(name, command, {"QUORATE_COORDINATORS": self.coordinators, **self.worker_env})

    def module_of(self, name: str) -> str:
        return self.worker_module

    async def restart(self, name: str) -> None:
        if name in MEMBERS:
            await self.start_member(name)
        else:
            self.start_worker(*self.workers[name])

    async def registered(self, operator: Operator, *names: str) -> None:
        late = set(names)
        while late := late - {n.name for n in await operator.nodes() if n.status == NODE_STATUS_UP}:
            await self.starting(min(late))

    async def starting(self, name: str) -> None:
        if self.running[name].poll() is not None:
            raise OSError(f"{name} has ended: {(self.folder / f'{name}.log').read_text()[-2000:]}")
        await asyncio.sleep(0.1)

    async def cli(self, *words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        command = [self.program, f"--coordinators={self.coordinators}", *self.cli_flags, *words]
        done = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True)
        if check and done.returncode:
            raise OSError(f"`quorate {' '.join(words)}` failed: {done.stderr}")
        return done

    def spawn(self, name: str, command: list[str], env: dict[str, str]) -> None:
        with (self.folder / f"{name}.log").open("ab") as log:
            self.running[name] = subprocess.Popen(
                TIED + command, stdout=log, stderr=log, env=os.environ | env, start_new_session=True
            )

    def kill(self, *names: str) -> None:
        for name in names:
            self.running[name].kill()
        for name in names:
            self.running[name].wait()

    def close(self) -> None:
        self.kill(*self.running)


def forget_other_groups() -> None:
    """These variables may lead to a real group, and this one is thrown away."""
    for name in [it for it in os.environ if it.startswith(("QUORATE_", "VECTORDB_"))]:
        del os.environ[name]
