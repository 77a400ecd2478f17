"""Injects faults into a Raft cluster from tests that run with pytest, or under `raftq exec`.

with Raftq() as raftq:
    raftq.attach({"n1": "127.0.0.1:7001", "n2": "127.0.0.1:7002", ...}, protocol="etcd")
    old = raftq.leader()
    with raftq.isolate(old):
        assert raftq.wait_for_leader(other_than=old)

With pytest, the fixture `raftq` takes the place of the first line. Times are in seconds.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException, HTTPResponse
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal
from urllib.parse import quote, urlencode, urlsplit

if TYPE_CHECKING:
    from typing_extensions import Self

__all__ = ["Error", "Event", "EventKind", "Raftq", "Result", "Rule", "Verdict"]

EventKind = Literal[
    "election_started", "leader_elected", "rule_started", "rule_ended", "fault_done", "violation"
]

_Outcome = Literal["passed", "failed", "skipped"]

_WAIT = 30.0
# Longer than raftq's own limit for any request, so that its error is received.
_RESPONSE_TIMEOUT = 660.0


class Error(Exception):
    """raftq has refused a request, or cannot be reached."""


@dataclass(frozen=True)
class Event:
    """Something that raftq has seen or done. Events are numbered by `n`, from 1."""

    n: int
    kind: EventKind
    rule: str
    what: str
    nodes: list[str]


@dataclass(frozen=True)
class Verdict:
    """What is known so far. Only a `Result` can say that the invariants hold."""

    verdict: Literal["no violation", "violated", "undecided"]
    violations: list[str]
    gaps: list[str]


@dataclass(frozen=True)
class Result:
    """The final verdict of a cluster. `why` has the violations, or why it is undecided."""

    verdict: Literal["holds", "violated", "undecided", "failed"]
    why: list[str]
    report: Path | None

    def __str__(self) -> str:
        report = [f"report: {self.report}"] if self.report else []
        return "\n  ".join([f"raftq: {self.verdict}", *self.why, *report])


class Rule:
    """A rule in force. It ends with its `with` block, with `end()`, or with this process."""

    def __init__(self, url: str, written: Mapping[str, object]) -> None:
        self._url = url
        added, self._connection = _hold(url, "/v1/rules", written)
        self.name: str = added["rule"]
        #: The number of the latest event before the rule, for `wait_for_event(after=...)`.
        self.event: int = added["event"]

    def end(self) -> None:
        """Returns when the rule is no longer in force."""
        if not self._connection.closed:
            with self._connection:
                _call(self._url, "DELETE", f"/v1/rules/{quote(self.name, safe='')}")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.end()


class _Cluster:
    """One attached cluster, and its rules."""

    def __init__(self, exec_url: str, settings: Mapping[str, object]) -> None:
        attached, self._connection = _hold(exec_url, "/v1/clusters", settings)
        self._exec, self._path = exec_url, f"/v1/clusters/{attached['name']}"
        self.url: str = attached["url"]
        self.rules: list[Rule] = []
        self.is_attached = True

    def detach(self) -> Result:
        self.is_attached = False
        try:
            result = _call(self._exec, "DELETE", self._path)
        finally:
            for held in [self._connection, *(rule._connection for rule in self.rules)]:
                held.close()
        report = Path(result["report"]) if result["report"] else None
        return Result(result["verdict"], result["why"], report)

    def record(self, test: str, outcome: _Outcome, message: str) -> str:
        """Sends the outcome of a test. Returns its faults and leaders, and the report, as text."""
        body = json.dumps({"test": test, "outcome": outcome, "message": message}).encode()
        try:
            with _send(self._exec, "POST", self._path, body) as response:
                seen = json.load(response)
        except (Error, OSError) as error:
            return str(error)
        return "\n".join([*seen["events"], f"report: {seen['report']}"])


class Raftq:
    """Controls one cluster. At the end of a `with` block, any verdict but `holds` is raised."""

    def __init__(self, name: str = "cluster") -> None:
        """`name` becomes part of the path of the report."""
        self._name = name
        self._exec = os.environ.get("RAFTQ_URL", "")
        if not self._exec:
            raise Error("RAFTQ_URL is not set; run the tests as `raftq exec -- pytest`")
        self._cluster: _Cluster | None = None

    def attach(
        self,
        nodes: Mapping[str, str],
        *,
        protocol: str | Mapping[str, object] | None = None,
        adapter: str | None = None,
        urls: Mapping[str, str] | None = None,
        **more: object,
    ) -> None:
        """Attaches to the nodes: their names, and the addresses at which they listen for peers.

        Messages are read by `protocol`, or by that of `adapter`. With `urls`, the adapter asks the
        nodes who leads. `more` takes the other keys of a rule file's `cluster`.
        """
        if self.is_attached:
            raise Error("raftq is attached already; use one `Raftq` for each cluster")
        optional = {"protocol": protocol, "adapter": adapter, "urls": urls}
        given = {key: value for key, value in optional.items() if value is not None}
        self._attach({"nodes": nodes, **given, **more})

    @property
    def is_attached(self) -> bool:
        return self._current() is not None

    @property
    def url(self) -> str:
        """The address of this cluster's HTTP API."""
        return self._attached().url

    def detach(self) -> Result:
        """Ends all rules, and returns the final verdict, whatever it is."""
        return self._attached().detach()

    def rule(self, written: Mapping[str, object]) -> Rule:
        """Adds a rule with the keys of a rule file. Returns when it is in force."""
        rule = Rule(self.url, written)
        self._attached().rules.append(rule)
        return rule

    def isolate(self, *nodes: str) -> Rule:
        """Cuts these nodes off from all others."""
        return self.rule({"between": [nodes, "rest"], "do": "cut"})

    def partition(self, one: str | Sequence[str], other: str | Sequence[str]) -> Rule:
        """Cuts the links between two nodes, or two sets of nodes. One side may be `clients`."""
        return self.rule({"between": [one, other], "do": "cut"})

    def delay(self, node: str, seconds: float) -> Rule:
        """Delays each packet from and to a node."""
        return self.rule({"between": [node, "rest"], "do": {"delay": _duration(seconds)}})

    def pause(self, node: str) -> Rule:
        """Stops the process of a node until the rule ends."""
        return self.rule({"node": node, "do": "pause"})

    def leader(self, timeout: float = _WAIT) -> str:
        """Waits until a node leads, and returns its name. Raises `TimeoutError` if none does."""
        leader = self.wait_for_leader(timeout=timeout)
        if leader is None:
            raise TimeoutError(f"raftq has seen no leader within {timeout} s")
        return leader

    def wait_for_leader(self, other_than: str | None = None, timeout: float = _WAIT) -> str | None:
        """Returns the name of the leader, or `None` after the timeout."""
        leader = self._wait("/v1/leader", timeout, other_than=other_than)["leader"]
        return str(leader["node"]) if leader else None

    def wait_for_event(
        self, kind: EventKind, after: int | None = None, timeout: float = _WAIT
    ) -> Event | None:
        """Returns the first event after the number `after`, or from now on; `None` if none came."""
        events = self._wait("/v1/events", timeout, kind=kind, after=after)["events"]
        first = events[0] if events else None
        return first and Event(first["n"], kind, first["rule"], first["what"], first["nodes"])

    def verdict(self) -> Verdict:
        """Returns what is known so far."""
        known = _call(self.url, "GET", "/v1/verdict")
        return Verdict(known["verdict"], known["violations"], known["gaps"])

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        result, outcome = self.detach() if self.is_attached else None, _outcome(error)
        if self._cluster:
            seen = self._cluster.record(self._name, outcome, repr(error) if error else "")
            if outcome == "failed":
                print(seen, file=sys.stderr)
        if result and _is_failure(result, is_skipped=outcome == "skipped"):
            raise AssertionError(str(result))

    def _attach(self, settings: Mapping[str, object]) -> None:
        self._cluster = _Cluster(self._exec, {"name": self._name, **settings})

    def _current(self) -> _Cluster | None:
        return self._cluster if self._cluster and self._cluster.is_attached else None

    def _attached(self) -> _Cluster:
        if not (cluster := self._current()):
            raise Error("raftq has no cluster; call `attach()` with the addresses of the nodes")
        return cluster

    def _wait(self, path: str, timeout: float, **parameters: object) -> Any:
        given = {key: value for key, value in parameters.items() if value is not None}
        query = urlencode({**given, "within": _duration(timeout)}, quote_via=quote)
        return _call(self.url, "GET", f"{path}?{query}")


