//! Scripts of messages: healthy clusters raise no alarm, and each smallest violation raises its
//! own, with the messages that prove it.
//!
//! A line of a script is one event, one second after the line before:
//!
//! ```text
//! n1>n2 vote 5 last 7/3        n1 asks n2 for its vote in term 5, its log ends at 7 in term 3
//! n2>n1 granted 5              n2 grants it; `refused 5`, `prevote 5`, `pregranted 5`,
//!                              `prerefused 5` likewise
//! n1>n2 append 5 at 7/3 + 8/5a 9/5b commit 6     entries after 7/3, each with its data
//! ... changes 9 single +n4     entry 9 adds a voter; `-n4` removes it, `?n4` is a learner;
//!                              `whole`, `enter` and `leave` are the other forms
//! n1>n2 beat 5 commit 6        a heartbeat; `snap 5 at 9/5` a snapshot, `go 5` timeout-now
//! n2>n1 took 5 9               a response to an append, and the last index of its sender's log;
//!                              `declined 5 9` likewise, `alive 5` to a heartbeat
//! n2>n3 snap 5 at 9/5 as n1    a message in the name of another node
//! n2>n1 took 5 9 posted        a message that is a call of its own
//! n1>n2 other 3                anything else
//! end n2   start n2   wipe n2  what happens to a node
//! replace n2                   a restart that raftq did not make
//! miss 3                       messages that the observer did not receive
//! members   members change     raftq has left the members as they are, or changes them
//! read   read 4                all messages were read, or all after second 4
//! n1>n2 arrives                what was withheld, which `!` marks, is delivered
//! ```
//!
//! `@k` at the end of a message names another connection of the pair, and `~` one whose beginning
//! was not seen. A connection is opened by its first message, and again after `start`.

mod bounds;
mod configurations;
mod conformance;
mod deposed;
mod evidence;
mod leaders;
mod logs;
mod losses;
mod model;
mod record;
mod replaced;
mod scripts;
mod variations;

use super::{Event, Invariant, Observer, Seen, file};
use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::change::{Change, Form, Suffrage, Tag};
use crate::wire::protocols::etcd;
use crate::wire::released::ReleasedQuirks;
use crate::wire::{Entry, Exchange, Group, Kind, Member, Message, Position, Quirks, Way};
use std::collections::HashMap;

/// With the guarantees of etcd.
const STRICT: Quirks = Quirks { guarantees: etcd::PROTOCOL.quirks.guarantees, ..Quirks::NONE };

/// Those of a description that lists no guarantees.
fn described_quirks(has_last_index: bool) -> Quirks {
    let released =
        ReleasedQuirks { is_described: true, has_last_index, ..ReleasedQuirks::default() };
    Quirks { guarantees: released.guarantees(), is_described: true, ..Quirks::NONE }
}

/// The events of a script.
fn events(script: &str) -> Vec<Event> {
    let mut flows = Flows::default();
    let lines = script.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.enumerate().map(|(i, line)| flows.event(Nanos::from_secs(i as u64 + 1), line)).collect()
}

/// The observer after a script. Checks that the events and their text give the same results.
fn watch(script: &str) -> Observer {
    watch_with(script, STRICT)
}

fn watch_with(script: &str, quirks: Quirks) -> Observer {
    let events = events(script);
    let mut observer = Observer::new().named(names()).with_quirks(quirks);
    for event in &events {
        observer.see(event);
    }
    let (_, again) = file::read(&recorded(&events)).expect("what was written can be read");
    let mut offline = Observer::new().named(names()).with_quirks(quirks);
    for event in &again {
        offline.see(event);
    }
    assert_eq!(observer.alarms(), offline.alarms(), "offline equals live");
    assert_eq!(observer.finish(), offline.finish(), "offline equals live");
    observer
}

/// The events as a file.
fn recorded(events: &[Event]) -> String {
    let header = file::Header::new("script", names()).line();
    let lines = events.iter().map(file::line);
    std::iter::once(header).chain(lines).map(|line| line + "\n").collect()
}

fn names() -> Vec<String> {
    (0..=9).map(|i| format!("n{i}")).collect()
}

/// Checks that a script raises no alarm.
fn healthy(script: &str) {
    let observer = watch(script);
    assert_eq!(observer.alarms(), &[], "{script}");
}

/// Checks that a script raises exactly one alarm, with evidence from these seconds, and this text.
fn violates(script: &str, invariant: Invariant, seconds: &[u64], said: &str) {
    let observer = watch(script);
    let found: Vec<_> = observer
        .alarms()
        .iter()
        .map(|alarm| {
            let at: Vec<u64> = alarm.evidence.iter().map(|s| s.at.0 / 1_000_000_000).collect();
            (alarm.invariant, at, alarm.said.to_string())
        })
        .collect();
    assert_eq!(found, [(invariant, seconds.to_vec(), said.to_owned())], "{script}");
}

#[derive(Default)]
struct Flows {
    /// By pair, connection and whether its beginning was not seen: its number, and when it was
    /// opened.
    known: HashMap<String, (u64, Option<Nanos>)>,
    next: u64,
}

