#!/usr/bin/env python3
"""A key-value server on PySyncObj, for the adapter beside this file.

Any node answers, and hands calls on to the leader. The requests are those of the server in
../hashicorp/main.go.
"""

import argparse
import json
import os
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, SyncObjConsumer, replicated

# With these error codes a call never entered a log; after any other it may still take effect.
NOT_DONE = {
    FAIL_REASON.QUEUE_FULL,
    FAIL_REASON.MISSING_LEADER,
    FAIL_REASON.NOT_LEADER,
    FAIL_REASON.REQUEST_DENIED,
}

# The library's number for the state of a leader.
LEADER = 2

# The time limit of a call, s. Its client gets an answer by then in any case.
LIMIT_S = 10

# How long a follower may take to catch up before leadership is transferred to it, s.
CAUGHT_UP_S = 4


class Store(SyncObjConsumer):
    """The replicated state: keys with their values. Reads go through the log as well."""

    def __init__(self):
        # Attributes set before this call are not part of snapshots.
        super().__init__()
        self.keys = {}

    def local_read(self, key):
        return {"done": True, "value": self.keys.get(key)}

    def local_list(self, prefix):
        found = sorted(item for item in self.keys.copy().items() if item[0].startswith(prefix))
        return {"done": True, "keys": [{"key": key, "value": value} for key, value in found]}

    @replicated
    def read(self, key):
        return self.local_read(key)

    @replicated
    def list(self, prefix):
        return self.local_list(prefix)

    @replicated
    def write(self, key, value):
        self.keys[key] = value
        return {"done": True}

    @replicated
    def cas(self, key, old, value):
        if self.keys.get(key) != old:
            return {"done": False}
        self.keys[key] = value
        return {"done": True}

    @replicated
    def create(self, key, value):
        if key in self.keys:
            return {"done": False}
        self.keys[key] = value
        return {"done": True}

    @replicated
    def remove(self, key):
        return {"done": self.keys.pop(key, None) is not None}


class Failed(Exception):
    """Why PySyncObj did not do what it was asked; the reason is none after a time-out."""

    def __init__(self, reason):
        super().__init__(f"PySyncObj: reason {reason}" if reason else "no response in time")
        self.outcome = "not done" if reason in NOT_DONE else "unknown"


def wait(function, *args):
    """Calls one of PySyncObj's functions that report by callback, and returns the result."""
    ended, outcome = threading.Event(), []

    def report(result, reason):
        outcome[:] = [result, reason]
        ended.set()

    function(*args, callback=report)
    if not ended.wait(LIMIT_S):
        raise Failed(None)
    if outcome[1] != FAIL_REASON.SUCCESS:
        raise Failed(outcome[1])
    return outcome[0]


def call(asked):
    do, key = asked["do"], asked["key"]
    if do in ("read", "list") and asked.get("local"):
        return getattr(store, f"local_{do}")(key)
    if do in ("read", "list", "remove"):
        return wait(getattr(store, do), key)
    if do in ("write", "create"):
        return wait(getattr(store, do), key, asked["value"])
    if do == "cas":
        return wait(store.cas, key, asked["from"], asked["value"])
    raise ValueError(f"there is no call {do!r}")


def admin(asked):
    do, peer = asked["do"], asked.get("peer")
    if do == "add" and peer not in members():
        wait(cluster.addNodeToCluster, peer)
    elif do == "remove" and peer == own.peer:
        # A leader cannot remove itself: the next leader has to do it.
        hand_over(None)
        raise Failed(FAIL_REASON.NOT_LEADER)
    elif do == "remove" and peer in members():
        wait(cluster.removeNodeFromCluster, peer)
    elif do == "transfer" and not (peer == own.peer and status()["leads"]):
        hand_over(peer)
    elif do == "compact":
        cluster.forceLogCompaction()
    elif do not in ("add", "remove", "transfer"):
        raise ValueError(f"there is no admin call {do!r}")
    return {"done": True}


def hand_over(peer):
    """Hands leadership to a node, or to any. It is denied while that node has not the whole log,
    which under load is most of the time."""
    begin = time.monotonic()
    while True:
        if not status()["leads"]:
            raise Failed(FAIL_REASON.NOT_LEADER)
        try:
            return wait(cluster.transferLeadership, peer)
        except Failed:
            if time.monotonic() - begin > CAUGHT_UP_S:
                raise
            time.sleep(0.002)


def members():
    return {own.peer, *(node.id for node in cluster.otherNodes)}


def status():
    found = cluster.getStatus()
    leader = next((one.name for one in nodes.values() if one.peer == str(found["leader"])), None)
    # The library stores a later term before it stops leading, and this thread can look in between.
    leads = leader == own.name and found["raft_term"] == elected.term
    return {
        "name": own.name,
        "leads": leads,
        "leader": leader if leads or leader != own.name else None,
        "term": found["raft_term"],
    }


def state_changed(_old: int, new: int) -> None:
    if new == LEADER:
        elected.term = cluster.getStatus()["raft_term"]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def do_GET(self):
        if self.path == "/members":
            known = [vars(node) for node in nodes.values() if node.peer in members()]
            self.answer(200, {"members": known})
        else:
            self.answer(200, status())

    def do_POST(self):
        try:
            asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            self.answer(200, admin(asked) if self.path == "/admin" else call(asked))
        except Failed as error:
            self.answer(503, {"error": str(error), "outcome": error.outcome})
        except (KeyError, ValueError) as error:
            self.answer(400, {"error": str(error), "outcome": "not done"})

    def answer(self, code, body):
        text = json.dumps(body).encode()
        self.send_response(code)
        self.send_header("Content-Length", str(len(text)))
        try:
            self.end_headers()
            self.wfile.write(text)
        except ConnectionError:
            self.close_connection = True  # The client did not wait for the answer.


def node(text):
    name, peer, client = text.split("/")
    return argparse.Namespace(name=name, peer=peer, client=client)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--name", required=True, help="this node's name")
parser.add_argument("--data", required=True, help="the folder for its log and snapshots")
parser.add_argument("--nodes", required=True, help="all that may be members: NAME/PEER/CLIENT,...")
parser.add_argument("--members", required=True, help="the names of those that are: NAME,...")
parser.add_argument("--snapshot-every", type=int, default=5000, help="entries between snapshots")
args = parser.parse_args()
nodes = {one.name: one for one in map(node, args.nodes.split(","))}
own = nodes[args.name]
os.makedirs(args.data, exist_ok=True)
elected = argparse.Namespace(term=None)
conf = SyncObjConf(
    onStateChanged=state_changed,
    journalFile=os.path.join(args.data, "journal"),
    fullDumpFile=os.path.join(args.data, "snapshot"),
    logCompactionMinEntries=args.snapshot_every,
    # Fail at once if there is no leader, so that the client tries the next node.
    commandsWaitLeader=False,
    dynamicMembershipChange=True,
    # Send entries every 20 ms instead of every 100 ms.
    appendEntriesPeriod=0.02,
    autoTickPeriod=0.01,
    # By default a node that was unreachable is dialled only every 5 s.
    connectionRetryTime=0.5,
)
others = [nodes[name].peer for name in args.members.split(",") if name != own.name]
store = Store()
cluster = SyncObj(own.peer, others, conf, consumers=[store])
host, port = own.client.rsplit(":", 1)
ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
