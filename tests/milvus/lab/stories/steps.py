"""A story as data: what is drawn, written to a file, replayed and shrunk."""

import hashlib
import json
from dataclasses import asdict, dataclass, field
from typing import Any, Self

Json = dict[str, Any]


@dataclass(frozen=True)
class Step:
    """One call, named as in pymilvus, or several that overlap.

    A collection is meant by its number and not by its name, so that a story still makes sense
    when a rename is taken out of it.
    """

    kind: str
    on: int = 0  # the collection; 0: none
    args: Json = field(default_factory=dict)
    inner: tuple[Step, ...] = ()  # what runs at the same time

    @classmethod
    def parse(cls, data: Json) -> Self:
        inner = tuple(cls.parse(each) for each in data["inner"])
        return cls(data["kind"], data["on"], data["args"], inner)

    @property
    def collections(self) -> set[int]:
        return {self.on}.union(*(each.collections for each in self.inner)) - {0}


@dataclass(frozen=True)
class Story:
    """The steps, and the Milvus that they need."""

    seed: int
    nodes: int  # query nodes; one: a standalone Milvus
    compaction: bool
    kills: bool
    steps: tuple[Step, ...]

    @classmethod
    def parse(cls, text: str) -> Self:
        data = json.loads(text)
        return cls(**{**data, "steps": tuple(Step.parse(step) for step in data["steps"])})

    def json(self) -> str:
        return json.dumps(asdict(self))

    def digest(self) -> str:
        return hashlib.sha256(self.json().encode()).hexdigest()[:16]
