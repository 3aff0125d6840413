"""Takes steps out of a story for as long as it still fails in the same way."""

import time
from collections.abc import Callable
from dataclasses import replace

from lab.stories.model import Model
from lab.stories.rules import Verdict, verdict
from lab.stories.steps import Step, Story


def pruned(story: Story, steps: list[Step]) -> Story | None:
    """Without the steps that change nothing; None if the last one cannot be done any more."""
    model, kept = Model(story.nodes, story.compaction), list[Step]()
    for step in steps[:-1]:
        if verdict(model, step) is Verdict.TAKEN:
            model.apply(step)
            kept.append(step)
    last = steps[-1]
    exists = last.collections <= set(model.collections) or last.kind == "create_collection"
    if verdict(model, last) is Verdict.UNFIT or not (exists or len(steps) == 1):
        return None
    return replace(story, steps=(*kept, last))


def shrink(story: Story, fails: Callable[[Story], int | None], seconds: float) -> Story:
    """`story` ends with the step that failed; `fails` gives the step at which another one does.
    Each try costs a Milvus, so good guesses come before halving."""
    until, tried = time.monotonic() + seconds, {story.digest()}

    def attempt(steps: list[Step]) -> bool:
        nonlocal story
        candidate = pruned(story, steps)
        if candidate is None or candidate.digest() in tried or time.monotonic() > until:
            return False
        tried.add(candidate.digest())
        if (at := fails(candidate)) is not None:
            story = replace(candidate, steps=candidate.steps[: at + 1])
        return at is not None

    def only(wanted: Callable[[Step], bool]) -> bool:
        return attempt([*filter(wanted, story.steps[:-1]), story.steps[-1]])

    def needed(step: Step) -> bool:
        describes = step.kind.startswith(("get_", "describe_", "list_", "check_", "loading_"))
        return not describes and step.kind != "load_state"

    own = story.steps[-1].collections
    if not attempt([story.steps[-1]]):
        only(lambda it: needed(it) and (not it.collections or bool(it.collections & own)))
        only(needed)
        only(lambda it: bool(it.collections) or it.kind == "create_database")
    size = len(story.steps) // 2
    while size and time.monotonic() < until:
        end = len(story.steps) - 1
        while end > 0:
            begin = max(0, end - size)
            attempt([*story.steps[:begin], *story.steps[end:]])
            end = min(begin, len(story.steps) - 1)
        size //= 2
    return story
