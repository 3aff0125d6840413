"""Tells one story to one Milvus, and writes down every answer."""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from harness.checks import Failed
from harness.groups import Group
from harness.processes import Processes
from harness.waiting import wait_for
from lab.meter import Wrong
from lab.milvus import BRISK, Separate, Standalone
from lab.stories.calls import Calls, brief, text
from lab.stories.client import Client, outcome
from lab.stories.model import DEFAULT_DATABASE, Model
from lab.stories.reads import Read, at_once, reads
from lab.stories.rules import DESCRIBING, Verdict, beyond, verdict
from lab.stories.steps import Json, Step, Story

GRACE = 45.0  # seconds after a kill in which a call may fail: a dead node's lease lasts 30
OWN_GRACE = 10.0  # Milvus' own coordinator answers a call before the shard leaders have followed
READ_TIMEOUT, READ_TIMEOUT_AFTER_KILL = 20, 3
REPEATABLE = ("load", "release", "refresh", "load_and_release", "at_once", *DESCRIBING)


class Broken(Failed):
    """`what` stays the same while a story is shrunk; the text need not."""

    def __init__(self, what: str, detail: str) -> None:
        super().__init__(brief(detail))
        self.what = what


class Teller:
    def __init__(self, story: Story, processes: Processes, group: Group, data: Path) -> None:
        self.story, self.group = story, group
        kind = Standalone if story.nodes == 1 else Separate
        self.milvus = kind(processes, data / "milvus", group)
        self.milvus.settings |= BRISK
        self.milvus.settings["DATACOORD_ENABLECOMPACTION"] = str(story.compaction).lower()
        self.model, self.client = Model(story.nodes, story.compaction), Client()
        self.calls = Calls(self.client, self.model, data)
        self.pool = ThreadPoolExecutor(16)
        self.grace_until = 0.0

    def run(self, found: Json) -> None:
        """Stops at the first failure: from there on the model says nothing about this Milvus."""
        records = found["records"] = list[Json]()
        self.milvus.start()
        self.staffed()
        for number, step in enumerate(self.story.steps):
            if verdict(self.model, step) is Verdict.UNFIT:  # in a story that was shrunk
                continue
            line, begin = text(self.model, step), time.monotonic()
            record = {"step": number, "kind": step.kind, "call": line, "at": time.strftime("%X")}
            try:
                self.tell(step, record)
                record["seconds"] = round(time.monotonic() - begin, 2)
                self.read(step, number, record)
                self.group.check()
                self.milvus.check()
                if step.kind.startswith("kill"):
                    self.staffed()
            except (Failed, Wrong) as error:
                what = error.what if isinstance(error, Broken) else f"{step.kind}: wrong"
                found["failure"] = {"step": number, "what": what, "text": f"{line}: {error}"}
                return
            records.append(record | {"with reads": round(time.monotonic() - begin, 2)})

    def staffed(self) -> None:
        """Waits until every group has its nodes, and none of them is a dead one."""
        for node in range(1, self.story.nodes + 1) if isinstance(self.milvus, Separate) else []:
            self.milvus.healthy(f"querynode-{node}", 19100 + node)
        describe = partial(self.client[DEFAULT_DATABASE].describe_resource_group, timeout=10)

        def nodes(name: str) -> object:
            return outcome(lambda: describe(name).num_available_node).get("answer")

        def look() -> bool:
            return all(nodes(name) == number for name, number in self.model.groups.items())

        wait_for(f"the groups to have their nodes, {self.model.groups}", GRACE, look)

    def patiently(self, call: Callable[[], object]) -> Json:
        """Only an error is tried again, and only in a time of grace; a wrong answer never."""
        while True:
            excused = time.monotonic() < self.grace_until
            result = outcome(call)
            if "code" not in result or not excused:
                return result
            time.sleep(0.1)

    def tell(self, step: Step, record: Json) -> None:
        expected, call = verdict(self.model, step), partial(self.calls.do, step)
        if step.kind.startswith("kill"):
            record |= self.kill(step)
        elif expected is Verdict.TAKEN and step.kind in REPEATABLE:
            record |= self.patiently(call)
        else:
            record |= outcome(call)
        if expected is Verdict.TAKEN and not self.group.coordinator and beyond(self.model, step):
            record["beyond"] = beyond(self.model, step)
            self.model.apply(step)
            if step.kind == "load":
                self.catch_up(step.on)
        elif expected is Verdict.TAKEN and "code" in record:
            raise Broken(f"{step.kind}: refused", f"code {record['code']} ({record['text']})")
        elif expected is Verdict.TAKEN:
            self.model.apply(step)
        elif expected is Verdict.REFUSED and "code" not in record:
            raise Broken(f"{step.kind}: taken", "taken, but it must be refused")

    def catch_up(self, on: int) -> None:
        """Brings Milvus' own coordinator to the model's load by calls that it takes."""
        it = self.model.collections[on]
        assert it.load
        groups = it.load.groups if len(set(it.load.groups)) > 1 else it.load.groups[:1]
        args: Json = {"replica_number": len(it.load.groups), "_resource_groups": groups}
        args |= {} if it.load.whole else {"partition_names": sorted(it.load.partitions)}
        steps = [Step("release", on), Step("load", on, args)]
        if it.load.whole and (left_out := sorted(set(it.partitions) - it.load.partitions)):
            steps.append(Step("release", on, {"partition_names": left_out}))
        for step in steps:
            if "code" in (result := outcome(partial(self.calls.do, step))):
                raise Broken("catching up", f"{text(self.model, step)}: {result}")

    def kill(self, step: Step) -> Json:
        """In this thread, since a process ends with the thread that started it."""
        leader = wait_for("a leader", 10, self.group.leader)
        self.grace_until = time.monotonic() + GRACE
        calls = [partial(self.calls.do, each) for each in step.inner]
        running = [self.pool.submit(self.patiently, call) for call in calls]
        time.sleep(step.args.get("after_ms", 0) / 1000)
        if step.kind == "kill_leader":
            self.group.kill(leader)
            self.group.start_member(leader)
        else:
            assert isinstance(self.milvus, Separate)
            self.milvus.kill(f"querynode-{step.args['node']}")
            self.milvus.start_query_node(step.args["node"])
        return running[0].result() if running else {}

    def read(self, step: Step, number: int, record: Json) -> None:
        def once(read: Read) -> object:
            excused = time.monotonic() < self.grace_until
            try:
                return read.call(READ_TIMEOUT_AFTER_KILL if excused else READ_TIMEOUT)
            except Wrong as wrong:
                if self.group.coordinator or not excused:
                    raise
                # Milvus' own coordinator judges the model by the rows on which it settles.
                record["late"] = f"{read.name}: {wrong}"
                time.sleep(0.1)
                return once(read)

        def judged(read: Read) -> Json:
            try:
                result = (self.patiently if read.served else outcome)(partial(once, read))
            except Wrong as wrong:
                what = "wrong rows" if read.served else "read of what is not loaded"
                raise Broken(what, f"then {read.name}: {wrong}") from wrong
            if read.served and "code" in result:
                detail = f"then {read.name}: code {result['code']} ({result['text']})"
                raise Broken("read refused", detail)
            if not read.served and "code" not in result:
                raise Broken("read of what is not loaded", f"then {read.name} is answered")
            return result

        if not self.group.coordinator:
            self.grace_until = time.monotonic() + OWN_GRACE
        if first := at_once(self.client, self.model, step):
            judged(first)
        made = reads(self.client, self.model, step, number)
        results = dict(zip(made, self.pool.map(judged, made), strict=True))
        record["reads"] = len(made)
        refused = {brief(it.name): result for it, result in results.items() if "code" in result}
        if refused:
            record["refused reads"] = {name: result["code"] for name, result in refused.items()}
            record["texts"] = {name: result["text"] for name, result in refused.items()}
        if back := max((result.get("answer") or 0 for result in results.values()), default=0):
            record["deleted rows back"] = back
