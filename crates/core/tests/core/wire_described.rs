//! Descriptions read what was sent, in each framing, and the same as a decoder in Rust.

use raftq_core::wire::{Entry, Kind, Message, described};
use raftq_testkit_core::captures::{Capture, Decoded, capture, made_up, names, read};
use raftq_testkit_traffic::{EMBEDDED, Framing, script};
use std::collections::{HashMap, HashSet};

#[test]
fn each_framing_gives_the_messages_that_were_sent() {
    let sent = script(30, true);
    for (name, framing) in Framing::ALL {
        let capture = made_up(name, framing.protocol(), &framing.encode(&sent));
        let (decoded, coverage) = read(&capture, &capture.segments);
        let messages: Vec<Message> =
            decoded.iter().map(|it| Message { exchange: None, ..it.message }).collect();
        assert_eq!(messages, sent, "{name}");
        assert_eq!((coverage.lost, coverage.misread, coverage.unread), (0, 0, 0), "{name}");
        let entries: Vec<&Entry> = decoded.iter().flat_map(|it| &it.entries).collect();
        assert!(entries.iter().map(|it| it.at.index).eq(1001..=1030), "{name}");
        assert_eq!(entries.iter().map(|it| it.hash).collect::<HashSet<_>>().len(), 30, "{name}");
    }
}

#[test]
fn a_response_of_http_or_grpc_has_the_exchange_of_its_request() {
    for framing in [Framing::Http, Framing::Grpc] {
        let capture = made_up("", framing.protocol(), &framing.encode(&script(200, true)));
        for pair in read(&capture, &capture.segments).0.chunks(2) {
            assert!(pair[0].message.exchange.is_some_and(|it| !it.is_shared));
            assert_eq!(pair[0].message.exchange, pair[1].message.exchange);
        }
    }
}

#[test]
fn a_description_of_the_embedded_protocol_gives_the_same_messages_as_its_decoder() {
    let protocol = described::from_yaml(EMBEDDED).unwrap_or_else(|why| panic!("{why}"));
    let (mut kinds, mut hashes) = (HashSet::new(), HashMap::new());
    for built_in in names().iter().map(|it| capture(it)).filter(|it| it.protocol.name == "embedded")
    {
        let (wanted, _) = read(&built_in, &built_in.segments);
        let capture = Capture { protocol, ..built_in };
        let (got, coverage) = read(&capture, &capture.segments);
        assert_eq!((got.len(), coverage.misread), (wanted.len(), 0), "{}", capture.name);
        for (got, wanted) in got.iter().zip(&wanted) {
            let places = |it: &Decoded| it.entries.iter().map(|it| it.at).collect::<Vec<_>>();
            // A description does not say which entries change the members.
            let member_changes = wanted.message.member_changes;
            let message = |it: &Decoded| Message { member_changes, ..it.message };
            let whole = |it: &Decoded| (it.at, it.origin, message(it), places(it));
            assert_eq!(whole(got), whole(wanted), "{}", capture.name);
            for (got, wanted) in got.entries.iter().zip(&wanted.entries) {
                assert_eq!(*hashes.entry(wanted.hash).or_insert(got.hash), got.hash);
            }
            kinds.insert(got.message.kind);
        }
    }
    // The hashes are others, but distinguish the same entries.
    assert_eq!(hashes.values().collect::<HashSet<_>>().len(), hashes.len());
    assert!(kinds.len() >= 8 && kinds.contains(&Kind::Snapshot), "{kinds:?}");
}

/// Reads writes by a description. Returns the messages, and how many did not fit it.
fn decode(description: &str, writes: &[(bool, &[u8])]) -> (Vec<Message>, u64) {
    let protocol = described::from_yaml(description).unwrap_or_else(|why| panic!("{why}"));
    let writes: Vec<_> = writes.iter().map(|(dials, bytes)| (*dials, bytes.to_vec())).collect();
    let capture = made_up("", protocol, &writes);
    let (decoded, coverage) = read(&capture, &capture.segments);
    (decoded.iter().map(|it| it.message).collect(), coverage.misread)
}