def _outcome(error: BaseException | None) -> _Outcome:
    if error is None or (isinstance(error, SystemExit) and not error.code):
        return "passed"
    # These are the exceptions of pytest and unittest.
    return "skipped" if type(error).__name__ in ("Skipped", "SkipTest") else "failed"


def _is_failure(result: Result, *, is_skipped: bool) -> bool:
    """A skipped test has claimed nothing, so it is not undecided."""
    return result.verdict != "holds" and not (is_skipped and result.verdict == "undecided")


def _duration(seconds: float) -> str:
    return f"{round(seconds * 1e6)}us"


def _call(url: str, method: str, target: str) -> Any:
    with _send(url, method, target, None) as response:
        return json.load(response)


def _hold(url: str, path: str, body: Mapping[str, object]) -> tuple[Any, HTTPResponse]:
    """Creates something that ends when the returned response is closed."""
    response = _send(url, "POST", f"{path}?until=close", json.dumps(body, default=dict).encode())
    return json.loads(response.readline()), response


def _send(url: str, method: str, target: str, body: bytes | None) -> HTTPResponse:
    connection = HTTPConnection(urlsplit(url).netloc, timeout=_RESPONSE_TIMEOUT)
    try:
        connection.request(method, target, body, {"Content-Type": "application/json"})
        response = connection.getresponse()
    except (OSError, HTTPException) as error:
        connection.close()
        raise Error(f"cannot reach raftq at {url}: {error}") from error
    if response.status == 200:
        return response
    with response:
        refusal = json.load(response)
    raise Error(refusal.get("text") or f"{refusal['error']}; {refusal['way_out']}")
