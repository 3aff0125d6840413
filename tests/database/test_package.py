"""The package as users get it: installed, secured, and as its README shows it."""

import asyncio
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import quorate
from quorate.v1.garbage_pb2 import GarbageSegment

from cluster import SHORT_SESSIONS, Cluster
from harness.paths import ROOT
from harness.waiting import until
from vectordb.database import COLLECTION
from vectordb.engine import Engine
from vectordb.processes import MEMBERS


def test_a_wheel_runs_the_examples_outside_the_checkout(binary: Path, work: Path) -> None:
    def run(*command: str | Path) -> str:
        env = os.environ | {"PYTHONPATH": ""}
        return subprocess.check_output(command, cwd=work, env=env, text=True, timeout=300)

    shutil.copytree(ROOT / "examples/vectordb", work, dirs_exist_ok=True)
    shutil.copytree(ROOT / "examples/python", work / "plain")
    run(sys.executable, "-m", "venv", "env")
    run("env/bin/pip", "wheel", "--no-deps", ROOT / "python")
    (wheel,) = work.glob("quorate-*.whl")
    run("env/bin/pip", "install", "--no-compile", "--constraint", "requirements.txt", wheel)
    assert "--name" in run("env/bin/python", "plain/data_node.py", "--help")
    assert list(work.glob("env/lib/*/site-packages/quorate/py.typed"))
    run("env/bin/pip", "install", "--no-compile", "--no-deps", "-r", "requirements.txt")
    said = run("env/bin/python", "-m", "vectordb", "--seconds=5", "--quorate", binary)
    assert re.search(r"in all: [1-9]\d* answered, \d+ stale, 0 failed, 0 wrong", said)
    print(said.splitlines()[-1])


