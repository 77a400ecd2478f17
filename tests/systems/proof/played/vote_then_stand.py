"""Answers have no id, as in figure 2 of the paper. n2 votes for n1, then for itself, in term 1."""

from stage import CONTROL, LINES, Lines, append, appended, attach, cluster, vote, voted

n1, n2, n3 = nodes = cluster()
if CONTROL:
    del LINES["vote_request"]["from"], LINES["append_entries"]["from"]
attach(nodes, LINES)
Lines(n1, n2).call(vote(1, n1), voted(1))
Lines(n2, n3).call(vote(1, n2), voted(1))
for peer in n2, n3:
    Lines(n1, peer).call(append(1, n1), appended(1))
