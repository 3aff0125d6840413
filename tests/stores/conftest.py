"""The options that name a released binary, and that choose storms."""

import pytest

from harness.options import positive, seeds
from weather import loads


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--old", metavar="BINARY", help="the program of an earlier release")
    parser.addoption("--seeds", type=seeds, default="0-5", help="of the storms, such as 1-20")
    parser.addoption("--seconds", type=positive, default=60, help="of each storm")
    parser.addoption("--loads", type=loads, help="only these loads, such as undo,events")
    parser.addoption("--value-bytes", type=positive, help="of the keys that fill the store")
