//! A recorded run of Kafka tests each invariant that applies, and violates it once it is altered.
//!
//! `tests/data/kraft/` has the record and its scenario.

use flate2::read::MultiGzDecoder;
use raftq_core::observe::{Event, Invariant, InvariantState, Seen, file};
use raftq_core::wire::change::{Change, Form, Suffrage, Tag};
use raftq_core::wire::{Kind, Member, MemberChanges, Message, Position};
use raftq_testkit_core::captures::directory;
use std::{fs, io};

#[derive(Clone)]
struct Record {
    header: file::Header,
    events: Vec<Event>,
}

impl Record {
    fn read() -> Self {
        let packed = fs::File::open(directory().join("kraft/wire.jsonl.gz")).expect("the record");
        let text = io::read_to_string(MultiGzDecoder::new(packed)).expect("text");
        let (header, events) = file::read(&text).expect("a record");
        Self { header, events }
    }

    fn judge(&self) -> Vec<(Invariant, InvariantState)> {
        let mut observer = self.header.observer().expect("its quirks");
        self.events.iter().for_each(|event| observer.see(event));
        observer.finish().invariants
    }

    fn all(&mut self, kind: Kind) -> impl DoubleEndedIterator<Item = &mut Seen> {
        self.events.iter_mut().filter_map(move |event| match event {
            Event::Seen(seen) if seen.message.kind == kind => Some(seen),
            _ => None,
        })
    }

    fn last(&mut self, kind: Kind) -> &mut Seen {
        self.all(kind).next_back().expect("such a message")
    }

    /// The last append with entries. Another follower has got them before.
    fn last_write(&mut self) -> &mut Seen {
        self.all(Kind::Append).rfind(|it| it.message.entries > 0).expect("entries")
    }

    /// The appends of the last leader.
    fn last_appends(&mut self) -> impl Iterator<Item = &mut Message> {
        let term = self.last(Kind::Append).message.term;
        self.all(Kind::Append).map(|it| &mut it.message).filter(move |it| it.term == term)
    }

    /// The first fetch of a node after it was killed.
    fn fetch_after_restart(&mut self) -> &mut Message {
        let started = self.events.iter().find_map(|event| match *event {
            Event::Started { at, node } => Some((at, node)),
            _ => None,
        });
        let (at, node) = started.expect("a restart");
        let mut fetches = self.all(Kind::AppendResponse);
        let first = fetches.find(|it| it.from == Some(node) && it.opened > Some(at));
        &mut first.expect("a fetch").message
    }
}

fn shorten(message: &mut Message, by: u64) {
    let last = message.previous.as_mut().expect("the end of a log");
    last.index = last.index.saturating_sub(by);
}

/// A follower is in the next term when entries arrive, and appends them all the same.
fn accept_late_entries(record: &mut Record) {
    let append = record.last_write().clone();
    let fetches = record.all(Kind::AppendResponse).filter(|it| it.from == append.to);
    for fetch in fetches.filter(|it| it.message.previous >= append.message.previous) {
        fetch.message.term = append.message.term.map(|term| term + 1);
    }
}

/// A new leader commits the last entry of its predecessor, and none of its own.
fn commit_earlier_term(record: &mut Record) {
    let Position { index, .. } =
        record.last_appends().find_map(|it| it.previous).expect("its first append");
    for (nth, append) in record.last_appends().enumerate() {
        append.commit = Some(index - u64::from(nth == 0));
    }
}

fn alter(record: &mut Record, invariant: Invariant) {
    match invariant {
        Invariant::ElectionSafety => {
            record.last(Kind::AppendResponse).message.kind = Kind::Heartbeat;
        }
        Invariant::OneVote => {
            let vote = record.all(Kind::VoteResponse).find(|it| it.message.granted == Some(true));
            let mut second = vote.expect("a vote").clone();
            second.message.to = Some(Member(9));
            record.events.insert(0, Event::Seen(second));
        }
        Invariant::TermsHold => record.fetch_after_restart().term = Some(1),
        Invariant::LogMatching => record.last_write().entries[0].hash ^= 1,
        Invariant::LeaderAppendOnly => record.last_write().entries[0].at.term -= 1,
        Invariant::LeaderCompleteness | Invariant::VotesUpToDate => {
            record.all(Kind::VoteRequest).for_each(|it| shorten(&mut it.message, 5));
        }
        Invariant::CommitsOwnTerm => commit_earlier_term(record),
        Invariant::MajorityElects => {
            record.all(Kind::VoteResponse).for_each(|it| it.message.granted = Some(false));
        }
        Invariant::MajorityCommits => {
            for append in record.last_appends() {
                append.commit = append.previous.map(|it| it.index + u64::from(append.entries));
            }
        }
        Invariant::AcceptsLeader => accept_late_entries(record),
        Invariant::AcceptsMatch => {
            record.last(Kind::Append).message.previous.as_mut().expect("a position").term -= 1;
        }
        Invariant::KeepsEntries => shorten(record.fetch_after_restart(), 20),
        Invariant::OneChange => {
            for kind in [Kind::Append, Kind::Snapshot] {
                record.all(kind).for_each(|it| it.message.commit = Some(1));
            }
        }
        Invariant::LeaderReacts => unreachable!("followers refuse no append"),
    }
}

fn is_violated(record: &Record, invariant: Invariant) -> bool {
    record.judge().iter().any(|it| it.0 == invariant && matches!(it.1, InvariantState::Violated(_)))
}

