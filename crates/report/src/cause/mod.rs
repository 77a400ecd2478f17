//! Goes through a run again, to show how the cluster got where it did.
//!
//! `figure.rs` shows the last steps before a violation as text, each with a picture.

mod figure;

pub(super) use figure::between;
pub use figure::{figure, time_of};

use raftq_core::observe::file::Header;
use raftq_core::observe::{ClusterState, Event, Seen};
use raftq_results::facts::{Fact, NodeState};
use raftq_results::stored_run::{MessageFile, StoredRun, TimedFact};
use raftq_results::timeline::Timeline;
use std::path::Path;

/// Something that has just happened.
#[derive(Clone, Copy, Debug)]
pub enum Moment<'a> {
    /// A message was sent, at this time of the run's clock.
    Message(u64, &'a Seen),
    /// An event.
    Event(&'a TimedFact),
}

/// Passes the messages and events of a run to `see` in their order, each with the cluster after it.
pub fn replay(run: &Path, timeline: &Timeline, mut see: impl FnMut(Moment<'_>, &ClusterState)) {
    let run = StoredRun::at(run);
    let messages = run.messages().ok();
    let header = messages
        .as_ref()
        .map(MessageFile::header)
        .filter(|it| it.nodes.len() == timeline.nodes.len());
    let lead_ns = header.map_or(0, |it| it.lead_ns);
    let start = timeline.rules_start_ns.unwrap_or(0).saturating_sub(lead_ns);
    let mut cluster =
        header.map_or_else(|| ClusterState::new(timeline.nodes.len()), Header::cluster);
    let mut events: Vec<TimedFact> = run.facts().collect();
    events.sort_by_key(|event| event.run_ns);
    let mut wire = messages.into_iter().flat_map(MessageFile::valid_events).peekable();
    let at = |event: &Event| start.saturating_add(event.at().unwrap_or_default().0);
    for event in &events {
        while let Some(line) = wire.next_if(|line| at(line) <= event.run_ns) {
            if let Some(seen) = cluster.see(&line) {
                see(Moment::Message(at(&line), seen), &cluster);
            }
        }
        let node = timeline.nodes.iter().position(|name| Some(name) == event.nodes.first());
        match (&event.fact, node) {
            (Fact::Role { role, term }, Some(node)) => cluster.hear(node, *role, *term),
            (Fact::State { state: NodeState::Down | NodeState::Removed, .. }, Some(node)) => {
                cluster.end(node);
            }
            (Fact::State { state: NodeState::Starting, .. }, Some(node)) => {
                cluster.start(node);
            }
            _ => {}
        }
        see(Moment::Event(event), &cluster);
    }
}
