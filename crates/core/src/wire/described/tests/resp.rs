//! A push of RESP 3 is read, and does not take the place of a response.

use super::{Mapper, parse, read};
use crate::packet::Endpoint;
use crate::wire::decoder::{Connection, Step};
use crate::wire::described::frames::Framing;
use crate::wire::{Kind, Shared, Way};

const DESCRIPTION: &str = "framing: resp
id: $order
request: { kind: { field: 0, values: { vote: vote_request, lead: heartbeat, subscribe: other } } }
response: { kind: response }
all: { term: 1 }
vote_request: { last: { index: 2, term: 3 } }
vote_answer: { granted: 0 }
";

/// The messages if this push comes before the response to a vote, and whether there is a gap.
fn messages(push: &str) -> (Vec<Kind>, bool) {
    static RESP: Framing = Framing::Resp;
    let description = parse::description(&read(DESCRIPTION).expect("YAML")).expect("no mistake");
    let ends = [1, 2].map(|port| Endpoint::new(([127, 0, 0, 1], port).into()));
    let connection = Connection { ends, dialler: Some(Way::There), whole: true };
    let mut decoder = RESP.decoder(&connection, Mapper::new(Box::leak(Box::new(description))));
    let (mut shared, mut kinds) = (Shared::default(), Vec::new());
    let values = [(Way::There, "*4 +vote :2 :5 :1"), (Way::Back, push), (Way::Back, "*2 #t :2")];
    for (way, value) in values {
        for line in value.split(' ').map(|line| format!("{line}\r\n")) {
            let step = decoder.step(way, line.as_bytes(), &mut shared, &mut |message, _| {
                kinds.push(message.kind);
            });
            assert!(matches!(step, Step::Took(len) if len == line.len()), "{line}");
        }
    }
    (kinds, shared.unread.is_some())
}

#[test]
fn a_response_after_a_push_finds_its_request() {
    let kinds = vec![Kind::VoteRequest, Kind::Heartbeat, Kind::VoteResponse];
    assert_eq!(messages(">2 +lead :1"), (kinds, false));
}

#[test]
fn a_response_after_a_subscription_is_a_gap() {
    let kinds = vec![Kind::VoteRequest, Kind::Other, Kind::Other];
    assert_eq!(messages(">3 +subscribe +channel :1"), (kinds, true));
}
