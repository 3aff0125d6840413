"""Cases of `import-faults`: the source, the command or the leader fails in the middle."""

import random
import time

from filling import RECORD_BYTES, first
from harness.checks import require
from harness.command_line import Typed
from harness.relay import Relay
from harness.waiting import wait_for
from moving.scene import Scene, call, populate
from moving.switches import STOP

KEYS = 20_000  # several pages and steps
STEPS = ["copying", "catching up", "frozen", "waiting for the stop", "stopped"]
AGAIN = "again|repeat"


def stalled(scene: Scene, share: float = 0.9) -> tuple[Typed, Relay]:
    """An import that is held once it has read this share of the keys."""
    address = Relay(scene.etcd.endpoints, share * KEYS * RECORD_BYTES)
    typed = scene.copy(source=address.endpoint)
    wait_for("the import", 60, lambda: address.stalled.is_set() or not typed.process.running())
    typed.expect(typed.process.running(), "it exited before the fault")
    return typed, address


def survived(scene: Scene, typed: Typed) -> bool:
    """It goes on by itself, or names the next step."""
    scene.found["went on by itself"] = went_on = typed.process.exited(120) == 0
    if not went_on:
        typed.fails(f"{AGAIN}|--etcd-is-stopped|etcd status")
    return went_on


def forget(scene: Scene, count: int) -> None:
    """Deletes keys that were copied, and all trace of that."""
    call(scene.etcd, "DeleteRange", **first(count))
    revision = call(scene.etcd, "Put", key=b"by-dev/kv/clock").header.revision
    call(scene.etcd, "Compact", revision=revision, physical=True)


def compacted(scene: Scene) -> None:
    populate(scene.etcd, KEYS)
    typed, address = stalled(scene)
    scene.closed()
    forget(scene, 100)
    address.released.set()
    typed.succeeds()
    forget(scene, 200)
    scene.copy().succeeds()
    # Some versions of etcd drop a delete at the very revision of a compaction from watches.
    revision = call(scene.etcd, "DeleteRange", **first(300)).header.revision
    call(scene.etcd, "Compact", revision=revision, physical=True)
    scene.copy().succeeds()
    forget(scene, 400)
    scene.switch().succeeds()
    scene.moved()


def restarted(scene: Scene) -> None:
    populate(scene.etcd, KEYS)
    with scene.writes(KEYS) as writes:
        typed, address = stalled(scene)
        scene.etcd.stop()
        scene.etcd.start()
        writes.more(30)
        address.released.set()
        survived(scene, typed)
        scene.finish()


def unreachable(scene: Scene) -> None:
    """First it is silent, then it is gone."""
    populate(scene.etcd, KEYS)
    with scene.untouched():
        typed, address = stalled(scene)
        typed.fails(address.endpoint, AGAIN)
    scene.closed()
    typed, address = stalled(scene, 0.3)
    scene.etcd.stop()
    address.released.set()
    typed.fails(address.endpoint, AGAIN)
    scene.switch("--yes", stops=False).fails(scene.etcd.endpoints)
    scene.switch("--etcd-is-stopped", stops=False).fails()
    scene.closed()
    scene.etcd.start()
    scene.finish()


def twice(scene: Scene) -> None:
    """Two operators at once. The one who gives up must not make the other lose writes."""
    populate(scene.etcd, KEYS)
    with scene.writes(KEYS) as writes:
        slow, address = stalled(scene)
        writes.more(50)
        for typed in (scene.copy(), scene.copy()):
            survived(scene, typed)
        address.released.set()
        survived(scene, slow)
        scene.copy().succeeds()
        patient = scene.switch(stops=False)
        patient.says(STOP)
        scene.switch("--stop-timeout", "1s", stops=False).fails()
        if not scene.alarms():
            writes.more(10)
        scene.etcd.stop()
        if survived(scene, patient):
            scene.moved()
        else:
            scene.etcd.start()
            scene.finish()


def reach(scene: Scene, step: str, drawn: random.Random) -> Typed:
    if step == "copying":
        typed, address = stalled(scene, drawn.uniform(0, 0.95))
        address.released.set()
    else:
        scene.copy().succeeds()
        typed = scene.switch(stops=False)
    if step == "frozen":
        while typed.process.running() and not scene.alarms():
            pass  # the step lasts only milliseconds
    elif step in ("waiting for the stop", "stopped"):
        typed.says(STOP)
    if step == "stopped":
        scene.etcd.stop()
    time.sleep(drawn.random() ** 2 * (0.02 if step == "frozen" else 0.2))
    return typed


def kills(scene: Scene) -> None:
    """Ten seeds in a row kill both the command and the leader at every step."""
    step, victim = STEPS[scene.seed % len(STEPS)], ("leader", "command")[scene.seed % 2]
    scene.found["killed"] = f"the {victim}; {step}"
    populate(scene.etcd, KEYS)
    leader = wait_for("a leader", 30, scene.group.leader)
    with scene.writes(KEYS) as writes:
        writes.more(20)
        typed = reach(scene, step, random.Random(scene.seed))
        if victim == "command":
            typed.process.kill()
        else:
            scene.group.kill(leader)
            wait_for(STOP, 60, lambda: not typed.process.running() or STOP in typed.said().lower())
            scene.group.start_empty(leader)
        if step != "copying" and STOP in typed.said().lower():
            scene.etcd.stop()
        went_on = victim == "leader" and survived(scene, typed)
        if scene.etcd.members:
            if scene.alarms():
                typed.names("alarm disarm|--abort")
            if step == "copying" and not went_on:
                scene.copy().succeeds()
            scene.switch().succeeds()
        elif not went_on:
            scene.switch("--etcd-is-stopped", stops=False).succeeds()
    scene.group.caught_up(leader)
    revision = call(scene.group, "Range", key=b"any").header.revision
    require(revision >= writes.revision, f"revision {writes.revision} was acknowledged and lost")
    if not went_on and scene.guarded():
        scene.restored()
    else:
        scene.moved()
