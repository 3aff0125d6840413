"""The options of these tests."""

import pytest

import released
from harness.options import seeds
from harness.plugin import deselect
from vectordb.processes import forget_other_groups

pytest.register_assert_rewrite(
    "cluster", "demand", "faults", "judge", "tenant_faults", "tenant_seeds"
)
forget_other_groups()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--seeds", default="1-20", help="of the seeded tests, such as 7 or 1-20")
    parser.addoption("--tenants", type=int, default=60, help="collections in a seeded service")
    parser.addoption(
        "--old", nargs="+", default=[], help="released programs, each as COMMIT/quorate"
    )


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "release(since, before): only for those versions")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "seed" in metafunc.fixturenames:
        metafunc.parametrize("seed", seeds(metafunc.config.getoption("seeds")))
    if "old" in metafunc.fixturenames:
        programs = metafunc.config.getoption("old")
        for versions in metafunc.definition.iter_markers("release"):
            programs = [it for it in programs if released.is_within(it, **versions.kwargs)]
        metafunc.parametrize("old", programs or [""])


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    calls = {it: it.callspec.params for it in items if hasattr(it, "callspec")}
    deselect(config, items, [it for it, params in calls.items() if params.get("old") == ""])