impl Flows {
    fn event(&mut self, at: Nanos, line: &str) -> Event {
        let (line, group) = match line.split_once(" in ") {
            Some((line, group)) => (line, Group::named(group.as_bytes())),
            None => (line, Group::ONLY),
        };
        let mut words = line.split_whitespace().peekable();
        let first = words.next().expect("a word");
        let Some((from, to)) = first.split_once('>') else {
            if first == "miss" {
                return Event::Missed { at, messages: number(words.next().expect("a number")) };
            }
            match first {
                "members" => return Event::Members { at, are_changing: words.next().is_some() },
                "read" => {
                    let since = Nanos::from_secs(words.next().map_or(0, number));
                    return Event::ReadAll { since, at };
                }
                _ => {}
            }
            let node = node(words.next().expect("a node"));
            let name = format!("n{}", node.0);
            if first != "end" {
                self.known.retain(|key, _| !key.contains(&name));
            }
            return match first {
                "end" => Event::Ended { at, node },
                "start" => Event::Started { at, node },
                "replace" => Event::Replaced { at, node },
                "damage" => Event::Damaged { at, node },
                "wipe" => Event::Wiped { at, node },
                _ => panic!("{line}"),
            };
        };
        let words: Vec<&str> = words.collect();
        let (tags, words): (Vec<&str>, Vec<&str>) =
            words.into_iter().partition(|word| word.starts_with(['@', '~', '!']));
        let pair = if from < to { format!("{from}{to}") } else { format!("{to}{from}") };
        let opened = (!tags.contains(&"~")).then_some(at);
        let is_withheld = tags.contains(&"!");
        let tags: Vec<&str> = tags.into_iter().filter(|tag| *tag != "!").collect();
        let next = self.next;
        let (flow, opened) = *self.known.entry(format!("{pair}{tags:?}")).or_insert((next, opened));
        self.next += u64::from(flow == next);
        let way = if from < to { Way::There } else { Way::Back };
        if words == ["arrives"] {
            return Event::Delivered { at, flow, way };
        }
        let (message, entries) = message(&words, member(from), member(to), group);
        Event::Seen(Seen {
            at,
            flow,
            way,
            opened,
            from: Some(node(from)),
            to: Some(node(to)),
            message,
            entries,
            is_withheld,
        })
    }
}

fn node(name: &str) -> NodeId {
    NodeId(name[1..].parse().expect("n and a digit"))
}

/// Differs from the node's number, so that confusing the two fails a test.
fn member(name: &str) -> Member {
    Member(u64::from(node(name).0) + 100)
}

fn number(word: &str) -> u64 {
    word.parse().unwrap_or_else(|_| panic!("{word} is no number"))
}

/// Parses `7/3`, or `7/3x` with data.
fn position(word: &str) -> (Position, &str) {
    let (index, term) = word.split_once('/').expect("index/term");
    let digits = term.trim_end_matches(char::is_alphabetic);
    (Position { index: number(index), term: number(digits) }, &term[digits.len()..])
}

fn message(words: &[&str], from: Member, to: Member, group: Group) -> (Message, Vec<Entry>) {
    let (kind, granted) = match words[0] {
        "vote" => (Kind::VoteRequest, None),
        "granted" => (Kind::VoteResponse, Some(true)),
        "refused" => (Kind::VoteResponse, Some(false)),
        "prevote" => (Kind::PreVoteRequest, None),
        "pregranted" => (Kind::PreVoteResponse, Some(true)),
        "prerefused" => (Kind::PreVoteResponse, Some(false)),
        "append" => (Kind::Append, None),
        "took" => (Kind::AppendResponse, Some(true)),
        "declined" => (Kind::AppendResponse, Some(false)),
        "beat" => (Kind::Heartbeat, None),
        "alive" => (Kind::HeartbeatResponse, Some(true)),
        "snap" => (Kind::Snapshot, None),
        "go" => (Kind::TimeoutNow, None),
        "other" => (Kind::Other, None),
        word => panic!("{word} is no message"),
    };
    let mut message = Message { group, granted, ..Message::new(kind) };
    (message.term, message.from, message.to) = (Some(number(words[1])), Some(from), Some(to));
    let behind =
        |word: &str| words.iter().position(|other| *other == word).map(|place| words[place + 1]);
    message.previous = behind("last").or(behind("at")).map(|word| position(word).0);
    message.from = behind("as").map(member).or(message.from);
    message.exchange =
        words.contains(&"posted").then_some(Exchange { number: 0, is_shared: false });
    message.commit = behind("commit").map(number);
    if kind == Kind::AppendResponse {
        message.index = words.get(2).map(|word| number(word));
    }
    let entries = words.iter().skip_while(|word| **word != "+").skip(1);
    let entries: Vec<Entry> = entries
        .take_while(|word| word.contains('/'))
        .map(|word| {
            let (at, data) = position(word);
            Entry { at, hash: data.bytes().fold(7, |hash, b| hash * 31 + u64::from(b)) }
        })
        .collect();
    message.entries = entries.len() as u32;
    if let Some(index) = behind("changes") {
        message.member_changes.push(number(index), change(words));
    }
    (message, entries)
}

fn change(words: &[&str]) -> Option<Change> {
    let mut words = words.iter().skip_while(|word| **word != "changes").skip(2);
    let form = match *words.next()? {
        "whole" => Form::Whole,
        "single" => Form::Single,
        "enter" => Form::EnterJoint,
        "leave" => Form::LeaveJoint,
        _ => return None,
    };
    words.try_fold(Change::new(form), |change, word| {
        let suffrage = match &word[..1] {
            "+" => Suffrage::Voter,
            "?" => Suffrage::Learner,
            _ => Suffrage::Removed,
        };
        change.with(Tag::of(member(&word[1..]).0), suffrage)
    })
}
