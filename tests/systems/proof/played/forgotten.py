"""n3 leads, and the test does not name it."""

from stage import LINES, Lines, append, appended, attach, cluster, vote, voted

n1, n2, n3 = cluster()
attach([n1, n2], LINES)
Lines(n1, n2).call(vote(1, n1), voted(1))
link = Lines(n3, n1)
for _ in range(10):
    link.call(append(2, n3), appended(2))
