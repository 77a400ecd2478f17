//! A response is judged by the request of its own call, whatever happened to other calls.

use super::{Frame, Interpreter, Mapper, parse, read};
use crate::observe::file::{self, Header, Writer};
use crate::observe::{Coverage, Event, Seen};
use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::{Shared, Way};
use serde_json::{Value, json};

const DESCRIPTION: &str = "framing: http
body: json
calls: { /vote: vote_request, /append: append_entries }
all: { term: term }
vote_request: { last: { index: at.0, term: at.1 } }
append_entries: { previous: { index: at.0, term: at.1 }, entries: { each: log, term: term } }
append_answer: { granted: ok }
";

/// A frame by its exchange: an append with the entry at this index, or else an acknowledgement.
type Sent = (u64, Option<u64>);

/// The follower then stands for election with a log that ends at 2. Returns whether that violates
/// `keeps_entries`, and the request that the record names for the last acknowledgement.
fn judge(frames: &[Sent]) -> (bool, Option<u64>) {
    let description = parse::description(&read(DESCRIPTION).expect("YAML")).expect("no mistake");
    let description = &*Box::leak(Box::new(description));
    let (mut mapper, mut shared) = (Mapper::new(description), Shared::default());
    let mut events = vec![Event::Members { at: Nanos::ZERO, are_changing: false }];
    let mut send = |exchange, way: Way, path: &str, body: Value| {
        let call = mapper.call(path.as_bytes(), &mut shared).expect("a call");
        let (bytes, is_response) = (body.to_string(), body["ok"] == true);
        let frame = Frame { call, exchange, ..Frame::plain(way, is_response, bytes.as_bytes()) };
        mapper.read(&frame, &mut shared, &mut |&message, entries| {
            events.push(Event::Seen(Seen {
                at: Nanos::from_secs(events.len() as u64),
                flow: 0,
                way,
                opened: Some(Nanos::ZERO),
                from: Some(NodeId::at(way.index())),
                to: Some(NodeId::at(way.other().index())),
                message,
                entries: entries.into(),
                is_withheld: false,
            }));
        });
    };
    for &(exchange, index) in frames {
        let append = |index: u64| json!({ "term": 1, "at": [index - 1, 1], "log": [{"term": 1}] });
        match index {
            Some(index) => send(Some(exchange), Way::There, "/append", append(index)),
            None => send(Some(exchange), Way::Back, "/append", json!({ "term": 1, "ok": true })),
        }
    }
    send(None, Way::Back, "/vote", json!({ "term": 2, "at": [2, 1] }));
    events.push(Event::Coverage(Coverage::default()));
    let nodes = vec![String::new(); 2];
    let header = Header { quirks: Some(description.quirks), ..Header::new("", nodes) };
    let mut writer = Writer::new(&header);
    let lines: Vec<String> = events.iter().map(|it| writer.line(it)).collect();
    let again = file::read(&format!("{}\n{}", header.line(), lines.join("\n"))).expect("a record");
    assert_eq!(again.1, events);
    let mut observer = header.observer().expect("quirks");
    for event in &events {
        observer.see(event);
    }
    let last: Value = serde_json::from_str(&lines[frames.len()]).expect("JSON");
    let is_violated = observer.alarms().iter().any(|it| it.invariant.word() == "keeps_entries");
    (is_violated, last["answers"].as_u64())
}

#[test]
fn a_call_is_checked_after_any_number_of_failed_ones() {
    for failed in [0, 1, 300, 5_000] {
        let mut frames: Vec<Sent> = (0..failed).map(|exchange| (exchange, Some(2))).collect();
        frames.extend([(failed, Some(3)), (failed, None)]);
        assert_eq!(judge(&frames), (true, Some(failed + 1)), "{failed}");
    }
}

#[test]
fn a_late_response_acknowledges_only_its_own_request() {
    assert_eq!(judge(&[(1, Some(2)), (2, Some(3)), (1, None)]), (false, Some(1)));
}

#[test]
fn a_response_in_a_stream_may_answer_any_open_request_of_that_stream() {
    assert_eq!(judge(&[(1, Some(2)), (1, Some(3)), (1, None)]), (false, None));
    let after_reset = [(1, Some(2)), (3, Some(2)), (3, None), (3, Some(3)), (3, None)];
    assert_eq!(judge(&after_reset), (true, Some(4)));
}

#[test]
fn a_stream_is_not_taken_for_a_call_after_many_other_calls() {
    let mut frames: Vec<Sent> = (1..200).map(|exchange| (exchange, Some(2))).collect();
    frames.extend([(1, Some(3)), (1, None)]);
    assert_eq!(judge(&frames), (false, None));
}

#[test]
fn responses_may_have_a_stream_of_their_own() {
    assert_eq!(judge(&[(1, Some(2)), (3, None), (1, Some(3)), (3, None)]), (true, Some(3)));
}
