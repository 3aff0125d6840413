"""Random calls of pymilvus, judged by a model and by Milvus' own query coordinator."""

import argparse
from pathlib import Path

import pytest

from lab.milvus import QUERY_NODES
from lab.stories import draw
from lab.stories.series import Series
from lab.stories.steps import Story

COMPACTION = {"on": (0, 1), "off": (), "even": (0,)}


@pytest.mark.defaults(count=100)
@pytest.mark.parametrize("shape", ["standalone", "separate", "kills"])
def test_random(
    shape: str, options: argparse.Namespace, work: Path, found: dict[str, object]
) -> None:
    nodes, compaction = 1 if shape == "standalone" else QUERY_NODES, COMPACTION[options.compaction]
    stories = [
        draw.story(seed, options.count, nodes, seed % 2 in compaction, shape == "kills")
        for seed in options.seeds
    ]
    if options.replay:
        stories = [Story.parse(options.replay.read_text())]
    Series(options, work).run(stories, found)
