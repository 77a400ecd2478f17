//! Proposals for the traffic of correct Rafts with drawn protocols. Each is judged on its own
//! capture, and on a longer one that it has not seen. `RAFTQ_CAPTURES` sets their number.

mod capture;
mod cluster;
mod wire;

use capture::Capture;
use cluster::{Cluster, Habits, Sent};
use fastrand::Rng;
use raftq_core::wire::{Kind, Message, Protocol, described};
use raftq_describe::proposal::{contradicts, propose};
use raftq_describe::recording::Recording;
use std::collections::BTreeMap;
use std::path::Path;
use tempfile::NamedTempFile;
use wire::Wire;

/// The periods of the capture for the proposal, and of the later one.
const SURVEY: usize = 3;
const LATER: usize = 10;

struct Case {
    seed: u64,
    habits: Habits,
    wire: Wire,
}

impl Case {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        Self { seed, habits: Habits::draw(&mut rng), wire: Wire::draw(&mut rng) }
    }

    fn survey(&self) -> (Recording, NamedTempFile) {
        let file = NamedTempFile::new().expect("a file");
        let capture = Capture::of(&Cluster::run(self.habits, self.seed, SURVEY), &self.wire);
        std::fs::write(&file, capture.file()).expect("a capture");
        (Recording::open(file.path(), None, None).expect("it has packets"), file)
    }

    /// The description that is proposed, and whether that is more than a draft.
    fn proposal(&self) -> (String, bool) {
        let proposal = propose(&self.survey().0, None).expect("there is always a draft");
        let file = proposal.file(Path::new("wire.pcap"), Path::new("protocol.yaml"));
        let (_, description) = file.split_once("\nprotocol:\n").expect("a description");
        (description.to_owned(), proposal.flaw.is_none())
    }

    /// Whether all messages of a run are read as they were sent, and its violations.
    fn judge(&self, protocol: Protocol, seed: u64, periods: usize) -> (bool, Vec<String>) {
        let sent = Cluster::run(self.habits, seed, periods);
        let nodes = sent.iter().map(|message| message.to + 1).max().unwrap_or(0);
        let (read, alarms) = Capture::of(&sent, &self.wire).judge(protocol, nodes);
        (read.len() == sent.len() && read.iter().zip(&sent).all(is_same), alarms)
    }
}

fn is_same((read, sent): (&Message, &Sent)) -> bool {
    let previous = read.previous.map(|it| (it.index, it.term));
    (read.kind, read.term) == (sent.kind, Some(sent.term))
        && match sent.kind {
            Kind::Append => {
                let own = (Some(sent.previous), sent.entries.len(), Some(sent.commit));
                (previous, read.entries as usize, read.commit) == own
            }
            Kind::VoteRequest => previous == Some(sent.previous),
            _ => read.granted == Some(sent.granted),
        }
}

fn compiled(description: &str) -> Protocol {
    described::for_trial(description).unwrap_or_else(|why| panic!("{why}\n{description}"))
}

#[test]
fn no_proposal_accuses_a_correct_raft_and_most_read_it_rightly() {
    let number = |name| std::env::var(name).ok().map(|it| it.parse::<u64>().expect("a number"));
    let (first, count) = (number("RAFTQ_FIRST_SEED").unwrap_or(0), number("RAFTQ_CAPTURES"));
    let (mut outcomes, mut accused) = (BTreeMap::<_, Vec<u64>>::new(), Vec::new());
    for seed in first..first + count.unwrap_or(16) {
        let case = Case::draw(seed);
        let (description, is_proven) = case.proposal();
        let mut outcome = "only a draft";
        if is_proven {
            let protocol = compiled(&description);
            let own = case.judge(protocol, seed, SURVEY);
            let later = case.judge(protocol, !seed, LATER);
            if let Some(alarm) = own.1.first().or(later.1.first()) {
                accused.push(format!("seed {seed}: {alarm}\n{description}"));
            }
            outcome = match (own.0 && later.0, description.contains("guessed: [")) {
                (true, false) => "right",
                (true, true) => "right, with a guess",
                (false, true) => "wrong or incomplete, with a guess",
                (false, false) => "wrong or incomplete",
            };
        }
        if count == Some(1) {
            println!("{:?}\n{:?}\n{description}", case.habits, case.wire);
        }
        outcomes.entry(outcome).or_default().push(seed);
    }
    for (outcome, seeds) in &outcomes {
        println!("{:4} {outcome}: {:?}", seeds.len(), &seeds[..seeds.len().min(20)]);
    }
    assert!(accused.is_empty(), "{}", accused.join("\n"));
    let right = outcomes.iter().filter(|(outcome, _)| outcome.starts_with("right"));
    let right: usize = right.map(|(_, seeds)| seeds.len()).sum();
    assert!(right as u64 * 4 >= count.unwrap_or(16) * 3, "{outcomes:?}");
}

/// The first case with gRPC whose proposal has no guess.
fn certain() -> (Case, String) {
    let all = (0..100).map(Case::draw).filter(|case| case.wire.framing == wire::Framing::Grpc);
    let mut all = all.map(|case| (case.proposal(), case));
    let found = all.find(|((text, is_proven), _)| *is_proven && !text.contains("guessed"));
    found.map(|((text, _), case)| (case, text)).expect("most have none")
}

#[test]
fn a_bug_is_a_violation_unless_that_rests_on_a_guess() {
    let (mut case, description) = certain();
    case.habits = case.habits.with_bug();
    let violates = |guessed: &str| {
        let (_, alarms) = case.judge(compiled(&format!("{description}{guessed}")), 1, LATER);
        alarms.iter().any(|alarm| alarm.starts_with("majority_commits"))
    };
    assert!(violates(""));
    assert!(!violates("  guessed: [commit]\n"));
}

#[test]
fn only_a_description_that_reads_a_field_in_another_way_contradicts_the_old_one() {
    let (case, description) = certain();
    let (recording, _file) = case.survey();
    let differs = |new: String| {
        assert_ne!(new, description);
        contradicts(&recording, compiled(&description), compiled(&new)).expect("it is read")
    };
    assert!(!differs(description.replace("name: proposal", "name: mine")));
    assert!(differs(description.replace("commit: ", "commit: 1")));
}
