"""Runs many stories side by side, each on both coordinators, and sums up."""

import argparse
import hashlib
import json
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from itertools import count
from pathlib import Path

from harness.checks import Failed
from lab.milvus import QUERY_NODES
from lab.stories import draw
from lab.stories.calls import text
from lab.stories.coverage import lacking, tally
from lab.stories.differences import differences
from lab.stories.model import Model
from lab.stories.rules import Verdict, verdict
from lab.stories.shrink import shrink
from lab.stories.steps import Json, Story

# A kept transcript also depends on how the calls are made and their answers written down.
RECORDERS = ("calls", "client", "describe", "model", "reads", "rows", "rules", "teller")


def stories(options: argparse.Namespace) -> list[Story]:
    if options.replay:
        return [Story.parse(options.replay.read_text())]
    nodes = QUERY_NODES if options.separate or options.kills else 1
    compaction = {"on": (0, 1), "off": (), "even": (0,)}[options.compaction]
    return [
        draw.story(seed, options.steps, nodes, seed % 2 in compaction, options.kills)
        for seed in options.seeds
    ]


def lines(story: Story) -> list[str]:
    model, written = Model(story.nodes, story.compaction), list[str]()
    for step in story.steps:
        expected = verdict(model, step)
        written.append(text(model, step) + "  # refused" * (expected is Verdict.REFUSED))
        if expected is Verdict.TAKEN:
            model.apply(step)
    return written


def say(*said: str) -> None:
    print("\n".join(said), file=sys.stderr, flush=True)


