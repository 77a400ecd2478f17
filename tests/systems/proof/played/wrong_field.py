"""A correct cluster in two terms. The argument names the mistake in its description."""

import sys

from stage import LINES, Lines, append, appended, attach, cluster, vote, voted

if "swapped" in sys.argv:
    LINES["vote_request"]["last"] = {"index": "lastTerm", "term": "lastIndex"}
field = "match_index" if "default" in sys.argv else "matchIndex"
LINES["append_answer"]["index"] = {"field": field, "default": 0}
n1, n2, n3 = nodes = cluster()
attach(nodes, LINES)
for link in Lines(n1, n2), Lines(n1, n3):
    link.call(vote(1, n1), voted(1))
    link.call(append(1, n1, commands="abcde"), appended(1) | {"matchIndex": 5})
    link.call(append(1, n1, (5, 1), commit=5), appended(1) | {"matchIndex": 5})
link = Lines(n2, n3).call(vote(2, n2, (5, 1)), voted(2))
link.call(append(2, n2, (5, 1), commit=5), appended(2) | {"matchIndex": 5})
