//! Reads the events and the messages of a run, leaving out lines that are damaged.

use crate::datapath::monitor::record;
use crate::observe::Event;
use crate::observe::file::{Header, Reader};
use crate::results::directory::wire_in;
use crate::results::facts::Fact;
use crate::results::recorded::{self, Recorded};
use std::io::BufRead as _;
use std::path::Path;

/// A line of `events.jsonl`.
#[derive(Clone, Debug)]
pub struct Happening {
    /// When, on the run's clock.
    pub run_ns: u64,
    /// The rule or step.
    pub rule: String,
    /// What happened, in words.
    pub what: String,
    /// The nodes that it is about.
    pub nodes: Vec<String>,
    /// What happened, for machines.
    pub fact: Fact,
}

fn lines(path: &Path) -> impl Iterator<Item = String> + use<> {
    record::open(path).into_iter().flat_map(|file| file.lines().map_while(Result::ok))
}

/// The events that have a fact.
pub fn happenings(run: &Path) -> impl Iterator<Item = Happening> + use<> {
    recorded::read(run).into_iter().flatten().flatten().filter_map(|line| {
        let Recorded { run_ns, rule, what, nodes, fact, .. } = line;
        Some(Happening { run_ns: run_ns?, rule, what, nodes, fact: fact? })
    })
}

/// The recorded messages.
pub fn wire(run: &Path) -> impl Iterator<Item = Event> + use<> {
    let mut lines = lines(&run.join(wire_in(run)));
    let mut reader = lines.next().and_then(|first| Reader::new(&first).ok());
    lines.filter_map(move |line| reader.as_mut()?.event(&line).ok()?)
}

/// The header of the recorded messages.
#[must_use]
pub fn wire_header(run: &Path) -> Option<Header> {
    let first = lines(&run.join(wire_in(run))).next()?;
    Some(Reader::new(&first).ok()?.header().clone())
}

/// How long before the rules' clock the times of [`wire`] begin.
#[must_use]
pub fn wire_lead_ns(run: &Path) -> u64 {
    wire_header(run).map_or(0, |header| header.lead_ns)
}