#[test]
fn a_response_takes_its_kind_and_values_from_the_request_with_its_id() {
    let description = "framing: json-lines
id: id
kind: { field: method, values: { vote: vote_request, append: append_entries }, otherwise: response }
all: { term: term }
append_entries: { from: leader, previous: { index: prev, term: term }, entries: log }
append_answer: { granted: ok, to: request.from, index: request.index }
vote_answer: { granted: ok }";
    let requests = br#"{"id":7,"method":"append","term":3,"leader":5,"prev":10,"log":[1,2]}
{"id":8,"method":"vote","term":4}
"#;
    let responses =
        br#"{"id":8,"term":4,"ok":false} {"id":7,"term":3,"ok":true} {"id":9,"ok":true}"#;
    let (messages, misread) = decode(description, &[(true, requests), (false, responses)]);
    let shown = |it: &Message| (it.kind, it.granted, it.to.map(|it| it.0), it.index);
    let wanted = [
        (Kind::VoteResponse, Some(false), None, None),
        (Kind::AppendResponse, Some(true), Some(5), Some(12)),
        (Kind::Other, None, None, None),
    ];
    assert_eq!((messages[2..].iter().map(shown).collect::<Vec<_>>(), misread), (wanted.into(), 0));
}

#[test]
fn batches_have_groups_and_long_names_stay_distinct() {
    let description = "framing: json-stream
each: batch
message: body
kind: { present: { Heartbeat: heartbeat } }
all: { term: term, group: $item.shard }";
    let item = |end| {
        format!(r#"{{"shard":"{}{end}","body":{{"Heartbeat":{{"term":2}}}}}}"#, "x".repeat(90))
    };
    let batch = format!(r#"{{"batch":[{},{},{}]}}"#, item(1), item(2), item(1));
    let (messages, _) = decode(description, &[(true, batch.as_bytes())]);
    let [a, b, c] = messages[..] else { panic!("{messages:?}") };
    assert!(a.kind == Kind::Heartbeat && a.term == Some(2) && a == c && a.group != b.group);
}

#[test]
fn nested_bytes_are_read_in_their_own_format() {
    let description = "framing: { length: varint }\nbody: protobuf\nmessage: 2.(json)\n\
                       kind: heartbeat\nall: { term: t }";
    let (messages, _) = decode(description, &[(true, b"\x0b\x08\x01\x12\x07{\"t\":9}")]);
    assert_eq!(messages, [Message { term: Some(9), ..Message::new(Kind::Heartbeat) }]);
}

#[test]
fn a_message_without_a_described_field_is_counted_and_not_guessed() {
    let description = "framing: json-lines\nkind: heartbeat\nall: { term: term }";
    let lines = b"{\"term\":2}\n{\"epoch\":2}\n{\"term\":[2]}\n";
    let (messages, misread) = decode(description, &[(true, lines)]);
    assert_eq!((messages.iter().filter(|it| it.kind == Kind::Heartbeat).count(), misread), (1, 2));
}

#[test]
fn a_kind_that_the_description_does_not_name_is_counted_unless_it_has_otherwise() {
    let lines = b"{\"is\":\"beat\",\"term\":2}\n{\"is\":\"snapshot\",\"term\":2}\n";
    for (otherwise, misread) in [("", 1), (", otherwise: other", 0)] {
        let kind = format!("kind: {{ field: is, values: {{ beat: heartbeat }}{otherwise} }}");
        let description = format!("framing: json-lines\n{kind}\nall: {{ term: term }}");
        assert_eq!(decode(&description, &[(true, lines)]).1, misread, "{otherwise}");
    }
}

#[test]
fn mistakes_are_named_with_their_keys() {
    let right = "framing: json-lines\nkind: heartbeat\nall: { term: term }";
    for (from, to, wanted) in [
        ("json-lines", "json-line", "framing: `json-line` is not valid here; did you mean"),
        ("json-lines", "http", "it needs `body`"),
        ("json-lines", "{ header: 2, length: u32be@0 }\nbody: json", "a `length` within the"),
        ("heartbeat", "vote_request", "no message is `append_entries` or `heartbeat`"),
        ("term: term", "trem: term", "all.trem: unknown key `trem`"),
        ("term: term", "from: from", "`heartbeat` needs `term`"),
        ("term: term", "term: u33@0", "`u33@0` is not a field"),
        ("term: term", "term: request.term", "is not a response"),
        ("all:", "invariants: [one_leader]\nall:", "invariants: `one_leader` is not valid here"),
    ] {
        let why = described::from_yaml(&right.replace(from, to)).expect_err(to);
        assert!(why.contains(wanted), "{to}: {why}");
    }
}

#[test]
fn the_examples_of_the_manual_compile() {
    let pages = [
        include_str!("../../../../docs/protocols.md"),
        include_str!("../../../../docs/protocol-reference.md"),
    ];
    let blocks = pages.iter().flat_map(|page| page.split("```yaml\nprotocol:\n").skip(1));
    let examples: Vec<&str> = blocks.filter_map(|rest| rest.split("```").next()).collect();
    assert_eq!(examples.len(), 4);
    for example in examples {
        described::from_yaml(example).unwrap_or_else(|why| panic!("{example}{why}"));
    }
}
