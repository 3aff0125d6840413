"""The options of these tests."""

import pytest

from harness.options import seeds
from harness.plugin import deselect
from vectordb.processes import forget_other_groups

pytest.register_assert_rewrite(
    "cluster", "crowd", "demand", "faults", "judge", "tenant_faults", "tenant_seeds"
)
forget_other_groups()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--seeds", default="1", help="of the seeded tests, such as 7 or 1-20")
    parser.addoption("--tenants", type=int, default=60, help="collections in a seeded service")
    parser.addoption("--crowd", type=int, default=2000, help="tenants on demand; at least 200")
    parser.addoption("--old", default="", help="the last release's program, as COMMIT/quorate")


@pytest.fixture
def crowd_size(pytestconfig: pytest.Config) -> int:
    return int(pytestconfig.getoption("crowd"))


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "seed" in metafunc.fixturenames:
        metafunc.parametrize("seed", seeds(metafunc.config.getoption("seeds")))
    if "old" in metafunc.fixturenames:
        metafunc.parametrize("old", [metafunc.config.getoption("old")])


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    calls = {it: it.callspec.params for it in items if hasattr(it, "callspec")}
    deselect(config, items, [it for it, params in calls.items() if params.get("old") == ""])
