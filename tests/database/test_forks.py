"""The package under a server that forks."""

import asyncio
import re
import sys
import urllib.request
from pathlib import Path

import pytest

from cluster import Cluster
from harness.waiting import until
from test_package import readme_example
from words import Words, add_node, add_tenant

# Its child prints how each way to use the package fares, and then the parent searches.
PROGRAM = """
import asyncio, os, sys, quorate

async def search(router):
    return (await router.search("words", b"", timeout=20)).parts

async def anew():
    async with quorate.Client() as client, quorate.Router(client) as router:
        return await search(router)

def show(run, work):
    try:
        print(run(work), flush=True)
    except quorate.QuorateError as error:
        print(type(error).__name__, error.reason, "after the fork" in str(error), flush=True)

async def fail():
    async with quorate.Client() as client:
        return await asyncio.gather(quorate.Operator(client).describe("no"), return_exceptions=True)

loop, client = asyncio.new_event_loop(), quorate.Client()
router, run = quorate.Router(client), loop.run_until_complete
if sys.argv[1] == "closed":
    asyncio.run(anew())
elif sys.argv[1] == "error_kept":
    errors = asyncio.run(fail())  # its traceback refers to the connection
else:
    run(router.__aenter__())
if sys.argv[1] == "used":
    run(search(router))
if not os.fork():
    # gRPC's fork handlers would have started threads, which crash the child only now and then.
    assert len(os.listdir("/proc/self/task")) == 1
    if sys.argv[1] != "closed":
        show(asyncio.run, search(router))
        show(asyncio.run, router.warm("words"))
        show(asyncio.run, quorate.Operator(client).nodes())
        asyncio.run(router.__aexit__())
        asyncio.run(client.close())
    show(asyncio.run, anew())
    os._exit(0)
assert (status := os.wait()[1]) == 0, status
show(run, search(router) if sys.argv[1] in ("opened", "used") else anew())
os._exit(0)
"""


async def serve_words(cluster: Cluster) -> dict[str, str]:
    await add_node(cluster, "a1", Words())
    await add_tenant(cluster, 1, "words")
    return {"QUORATE_COORDINATORS": cluster.coordinators, **cluster.worker_env}


@pytest.mark.parametrize(
    "state", ["opened", pytest.param("used", marks=pytest.mark.gate), "closed", "error_kept"]
)
async def test_a_fork_with_a_router(work: Path, state: str) -> None:
    async with Cluster(work).group() as cluster:
        cluster.spawn("forks", [sys.executable, "-c", PROGRAM, state], await serve_words(cluster))
        await until("it ends", lambda: cluster.running["forks"].poll() is not None)
        log = (work / "forks.log").read_text()
        results = [it for it in log.splitlines() if it.startswith(("[", "Q", "U"))]
        child = ["[b'words']"] if state == "closed" else ["QuorateError FORKED True"] * 4
        assert results == [*child, "[b'words']"], log


async def test_the_server_in_the_readme(work: Path) -> None:
    def get() -> bytes:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"{listening()[0]}/words?ap", timeout=45) as response:
            return bytes(response.read())

    def listening() -> list[str]:
        return re.findall(r"Listening at: (http\S+)", log.read_text())

    async def both_have_answered() -> bool:
        answers = await asyncio.gather(*(asyncio.to_thread(get) for _ in range(8)))
        assert set(answers) == {b"words"}
        return len(set(re.findall(r"served by (\S+)", log.read_text()))) == 2

    code, log = readme_example(4), work / "server.log"
    (work / "shop.py").write_text(code)
    command = [sys.executable, "-m", *re.findall(r"# (gunicorn .*)", code)[0].split()]
    async with Cluster(work).group() as cluster:
        env = await serve_words(cluster) | {"HOME": str(work), "XDG_RUNTIME_DIR": str(work)}
        env["GUNICORN_CMD_ARGS"] = (
            f"--bind={cluster.host}:0 --chdir={work} --access-logfile=- "
            "--access-logformat='served by %(p)s'"
        )
        cluster.spawn("server", command, env)
        try:
            await until("it listens", listening)
            await until("both workers have answered", both_have_answered)
        finally:
            cluster.running["server"].terminate()
            await until("it ends", lambda: cluster.running["server"].poll() is not None)
