//! Reads `events.jsonl`: what was done and what happened, on the clock of the run.

use super::clocks::{Clocks, of_run};
use super::story::Micros;
use raftq_results::facts::Fact;
use raftq_results::stored_run::{Recorded, StoredRun};
use std::io;

/// The most events that are read.
const EVENTS_MAX: usize = 200_000;

/// Items this close to an event are preferred when some must be left out, in microseconds.
const NEAR: Micros = 250_000;

/// One event.
#[derive(Clone, Debug)]
pub(super) struct Event {
    /// When, since the start of the run.
    pub(super) at: Micros,
    /// The rule's name, or another source such as `wire`.
    pub(super) rule: String,
    /// In words.
    pub(super) what: String,
    /// The nodes that it is about.
    pub(super) nodes: Vec<String>,
    /// The same for programs, unless it is only a remark.
    pub(super) fact: Option<Fact>,
}

/// All events of a run.
#[derive(Debug, Default)]
pub(super) struct Events {
    /// In order of time.
    pub(super) all: Vec<Event>,
    /// How many were left out because of [`EVENTS_MAX`].
    pub(super) left_out: u64,
    /// Lines that cannot be parsed, except an incomplete last line of a killed run.
    pub(super) broken: u64,
}

impl Events {
    /// Reads the events, and sets the start of the rules' clock in `clocks` if it was unknown.
    pub(super) fn read(run: StoredRun<'_>, clocks: &mut Clocks) -> io::Result<Self> {
        let (mut lines, mut events) = (Vec::new(), Self::default());
        for line in run.events()? {
            match line {
                Some(line) if lines.len() < EVENTS_MAX => {
                    let is_clock = matches!(line.fact, Some(Fact::Clock { .. }));
                    if let (Some(run_ns), true) = (line.run_ns, is_clock || line.t_ns > 0) {
                        clocks.learn(run_ns.saturating_sub(line.t_ns));
                    }
                    lines.push(line);
                }
                Some(_) => events.left_out += 1,
                None => events.broken += 1,
            }
        }
        let event = |line: Recorded| Event {
            at: line.run_ns.map_or_else(|| clocks.of_rules(line.t_ns), of_run),
            rule: line.rule,
            what: line.what,
            nodes: line.nodes,
            fact: line.fact,
        };
        events.all = lines.into_iter().map(event).collect();
        events.all.sort_by_key(|event| event.at);
        Ok(events)
    }

    /// The nodes' names, recorded when the rules' clock started.
    pub(super) fn nodes(&self) -> Option<&[String]> {
        self.all.iter().find_map(|event| match &event.fact {
            Some(Fact::Clock { nodes }) => Some(nodes.as_slice()),
            _ => None,
        })
    }

    /// The time of day at which the run started, and the version of raftq.
    pub(super) fn run(&self) -> Option<(&str, &str)> {
        self.all.iter().find_map(|event| match &event.fact {
            Some(Fact::Run { started, raftq, .. }) => Some((started.as_str(), raftq.as_str())),
            _ => None,
        })
    }

    /// The times of the events that a reader looks for: all but changes of reported roles.
    pub(super) fn moments(&self) -> SortedTimes {
        let counts = |event: &&Event| !matches!(event.fact, Some(Fact::Role { .. }));
        SortedTimes(self.all.iter().filter(counts).map(|event| event.at).collect())
    }
}

/// Times, in order.
#[derive(Debug, Default)]
pub(super) struct SortedTimes(Vec<Micros>);

impl SortedTimes {
    /// Whether one of the times is close to `at`.
    pub(super) fn has(&self, at: Micros) -> bool {
        let from = self.0.partition_point(|moment| *moment < at - NEAR);
        self.0.get(from).is_some_and(|moment| *moment <= at + NEAR)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_results::directory::EVENTS;

    #[test]
    fn old_lines_and_new_ones_come_to_the_same_clock_and_a_cut_line_is_left_out() {
        let directory = tempfile::tempdir().expect("a directory");
        let lines = "\
            {\"t_ns\":0,\"run_ns\":500000,\"rule\":\"run\",\"what\":\"the rules' clock starts\",\
             \"fact\":{\"is\":\"clock\",\"nodes\":[\"n1\"]}}\n\
            {\"t_ns\":9000,\"rule\":\"cut\",\"what\":\"waits\"}\n\
            {\"t_ns\":4000,\"run_ns\":504000,\"rule\":\"cut\",\"what\":\"new\",\
             \"fact\":{\"is\":\"of tomorrow\"}}\n\
            {\"t_ns\":9000,\"rule\":\"cu";
        std::fs::write(directory.path().join(EVENTS), lines).expect("a file");
        let mut clocks = Clocks::default();
        let events = Events::read(StoredRun::at(directory.path()), &mut clocks).expect("readable");
        let times: Vec<Micros> = events.all.iter().map(|event| event.at).collect();
        assert_eq!(times, [500, 504, 509]);
        assert_eq!(events.nodes(), Some(&["n1".to_owned()][..]));
        assert_eq!((events.broken, events.left_out), (1, 0));
        assert!(events.all[1].fact.is_none(), "what is not known is passed over");
    }

    #[test]
    fn near_is_a_quarter_of_a_second_on_both_sides() {
        let near = SortedTimes(vec![1_000_000, 9_000_000]);
        let seen = [0, 750_000, 1_250_000, 1_250_001, 8_750_000, 9_300_000].map(|at| near.has(at));
        assert_eq!(seen, [false, true, true, false, true, false]);
    }
}
