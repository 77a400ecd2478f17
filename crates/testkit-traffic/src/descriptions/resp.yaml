framing: resp
kind: { field: 0, values: { 1: vote_request, 2: vote_answer, 3: append_entries, 4: append_answer } }
all: { term: 1, from: 2, to: 3 }
vote_request: { previous: { index: 4, term: 5 } }
vote_answer: { granted: 7 }
append_entries: { previous: { index: 4, term: 5 }, commit: 6, entries: { each: 8, term: 0, hash: 1 } }
append_answer: { granted: 7, index: 4 }
