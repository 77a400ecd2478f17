framing: { magic: RAFT, header: 8, length: u32le@4 }
body: fixed
kind:
  field: u8@8
  values: { 1: vote_request, 2: vote_answer, 3: append_entries, 4: append_answer }
all: { term: u64le@10, from: u64le@18, to: u64le@26 }
vote_request: { last: { index: u64le@34, term: u64le@42 } }
vote_answer: { granted: u8@9 }
append_entries:
  previous: { index: u64le@34, term: u64le@42 }
  commit: u64le@50
  entries: { each: bytes@58, size: { field: u32le@8, add: 12 }, term: u64le@0, hash: bytes@12 }
append_answer: { granted: u8@9, index: u64le@34 }
