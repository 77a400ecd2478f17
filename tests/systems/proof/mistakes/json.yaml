cluster:
  nodes: { n1: "127.0.0.2:7000", n2: "127.0.0.3:7000", n3: "127.0.0.4:7000" }
  protocol:
    framing: json-lines
    kind:
      field: type
      values: { vote: vote_request, voted: vote_answer, append: append_entries, appended: append_answer }
    all: { term: term }
    vote_request: { from: id, last: { index: lastIndex, term: lastTerm } }
    vote_answer: { granted: ok }
    append_entries:
      from: id
      previous: { index: prevIndex, term: prevTerm }
      commit: commit
      entries: { each: entries, term: term, hash: command }
    append_answer: { granted: ok }
rules:
  - { from: n3, to: n1, where: { message: vote_request, port: 7000 }, do: { delay: 100ms } }
