"""two_terms.py FORMAT BUG [RAFTQ]: two terms of a Raft, under the rule file `setup.json`.

The bug shows only if a vote request of n3 is slow. With RAFTQ, this attaches that binary and ends
with its exit code. Without, it runs under `raftq exec`.
"""

import json
import os
import subprocess
import sys
import time
from pathlib import Path

from stage import Grpc, Lines, api, append, appended, cluster, pb, together, vote, voted

# Python's own exit code for an exception would pass for a violation.
sys.excepthook = lambda *error: (sys.__excepthook__(*error), sys.exit(70))
form, bug, *raftq = sys.argv[1:]
n1, n2, n3 = nodes = cluster()
links = {}


def link(a, b):
    if (a, b) not in links:
        new = links[a, b] = (Grpc if form == "grpc" else Lines)(a, b)
        if form == "tls":
            together((a, "logged tls", new.name, False), (b, "logged tls", new.name, True))
    return links[a, b]


def ask(a, b, term, last, ok):
    if form == "grpc":
        link(a, b).call("/kv.Raft/Vote", pb(term, nodes.index(a) + 1, *last), pb(term, ok))
    else:
        link(a, b).call(vote(term, a, last), voted(term) | {"ok": ok})


def send(a, b, term, previous, entries, commit, ok=True):
    if form == "grpc":
        entries = [pb(of, command.encode()) for of, command in entries]
        request = pb(term, nodes.index(a) + 1, *previous, entries, commit)
        link(a, b).call("/kv.Raft/Append", request, pb(term, ok))
    else:
        entries = [{"term": of, "command": command} for of, command in entries]
        request = append(term, a, previous, (), commit) | {"entries": entries}
        link(a, b).call(request, appended(term) | {"ok": ok})


def play():
    for peer in n2, n3:
        ask(n1, peer, 1, (0, 0), True)
    for peer in n2, n3:
        send(n1, peer, 1, (0, 0), [(1, "a"), (1, "b")], 0)
    send(n1, n2, 1, (2, 1), [(1, "c")], 2)
    send(n1, n2, 1, (3, 1), [], 3)
    link(n3, n1)
    asked = time.monotonic()
    ask(n3, n1, 2, (2, 1), False)
    shown = bug if time.monotonic() - asked > 0.1 else None
    if shown in ("double-vote", "lost-commit"):
        ask(n3, n1, 2, (2, 1), True)
    if shown == "lost-commit":
        send(n3, n2, 2, (2, 1), [(2, "x")], 2)
        return
    ask(n2, n1, 2, (3, 1), True)
    send(n2, n1, 2, (3, 1), [(2, "d")], 3)
    if shown == "two-leaders":
        send(n3, n1, 2, (2, 1), [], 2)
    send(n2, n3, 2, (3, 1), [(2, "d")], 3, ok=False)
    send(n2, n3, 2, (2, 1), [(1, "x" if shown == "changed-entry" else "c"), (2, "d")], 4)


if raftq:
    Path("keys.log").touch()
    tls = ["--read-tls", "--key-log=keys.log"] if form == "tls" else []
    command = [*raftq, "--rules=setup.json", *tls]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as attached:
        for line in attached.stderr:
            print(line, end="")
            if "attached to 3 nodes" in line:
                try:
                    play()
                finally:
                    attached.terminate()
    sys.exit(attached.returncode)
setup = json.loads(Path("setup.json").read_text())
url = api(os.environ["RAFTQ_URL"], "POST", "/v1/clusters", setup["cluster"])["url"]
for rule in setup["rules"]:
    api(url, "POST", "/v1/rules", rule)
play()
