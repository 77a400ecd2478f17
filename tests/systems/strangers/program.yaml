# To be appended to go.yaml.
protocol:
  decoder: [python3, ./decode.py]
  kind: { field: Type, values: { RequestVote: vote_request, AppendEntries: append_entries } }
  id: $order
  response: response
  all: { term: Args.Term }
  vote_answer: { term: Term, granted: Success }
  append_answer: { term: Term }
