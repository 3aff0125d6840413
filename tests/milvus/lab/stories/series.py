"""Runs many stories side by side, each on both coordinators, and sums up."""

import argparse
import hashlib
import json
import shutil
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from itertools import count
from pathlib import Path

from harness.checks import Failed
from harness.groups import Etcd, Quorate
from harness.network import run_apart
from harness.processes import Processes
from lab.stories.calls import text
from lab.stories.coverage import lacking, tally
from lab.stories.differences import differences
from lab.stories.meanwhile import Overlapping
from lab.stories.model import Model
from lab.stories.rules import Verdict, verdict
from lab.stories.shrink import shrink
from lab.stories.steps import Json, Story
from lab.stories.teller import Teller

# A kept transcript also depends on how the calls are made and their answers written down.
RECORDERS = ("calls", "client", "describe", "model", "reads", "rows", "rules", "teller")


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


def transcript(story: Story, is_ours: bool, folder: Path) -> Json:
    told: Json = {"records": []}
    try:
        with Processes(folder / "logs") as processes:
            group = (Quorate if is_ours else Etcd)(processes, folder / "group", is_ours)
            group.start()
            (Overlapping if is_ours else Teller)(story, processes, group, folder).run(told)
    except Failed as error:
        told["failure"] = {"step": None, "what": "no story was told", "text": str(error)}
    # As a kept one is read, so that both compare alike.
    return dict(json.loads(json.dumps(told)))


class Series:
    def __init__(self, options: argparse.Namespace, data: Path) -> None:
        self.options, self.data = options, data
        self.tries = count(1)
        sources = (Path(__file__).with_name(f"{name}.py").read_bytes() for name in RECORDERS)
        self.recorder = hashlib.sha256(b"".join(sources)).hexdigest()[:8]

    def tell(self, story: Story, coordinator: str, folder: Path) -> Json:
        folder = folder / coordinator
        folder.mkdir(parents=True)
        (folder / "story.json").write_text(story.json())
        told = run_apart(partial(transcript, story, coordinator == "quorate", folder))
        (folder / "transcript.json").write_text(json.dumps(told, indent=1))
        for bulky in ("milvus", "group"):
            shutil.rmtree(folder / bulky, ignore_errors=True)
        return told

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
        return shrink(story, fails, self.options.shrink_for) if self.options.shrink_for else story

    def report(self, story: Story, failures: list[Json]) -> None:
        said = [f"seed {story.seed} FAILS"]
        said += [f"  step {it['step']}, {it['what']}: {it['text']}" for it in failures]
        say(*said, f"  its logs are in {self.data / f'seed-{story.seed}'}")
        if failures[0]["step"] is None:
            return
        short = self.shortest(story, failures[0])
        (self.data / f"seed-{story.seed}" / "shortest.json").write_text(short.json())
        how = f"{story.nodes} query nodes, compaction {'on' if story.compaction else 'off'}"
        said = [f"seed {story.seed} ({how}), the shortest story found for `{failures[0]['what']}`:"]
        say(*said, *(f"    {line}" for line in lines(short)))

    def run(self, told: list[Story], found: dict[str, object]) -> None:
        alone = self.options.on_etcd
        if alone and any(story.kills for story in told):
            raise Failed("stories with kills are for Quorate alone")
        with ThreadPoolExecutor(self.options.jobs) as pool:
            running = []
            for story in told:
                folder = self.data / f"seed-{story.seed}"
                folder.mkdir(parents=True)
                judge = None if story.kills else pool.submit(self.reference, story, folder)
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
