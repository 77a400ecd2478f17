"""The fixture `raftq`. pytest loads this module when the package is installed."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from . import Raftq, Result

_CLIENT = pytest.StashKey[Raftq]()
_RESULT = pytest.StashKey["Result | Exception"]()


@pytest.fixture
def raftq(request: pytest.FixtureRequest) -> Iterator[Raftq]:
    """A client for one cluster. The test fails unless Raft's invariants hold in that cluster."""
    client = request.node.stash[_CLIENT] = Raftq(request.node.name)
    yield client
    if _RESULT in request.node.stash:
        result = request.node.stash[_RESULT]
        if isinstance(result, Exception):
            raise result
        _judge(result)


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    """Runs after the test and before its teardown, so that a violation counts as its failure."""
    if _CLIENT in item.stash and item.stash[_CLIENT].is_attached:
        _judge(item.stash[_CLIENT].detach())


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_teardown(item: pytest.Item) -> None:
    """Detaches after a test that failed or was skipped, while its nodes still send packets."""
    if _CLIENT in item.stash and item.stash[_CLIENT].is_attached:
        try:
            item.stash[_RESULT] = item.stash[_CLIENT].detach()
        except Exception as error:  # noqa: BLE001
            # Raised here, it would keep the fixtures from being torn down.
            item.stash[_RESULT] = error


def _judge(result: Result) -> None:
    if result.verdict != "holds":
        pytest.fail(str(result), pytrace=False)