@pytest.mark.gate
def test_on_windows_the_import_says_that_it_is_not_supported() -> None:
    windows = "import platform, time; platform.system = lambda: 'Windows'; del time.CLOCK_MONOTONIC"
    command = [sys.executable, "-c", f"{windows}; import quorate"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert "ImportError: the package quorate does not support Windows" in done.stderr


async def test_the_demo_outlives_kills_and_cleans_up(binary: Path, work: Path) -> None:
    script, out = ROOT / "examples/vectordb/run.py", work / "out"
    command = [sys.executable, str(script), "--quorate", str(binary), "--index=HNSW32"]
    with out.open("w") as file, subprocess.Popen(command, stdout=file) as demo:
        try:
            await until("it searches", lambda: "answered" in out.read_text(), 300)
            pids = dict(re.findall(r"(\S+) +kill -9 (\d+)", out.read_text()))
            for name in ("member-1", "query-a1", "writer-b"):
                os.kill(int(pids[name]), signal.SIGKILL)
            await until("they are back", lambda: out.read_text().count("is now process") == 3)
        finally:
            demo.terminate()
    assert demo.returncode == 0 and out.read_text().endswith("0 failed, 0 wrong\n")
    assert not any(Path("/proc", it).exists() for it in pids.values())
    assert not Path(re.findall("files and logs: (.*)", out.read_text())[0]).exists()


def readme_example(number: int) -> str:
    blocks = re.findall(r"(?s)```python\n(.*?)```", (ROOT / "python/README.md").read_text())
    assert len(blocks) == 5, "each example needs a test"
    return str(blocks[number])


@pytest.mark.gate
@pytest.mark.parametrize("number", [0, 1, 2])
async def test_the_program_in_the_readme(work: Path, number: int) -> None:
    code = readme_example(number)
    async with Cluster(work).group() as cluster:
        env = {"QUORATE_COORDINATORS": cluster.coordinators}
        cluster.spawn("readme", [sys.executable, "-c", code], env)
        await until("it ends", lambda: cluster.running["readme"].poll() is not None)
        printed = re.findall(r"print\(.*  # (.*)", code)
        assert printed and (work / "readme.log").read_text().splitlines() == printed


async def test_the_cleaner_in_the_readme(work: Path) -> None:
    async def all_are_listed() -> bool:
        return len((await operator.garbage()).segments) == len(files)

    example: dict[str, Any] = {}
    exec(readme_example(3), example)
    files = [work / f"{it}.segment" for it in range(1201)]  # several batches, and several pages
    for file in files:
        file.touch()
    stored = (
        GarbageSegment(collection_id=1, segment_id=number, metadata=bytes(file))
        for number, file in enumerate(files, 1)
    )
    async with Cluster(work).group(collect_garbage=True, garbage_retention_ms=1000) as cluster:
        operator = cluster.operator
        await operator.create_collection(1, "one", ["one_0"], writers=False)
        await operator.report_stored_segments(stored)
        await until("the orphans are listed", all_are_listed)
        await example["clean"](operator)
        assert not any(it.exists() for it in files)
        garbage = await operator.garbage()
        assert garbage.enabled and not garbage.segments and not garbage.unconfirmed_segments


async def test_a_node_that_keeps_nothing_and_its_rival(work: Path) -> None:
    class Counting(Engine):
        def release(self, loaded: object) -> None:
            released.append(loaded)

    released: list[object] = []
    async with Cluster(work).group(stale_read_ms=60_000, **SHORT_SESSIONS) as cluster:
        cluster.beside(quorate.QueryNode(cluster.client, "a1", Counting(cluster.store)).run())
        await cluster.serve(0)
        await cluster.answers()
        cluster.kill(*MEMBERS)
        await until("it releases all", lambda: len(released) == 8, 10)
        assert (await cluster.judge.search(accept_stale=True)).error
        await asyncio.gather(*map(cluster.restart, MEMBERS))
        await cluster.answers()
        await cluster.add_nodes("a1")
        await until("it gives way", lambda: len(released) == 16)
        await cluster.answers()
        assert "is over" not in (work / "a1.log").read_text()


async def authority(cluster: Cluster, name: str, host: str, kind: str = "member") -> dict[str, str]:
    folder = cluster.folder / name
    for words in (["init"], [kind, "--host", host])[folder.exists() :]:
        command = [cluster.program, "cert", *words, f"--dir={folder}"]
        await asyncio.to_thread(subprocess.check_output, command)
    files = {"ca": "ca.pem", "cert": f"{kind}.pem", "key": f"{kind}.key"}
    return {part: str(folder / file) for part, file in files.items()}


async def test_tls_with_the_role_worker(work: Path) -> None:
    cluster, token = Cluster(work), work / "token"
    group = await authority(cluster, "group", cluster.host)
    nodes = await authority(cluster, "group", "127.0.0.1", "node")
    other = await authority(cluster, "other", "127.0.0.1", "node")
    cluster.member_flags = [f"--tls-{kind}={file}" for kind, file in group.items()]
    cluster.member_flags.append("--auth-bind-sessions=true")
    cluster.cli_flags = [f"--{kind}-file={file}" for kind, file in group.items()]
    cluster.credentials = quorate.Credentials(group["ca"], None, group["cert"], group["key"])
    cluster.nodes_tls = quorate.Credentials(nodes["ca"], None, nodes["cert"], nodes["key"])
    cluster.worker_env |= {f"VECTORDB_{kind.upper()}_FILE": file for kind, file in nodes.items()}
    cluster.worker_env |= {"QUORATE_CA_FILE": group["ca"], "QUORATE_TOKEN_FILE": str(token)}
    async with cluster.group():
        await cluster.cli("user", "add", "workers", "--role=worker", f"--token-out={token}")
        await cluster.serve(2)
        cluster.beside(cluster.judge.keep_writing())
        await until("a compaction", lambda: cluster.events("compacted"))
        await cluster.answers()
        assert not cluster.judge.failures()

        worker = quorate.Credentials(group["ca"], token)
        async with quorate.Client(cluster.coordinators, worker) as client:
            with pytest.raises(quorate.QuorateError) as refused:
                await quorate.Operator(client).release(COLLECTION)
            assert refused.value.reason == "PERMISSION_DENIED"
            foreign = quorate.Credentials(nodes["ca"], None, other["cert"], other["key"])
            for tls in (None, quorate.Credentials(nodes["ca"]), foreign):
                async with quorate.Router(client, tls=tls) as router:
                    with pytest.raises(quorate.Unavailable, match="127.0.0.1"):
                        await router.search(COLLECTION, b"", timeout=2)
            with pytest.raises(ValueError, match="give tls"):
                quorate.QueryNode(client, "open", Engine(cluster.store), listen="0.0.0.0:0")

        del cluster.worker_env["QUORATE_TOKEN_FILE"]
        with pytest.raises(OSError, match="(?s)a2 has ended.*error: .*token"):
            await cluster.add_nodes("a2")
