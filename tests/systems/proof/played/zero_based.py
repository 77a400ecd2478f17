"""The log begins at index 0, and -1 means "none". n2 is elected with an empty log after 3
commits."""

from stage import CONTROL, LINES, Lines, append, appended, attach, cluster, vote, voted

n1, n2, n3 = nodes = cluster()
none = 0 if CONTROL else -1
attach(nodes, LINES)
link = Lines(n1, n3).call(vote(1, n1, (none, none)), voted(1))
link.call(append(1, n1, (none, none), ["a", "b", "c"], none), appended(1))
link.call(append(1, n1, (none + 3, 1), [], none + 3), appended(1))
link = Lines(n2, n3).call(vote(2, n2, (none, none)), voted(2))
link.call(append(2, n2, (none, none), ["x", "y", "z"], none), appended(2))
