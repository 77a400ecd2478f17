"""n3 sends as a second leader of term 2, on a short connection with TLS."""

from stage import CONTROL, LINES, Lines, append, appended, attach, cluster, vote, voted

n1, n2, n3 = nodes = cluster()
attach(nodes, LINES)
links = [Lines(n1, peer).call(vote(2, n1), voted(2)) for peer in (n2, n3)]
Lines(n3, n2, tls=not CONTROL).call(append(2, n3), appended(2)).close()
for _ in range(80):
    for link in links:
        link.call(append(2, n1), appended(2))
