"""Options, and an event loop for each test."""

import asyncio
import inspect

import pytest

from vectordb.processes import forget_other_groups

pytest.register_assert_rewrite("cluster", "faults", "judge")
forget_other_groups()

TEST_SECONDS_MAX = 600


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--seeds", default="1-20", help="of test_seeds.py, such as 7 or 1-20")
    parser.addoption("--old", nargs="+", default=[], help="released programs, for test_upgrade.py")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "seed" in metafunc.fixturenames:
        first, _, last = metafunc.config.getoption("seeds").partition("-")
        metafunc.parametrize("seed", range(int(first), int(last or first) + 1))
    if "old" in metafunc.fixturenames:
        metafunc.parametrize("old", metafunc.config.getoption("old"))


def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    test = pyfuncitem.obj
    if not inspect.iscoroutinefunction(test):
        return None
    arguments = {name: pyfuncitem.funcargs[name] for name in inspect.signature(test).parameters}
    asyncio.run(asyncio.wait_for(test(**arguments), TEST_SECONDS_MAX))
    return True
