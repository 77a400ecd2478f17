"""The object behind the fixture `raftq`: binds clusters and rules to tests and fixtures."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Generator, Mapping
from dataclasses import dataclass
from typing import Any

import pytest

from . import Error, Raftq, Result, Rule, _call, _Cluster, _is_failure, _Outcome


@dataclass
class _Use:
    cluster: _Cluster
    #: The fixture that it ends with. `None`: it ends with the test.
    fixture: str | None
    #: How many of its violations have failed a test already.
    violations: int = 0
    are_all_skipped: bool = True


class Fixture(Raftq):
    """Controls the cluster of the running test."""

    def __init__(self, tests: Tests) -> None:
        super().__init__()
        self._tests = tests

    def rule(self, written: Mapping[str, object]) -> Rule:
        rule = super().rule(written)
        # pytest refuses this during a teardown. Then the rule ends with its cluster.
        with contextlib.suppress(AssertionError):
            self._tests.owner().addfinalizer(rule.end)
        return rule

    def _attach(self, settings: Mapping[str, object]) -> None:
        owner = self._tests.owner()
        fixture = None if getattr(owner, "scope", "function") == "function" else owner.fixturename
        name = "-".join(filter(None, [getattr(owner, "node", owner).name, fixture]))
        self._tests.uses.append(_Use(_Cluster(self._exec, {"name": name, **settings}), fixture))

    def _current(self) -> _Cluster | None:
        attached = [use.cluster for use in self._tests.used() if use.cluster.is_attached]
        if len(attached) > 1:
            raise Error("this test has several clusters; use one `Raftq` for each")
        return attached[0] if attached else None


class Tests:
    """A plugin that knows what is running, and judges the clusters of each test."""

    def __init__(self) -> None:
        self.uses: list[_Use] = []
        self._item: Any = None
        #: The requests of the fixtures that are being set up.
        self._requests: list[Any] = []
        #: Whether a verdict has failed this phase of the test, and not the test itself.
        self._has_judged = False

    def owner(self) -> Any:
        """The request of the fixture that is being set up, or else the test."""
        return self._requests[-1] if self._requests else self._item

    def used(self) -> list[_Use]:
        """The clusters of the running test and of its fixtures."""
        # Only the request knows what `getfixturevalue` has added.
        known = getattr(self._item, "_request", None) or self._item
        names = {None, *getattr(known, "fixturenames", ())}
        names.update(request.fixturename for request in self._requests)
        return [use for use in self.uses if use.fixture in names]

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> Generator[None, Any, None]:
        self._item = item
        self.uses = [use for use in self.uses if use.cluster.is_attached]
        yield

    @pytest.hookimpl(hookwrapper=True)
    def pytest_fixture_setup(self, request: Any) -> Generator[None, Any, None]:
        before = len(self.uses)
        self._requests.append(request)
        yield
        self._requests.pop()
        # This runs before the fixture's own teardown, while the nodes still send packets.
        for use in self.uses[before:]:
            if use.fixture == request.fixturename:
                request.addfinalizer(functools.partial(self._finish, use))

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_call(self) -> None:
        """Runs after a test that has passed, so that a violation counts as its failure."""
        for use in self.used():
            use.are_all_skipped = False
            if use.fixture is None:
                self._finish(use)
            elif use.cluster.is_attached and (new := self._new_violations(use)):
                self._fail(Result("violated", new, None))

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item, call: Any) -> Generator[None, Any, None]:
        report = (yield).get_result()
        has_judged, self._has_judged = self._has_judged, False
        if report.passed and report.when != "call":
            return
        has_failed = (report.failed and not has_judged) or (
            report.skipped and hasattr(report, "wasxfail")
        )
        outcome: _Outcome = "failed" if has_failed else "skipped" if report.skipped else "passed"
        message = call.excinfo.exconly(tryshort=True) if has_failed and call.excinfo else ""
        for use in self.used():
            use.are_all_skipped &= outcome == "skipped"
            verdict = [] if report.passed or has_judged else self._cut_short(use, item, report)
            text = "\n".join([*verdict, use.cluster.record(item.nodeid, outcome, message)])
            if report.failed and hasattr(report.longrepr, "addsection"):
                report.longrepr.addsection("raftq", text)
            elif report.failed:
                report.sections.append(("raftq", text))

    def _cut_short(self, use: _Use, item: pytest.Item, report: Any) -> list[str]:
        """Judges a cluster whose test has failed or was skipped. Returns what there is to say."""
        try:
            if not use.cluster.is_attached:
                return []
            if use.fixture is not None:
                new = self._new_violations(use)
                if new and not report.failed:
                    item.addfinalizer(functools.partial(self._fail, Result("violated", new, None)))
                return new
            result = use.cluster.detach()
        except (Error, OSError) as error:
            # Raised here, it would end pytest.
            return [str(error)]
        if not _is_failure(result, is_skipped=use.are_all_skipped):
            return []
        if not report.failed:
            item.addfinalizer(functools.partial(self._fail, result))
        return [f"raftq: {result.verdict}", *result.why]

    def _finish(self, use: _Use) -> None:
        if use.cluster.is_attached:
            result = use.cluster.detach()
            is_known = result.verdict == "violated" and use.violations > 0
            if _is_failure(result, is_skipped=use.are_all_skipped) and not is_known:
                self._fail(result)

    def _new_violations(self, use: _Use) -> list[str]:
        violations: list[str] = _call(use.cluster.url, "GET", "/v1/verdict")["violations"]
        new, use.violations = violations[use.violations :], len(violations)
        return new

    def _fail(self, result: Result) -> None:
        self._has_judged = True
        pytest.fail(str(result), pytrace=False)
