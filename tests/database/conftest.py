"""The options of these tests."""

import pytest

from harness.options import seeds
from harness.plugin import deselect
from vectordb.processes import forget_other_groups

pytest.register_assert_rewrite("cluster", "faults", "judge")
forget_other_groups()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--seeds", default="1-20", help="of test_seeds.py, such as 7 or 1-20")
    parser.addoption("--old", nargs="+", default=[], help="released programs, for test_upgrade.py")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "seed" in metafunc.fixturenames:
        metafunc.parametrize("seed", seeds(metafunc.config.getoption("seeds")))
    if "old" in metafunc.fixturenames:
        metafunc.parametrize("old", metafunc.config.getoption("old"))


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if not config.getoption("old"):
        deselect(config, items, [it for it in items if "old" in getattr(it, "fixturenames", ())])
