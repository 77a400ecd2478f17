"""The fixture `raftq`. pytest loads this module when the package is installed.

Outside `raftq exec`, it starts raftq before the first test, if a selected test needs it.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Generator
from typing import Any

import pytest

from . import Error, Raftq
from ._fixture import Fixture, Tests
from ._network import Network

_TESTS, _NETWORK = "raftq-tests", "raftq-network"

# Why raftq could not be started. The workers of xdist inherit it.
_ERROR = "RAFTQ_PYTEST_ERROR"

# A pytest with this variable only collects, and exits with `_NEEDED` if a test needs raftq.
_ONLY_COLLECT, _NEEDED = "RAFTQ_PYTEST_COLLECT", 77


@pytest.fixture(scope="session")
def raftq(pytestconfig: pytest.Config) -> Raftq:
    """A client for one cluster. A test fails unless Raft's invariants hold in that cluster.

    The cluster and each rule end with the test or the fixture that has added them.
    """
    if _ERROR in os.environ:
        pytest.fail(f"raftq: {os.environ[_ERROR]}", pytrace=False)
    tests = pytestconfig.pluginmanager.get_plugin(_TESTS)
    assert isinstance(tests, Tests)
    return Fixture(tests)


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Tests(), _TESTS)


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session: pytest.Session) -> None:
    config = session.config
    runs_here = not config.option.collectonly and not hasattr(config, "workerinput")
    if runs_here and _is_outside() and _is_needed(session):
        _join(config)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_setupnodes(config: pytest.Config) -> None:
    """Workers can only inherit the network, and start before any test is collected."""
    if _is_outside():
        words = [sys.executable, "-m", "pytest", "--collect-only", *config.invocation_params.args]
        env, cwd = {**os.environ, _ONLY_COLLECT: "1"}, config.invocation_params.dir
        collected = subprocess.run(words, cwd=cwd, env=env, capture_output=True, check=False)
        if collected.returncode == _NEEDED:
            _join(config)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_finish(session: pytest.Session) -> None:
    if _ONLY_COLLECT in os.environ:
        # It would report the end of this session to the IDE.
        session.config.pluginmanager.set_blocked("vscode_pytest")
        pytest.exit("collected for raftq", _NEEDED if _is_needed(session) else 0)


@pytest.hookimpl(hookwrapper=True)
def pytest_cmdline_main(config: pytest.Config) -> Generator[None, Any, None]:
    outcome = yield
    network = config.pluginmanager.get_plugin(_NETWORK)
    if isinstance(network, Network) and not outcome.excinfo:
        code = int(outcome.get_result() or 0)
        if network.close(code) != code:
            outcome.force_result(pytest.ExitCode.TESTS_FAILED)


def _is_outside() -> bool:
    return "RAFTQ_URL" not in os.environ and _ERROR not in os.environ


def _is_needed(session: pytest.Session) -> bool:
    return any(map(_needs_raftq, session.items))


def _needs_raftq(item: Any) -> bool:
    """Whether a test has the fixture, or it or one of its fixtures calls `Raftq()`."""
    known = getattr(getattr(item, "_fixtureinfo", None), "name2fixturedefs", {})
    fixtures = [fixture.func for same_name in known.values() for fixture in same_name]
    codes = (getattr(it, "__code__", None) for it in [getattr(item, "function", None), *fixtures])
    return "raftq" in known or any(code and "Raftq" in code.co_names for code in codes)


def _join(config: pytest.Config) -> None:
    try:
        network = Network(config.invocation_params.dir)
        config.pluginmanager.register(network, _NETWORK)
        network.join()
    except (Error, OSError) as error:
        os.environ[_ERROR] = str(error)