#[test]
fn each_invariant_holds_in_the_record_and_is_violated_in_an_altered_one() {
    let record = Record::read();
    let mut wrong = Vec::new();
    for (invariant, state) in record.judge() {
        if invariant == Invariant::LeaderReacts {
            assert!(matches!(state, InvariantState::NotMade(_)), "{state:?}");
            continue;
        }
        let mut altered = record.clone();
        alter(&mut altered, invariant);
        if !matches!(state, InvariantState::Holds(_)) || !is_violated(&altered, invariant) {
            wrong.push((invariant, state));
        }
    }
    assert_eq!(wrong, []);
}

#[test]
fn a_fetch_from_another_log_acknowledges_nothing() {
    let mut record = Record::read();
    let term = record.last(Kind::Append).message.term;
    for fetch in record.all(Kind::AppendResponse).filter(|it| it.message.term == term) {
        fetch.message.previous.as_mut().expect("the end of its log").term = 1;
    }
    assert!(is_violated(&record, Invariant::MajorityCommits));
}

#[test]
fn a_restarted_follower_may_stand_in_its_term() {
    for kind in [Kind::VoteRequest, Kind::PreVoteRequest] {
        let mut record = Record::read();
        record.fetch_after_restart().kind = kind;
        assert!(!is_violated(&record, Invariant::TermsHold));
    }
}

/// In the first term, both followers update their versions.
#[test]
fn the_same_voters_again_are_no_change() {
    let mut record = Record::read();
    for append in record.all(Kind::Append).filter(|it| it.message.term == Some(1)) {
        append.message.commit = Some(1);
    }
    assert!(!is_violated(&record, Invariant::OneChange));
}

/// Only the content of the last one is read.
#[test]
fn two_records_of_voters_in_one_append_may_be_the_same() {
    let mut record = Record::read();
    let mut appends = record.all(Kind::Append).map(|seen| &mut seen.message.member_changes);
    let changes = appends.rfind(|changes| changes.last().is_some()).expect("a change");
    changes.push(changes.indexes().last().expect("its index") + 1, changes.last());
    changes.push(changes.indexes().last().expect("its index") + 1, changes.last());
    drop(appends);
    assert!(!is_violated(&record, Invariant::OneChange));
}

/// Requests name the directory 1, and each fetch what `of_fetch` says.
fn with_directories(of_fetch: impl Fn(&Seen) -> u64) -> Record {
    let mut record = Record::read();
    for kind in [Kind::VoteRequest, Kind::Heartbeat] {
        record.all(kind).for_each(|it| it.message.directory = Some(Tag::of(1)));
    }
    record
        .all(Kind::AppendResponse)
        .for_each(|it| it.message.directory = Some(Tag::of(of_fetch(it))));
    record
}

#[test]
fn a_node_with_another_directory_counts_only_after_it_is_added_again() {
    let wiped = Record::read().events.iter().find_map(|event| match *event {
        Event::Wiped { at, node } => Some((at, node)),
        _ => None,
    });
    let (at, node) = wiped.expect("a replaced node");
    let replaced = with_directories(|it| 1 + u64::from(it.from == Some(node) && it.at > at));
    let others = with_directories(|_| 2);
    for invariant in [Invariant::MajorityElects, Invariant::MajorityCommits] {
        assert!(!is_violated(&replaced, invariant), "{invariant:?}");
        assert!(is_violated(&others, invariant), "{invariant:?}");
    }
}

/// The record as that of a static quorum, in which each leader lists these voters.
fn with_voters(of_leader: impl Fn(u64) -> Vec<u64>) -> Record {
    let mut record = Record::read();
    for Seen { message, .. } in record.all(Kind::Append) {
        let mut voters = of_leader(message.from.expect("a leader").0).into_iter().map(Tag::of);
        let voters =
            voters.try_fold(Change::new(Form::Whole), |all, it| all.with(it, Suffrage::Voter));
        message.member_changes = MemberChanges::default();
        message.member_changes.list(voters);
    }
    record
}

#[test]
fn observers_are_no_part_of_a_majority_and_may_lose_entries() {
    assert!(!is_violated(&with_voters(|_| vec![1, 2, 3]), Invariant::MajorityCommits));
    // The other voters are not seen, so they may have acknowledged.
    let mut record = with_voters(|leader| vec![leader, 8, 9]);
    let commits = record.judge().into_iter().find(|it| it.0 == Invariant::MajorityCommits);
    assert!(matches!(commits, Some((_, InvariantState::Open(_)))), "{commits:?}");
    alter(&mut record, Invariant::KeepsEntries);
    assert!(!is_violated(&record, Invariant::KeepsEntries));
}

/// The model must not conclude anything from what a gap hides.
#[test]
fn no_gap_causes_an_alarm() {
    let record = Record::read();
    for (from, len) in (0..record.events.len()).step_by(97).zip([1, 7, 60].into_iter().cycle()) {
        let mut rest = record.clone();
        for event in rest.events.iter_mut().skip(from).take(len) {
            if let Event::Seen(Seen { at, .. }) = *event {
                *event = Event::Missed { at, messages: 1 };
            }
        }
        let violated =
            rest.judge().into_iter().find(|it| matches!(it.1, InvariantState::Violated(_)));
        assert_eq!(violated, None, "{len} events from {from}");
    }
}
