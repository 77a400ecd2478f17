"""`hash` names a field that no entry has. n2 and n3 get different entries 1 of term 1."""

from stage import CONTROL, LINES, Lines, append, appended, attach, cluster, vote, voted

n1, n2, n3 = nodes = cluster()
LINES["append_entries"]["entries"]["hash"] = "command" if CONTROL else "Command"
attach(nodes, LINES)
for peer, command in (n2, "x=1"), (n3, "x=2"):
    Lines(n1, peer).call(vote(1, n1), voted(1)).call(append(1, n1, commands=[command]), appended(1))