class Series:
    def __init__(self, options: argparse.Namespace, data: Path) -> None:
        self.options, self.data = options, data
        self.tries, self.tellers = count(1), list[subprocess.Popen[bytes]]()
        sources = (Path(__file__).with_name(f"{name}.py").read_bytes() for name in RECORDERS)
        self.recorder = hashlib.sha256(b"".join(sources)).hexdigest()[:8]

    @contextmanager
    def pool(self) -> Iterator[ThreadPoolExecutor]:
        """After an interruption it waits for no story, but each ends its processes."""
        pool = ThreadPoolExecutor(self.options.jobs)
        try:
            yield pool
        finally:
            pool.shutdown(wait=False, cancel_futures=True)
            for teller in list(self.tellers):
                teller.terminate()
                teller.wait()

    def tell(self, story: Story, coordinator: str, folder: Path) -> Json:
        """In a process of its own, which has a network of its own."""
        folder = folder / coordinator
        folder.mkdir(parents=True)
        file = folder / "story.json"
        file.write_text(story.json())
        command: list[str | Path] = ["setpriv", "--pdeathsig", "KILL", "--", sys.executable]
        command += ["-m", "lab", "tell", file, "--keep", folder, "--coordinator", coordinator]
        command += ["--etcd", "quorate" if coordinator == "quorate" else "real"]
        transcript, errors = folder / "transcript.json", folder / "errors.txt"
        with transcript.open("w") as out, errors.open("w") as err:
            teller = subprocess.Popen(command, stdout=out, stderr=err)
        self.tellers.append(teller)
        teller.wait()
        for bulky in ("milvus", "group"):
            shutil.rmtree(folder / bulky, ignore_errors=True)
        told: Json = json.loads(transcript.read_text() or "{}")
        if teller.returncode != 0:
            why = told.get("failed", errors.read_text()[-2000:])
            told["failure"] = {"step": None, "what": "no story was told", "text": why}
        return {"records": [], **told}

    def reference(self, story: Story, folder: Path) -> Json:
        """What Milvus' own coordinator answers, on etcd itself."""
        if self.options.reference is None:
            return self.tell(story, "milvus", folder)
        file = self.options.reference / f"{story.seed}-{story.digest()}-{self.recorder}.json"
        if file.exists():
            return dict(json.loads(file.read_text()))
        told = self.tell(story, "milvus", folder)
        if "failure" not in told:
            file.parent.mkdir(parents=True, exist_ok=True)
            (folder / "reference.json").write_text(json.dumps(told, indent=1))
            shutil.move(folder / "reference.json", file)
        return told

    def failures(self, ours: Json | None, own: Json | None) -> list[Json]:
        """The worst first."""
        found = [ours["failure"]] if ours and "failure" in ours else []
        if ours and own:
            found += differences(ours["records"], own["records"])
        if own and "failure" in own:
            what = f"Milvus' own coordinator against the model: {own['failure']['what']}"
            found.append(own["failure"] | {"what": what, "own": True})
        return found

    def shortest(self, story: Story, failure: Json) -> Story:
        def fails(candidate: Story) -> int | None:
            folder = self.data / f"shrinking-{next(self.tries)}"
            ours = None if failure.get("own") else self.tell(candidate, "quorate", folder)
            both = failure.get("own") or failure.get("compared")
            own = self.reference(candidate, folder) if both else None
            shutil.rmtree(folder, ignore_errors=True)
            alike = (it for it in self.failures(ours, own) if it["what"] == failure["what"])
            return next((it["step"] for it in alike), None)

        story = replace(story, steps=story.steps[: failure["step"] + 1])
        return story if self.options.no_shrink else shrink(story, fails, self.options.shrink_for)

    def report(self, story: Story, failures: list[Json]) -> None:
        said = [f"seed {story.seed} FAILS"]
        said += [f"  step {it['step']}, {it['what']}: {it['text']}" for it in failures]
        if not self.options.keep:  # a race may not come again
            kept = tempfile.mkdtemp(prefix=f"quorate-seed-{story.seed}-")
            shutil.copytree(self.data / f"seed-{story.seed}", kept, dirs_exist_ok=True)
            said.append(f"  its logs are in {kept}")
        say(*said)
        if failures[0]["step"] is None:
            return
        short = self.shortest(story, failures[0])
        (self.data / f"seed-{story.seed}" / "shortest.json").write_text(short.json())
        how = f"{story.nodes} query nodes, compaction {'on' if story.compaction else 'off'}"
        said = [f"seed {story.seed} ({how}), the shortest story found for `{failures[0]['what']}`:"]
        say(*said, *(f"    {line}" for line in lines(short)))

    def run(self, found: dict[str, object]) -> None:
        told, options = stories(self.options), self.options
        if options.coordinator == "milvus" and any(story.kills for story in told):
            raise Failed("stories with kills are for Quorate alone")
        with self.pool() as pool:
            running = []
            for story in told:
                folder = self.data / f"seed-{story.seed}"
                folder.mkdir(parents=True)
                judge = None if story.kills else pool.submit(self.reference, story, folder)
                alone = options.coordinator == "milvus"
                running.append(
                    (None if alone else pool.submit(self.tell, story, "quorate", folder), judge)
                )
            records, failed, reports = list[Json](), dict[int, list[str]](), []
            for story, sides in zip(told, running, strict=True):
                ours, own = (side.result() if side else None for side in sides)
                records += (ours or own or {})["records"]
                for it in own["records"] if own else []:
                    if "late" in it:
                        where = f"seed {story.seed}, step {it['step']}, {it['call']}"
                        say(f"{where}: Milvus' own coordinator is late; at first {it['late']}")
                if failures := self.failures(ours, own):
                    failed[story.seed] = sorted(Counter(it["what"] for it in failures))
                    say(f"seed {story.seed}: {', '.join(failed[story.seed])}")
                    reports.append(pool.submit(self.report, story, failures))
                else:
                    say(f"seed {story.seed} holds")
            for report in reports:
                report.result()
        found |= {"stories": len(told), **tally(records), "failures": failed}
        if failed:
            raise Failed(f"seeds {', '.join(map(str, failed))} of {len(told)} stories fail")
        if missing := lacking(told, records):
            raise Failed(f"never provoked: {', '.join(missing)}")
