"""The test gives a wrong port for n3, and isolates it. Each append still reaches n3."""

from stage import LINES, Lines, api, append, appended, attach, cluster, vote, voted

n1, n2, n3 = nodes = cluster()
url = attach(nodes, LINES, n3=f"{n3.host}:8000")
links = [Lines(n1, peer).call(vote(1, n1), voted(1)) for peer in (n2, n3)]
api(url, "POST", "/v1/rules", {"name": "isolate", "between": ["n3", "rest"], "do": "cut"})
for _ in range(30):
    for link in links:
        link.call(append(1, n1), appended(1))
print("30 appends reached n3 during its cut")
api(url, "DELETE", "/v1/rules/isolate")
