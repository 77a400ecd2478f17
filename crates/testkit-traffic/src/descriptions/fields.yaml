all: { term: term, from: from, to: to }
vote_request: { last: { index: prev_index, term: prev_term } }
vote_answer: { granted: ok }
append_entries:
  previous: { index: prev_index, term: prev_term }
  commit: commit
  entries: { each: entries, term: term, hash: data }
append_answer: { granted: ok, index: prev_index }
