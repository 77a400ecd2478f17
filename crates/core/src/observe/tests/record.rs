//! The lines of a record, written and read again.

use super::super::file::{Header, Writer, line, read};
use super::super::{Coverage, Event, Seen};
use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::{Entry, Exchange, Group, Kind, Member, MemberChanges, Message, Position, Way};
use proptest::prelude::*;

fn header() -> Header {
    Header::new("etcd", vec!["n1".into(), "n2".into()])
}

prop_compose! {
    fn seen()(
        (at, flow, back, opened) in any::<(u64, u64, bool, Option<u64>)>(),
        ends in proptest::array::uniform2(proptest::option::of(0_u16..2)),
        kind in 0..Kind::ALL.len(),
        group in proptest::collection::vec(any::<u8>(), 0..24),
        [term, from, to, index] in any::<[Option<u64>; 4]>(),
        (previous, entries) in any::<(Option<(u64, u64)>, u32)>(),
        known in proptest::collection::vec(any::<(u64, u64, u64)>(), 0..4),
        (commit, granted) in any::<(Option<u64>, Option<bool>)>(),
        exchange in any::<Option<(u64, bool)>>(),
    ) -> Seen {
        Seen {
            at: Nanos(at >> 1),
            flow,
            is_withheld: back,
            way: if back { Way::Back } else { Way::There },
            opened: opened.map(|at| Nanos(at >> 1)),
            from: ends[0].map(NodeId),
            to: ends[1].map(NodeId),
            message: Message {
                kind: Kind::ALL[kind], for_read: false,
                directory: term.map(crate::wire::change::Tag::of),
                member_changes: MemberChanges::default(),
                group: Group::named(&group),
                term,
                from: from.map(Member),
                to: to.map(Member),
                previous: previous.map(|(index, term)| Position { index, term }),
                index,
                entries,
                commit,
                granted,
                exchange: exchange.map(|(number, is_shared)| Exchange { number, is_shared }),
            },
            entries: known
                .into_iter()
                .map(|(index, term, hash)| Entry { at: Position { index, term }, hash })
                .collect(),
        }
    }
}

proptest! {
    #[test]
    fn what_is_written_is_read_again(seen in seen(), lead_ns in 0..u64::MAX >> 1) {
        let (event, header) = (Event::Seen(seen), Header { lead_ns, ..header() });
        let text = format!("{}\n{}\n", header.line(), Writer::new(&header).line(&event));
        prop_assert_eq!(read(&text), Ok((header, vec![event])));
    }

    #[test]
    fn no_text_makes_it_panic(text in "\\PC*", line in "\\PC*") {
        let _ = read(&text);
        let _ = read(&format!("{}\n{line}", header().line()));
    }
}

#[test]
fn lines_look_like_this() {
    let mut message = Message::new(Kind::Append);
    (message.group, message.term) = (Group::named(b"S-R3F-a b%"), Some(4));
    (message.from, message.entries) = (Some(Member(0x69d8)), 1);
    message.previous = Some(Position { index: 7, term: 3 });
    let at = Position { index: 8, term: 4 };
    let seen = Seen {
        at: Nanos(5),
        flow: 2,
        way: Way::Back,
        opened: None,
        from: Some(NodeId(1)),
        to: None,
        message,
        entries: vec![Entry { at, hash: 0xabc }],
        is_withheld: false,
    };
    assert_eq!(
        line(&Event::Seen(seen)),
        r#"{"event":"seen","at":5,"flow":2,"way":1,"from":1,"kind":"append_entries","#.to_owned()
            + r#""group":"S-R3F-a%20b%25","term":4,"sender":"69d8","previous":[7,3],"#
            + r#""entries":1,"known":[[8,4,"abc"]]}"#
    );
    let others = [
        Event::Started { at: Nanos(1), node: NodeId(0) },
        Event::Ended { at: Nanos(2), node: NodeId(1) },
        Event::Wiped { at: Nanos(3), node: NodeId(1) },
        Event::Missed { at: Nanos(4), messages: 9 },
        Event::Delivered { at: Nanos(4), flow: 2, way: Way::Back },
        Event::ReadAll { since: Nanos(1), at: Nanos(4) },
        Event::Members { at: Nanos(4), are_changing: true },
        Event::Damaged { at: Nanos(4), node: NodeId(1) },
        Event::ClockError(Nanos(5)),
        Event::Coverage(Coverage { flows: 6, read: 100, ..Coverage::default() }),
    ];
    let mut text = header().line();
    for event in &others {
        text = text + "\n" + &line(event);
    }
    assert!(text.starts_with(r#"{"raftq_wire":5,"protocol":"etcd","nodes":["n1","n2"]}"#));
    assert_eq!(read(&text).expect("readable").1, others);
}

#[test]
fn what_is_wrong_is_said_with_its_line() {
    let said = |line: &str| {
        let text = format!("{}\n\n{line}\n", header().line());
        read(&text).expect_err("wrong").to_string()
    };
    assert_eq!(
        said(r#"{"event":"started","at":1,"node":7}"#),
        "line 3: node 7 is not one of the 2 in the header"
    );
    let early = said(r#"{"event":"started","at":-1,"node":0}"#);
    assert_eq!(early, "line 3: the time -1 is before the header's `lead_ns`");
    let seen = |rest: &str| said(&format!(r#"{{"event":"seen","at":1,"flow":1,{rest}}}"#));
    assert_eq!(seen(r#""way":0,"kind":"apend""#), r#"line 3: unknown kind "apend""#);
    assert_eq!(seen(r#""way":2,"kind":"other""#), "line 3: direction 2 is neither 0 nor 1");
    let sender = seen(r#""way":0,"kind":"other","sender":"n1""#);
    assert_eq!(sender, r#"line 3: member "n1" is not a number"#);
    assert!(seen(r#""way":0,"kind":"other","trem":1"#).contains("unknown field `trem`"));
    let typo = said(r#"{"event":"ended","at":1,"node":0,"wipped":true}"#);
    assert!(typo.starts_with("line 3: unknown field `wipped`"), "{typo}");
    let group = seen(r#""way":0,"kind":"other","group":"a%4""#);
    assert_eq!(group, r#"line 3: group "a%4": % and two hexadecimal digits"#);
    let old = r#"{"raftq_wire":9,"protocol":"etcd","nodes":[]}"#;
    let version = read(old).expect_err("another version").to_string();
    assert_eq!(version, "line 1: version 9; this raftq reads 1 to 5");
    assert!(read("").expect_err("no header").why.starts_with("not the header"));
}
