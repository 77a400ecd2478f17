//! Goes through a run again, to show how the cluster got where it did.
//!
//! ```text
//! records.rs  reads events and messages
//! cluster_state.rs  the terms, roles and logs of all nodes
//! figure.rs   the last steps before a violation, each with a picture, as text
//! ```

pub mod cluster_state;
mod figure;
pub mod records;

pub use figure::{figure, time_of};

use crate::observe::{Event, Seen};
use crate::results::facts::{Fact, NodeState};
use crate::results::timeline::Timeline;
use cluster_state::{Part, Picture};
use records::Happening;
use std::path::Path;

/// Something that has just happened.
#[derive(Clone, Copy, Debug)]
pub enum Moment<'a> {
    /// A message was sent, at this time of the run's clock.
    Message(u64, &'a Seen),
    /// An event.
    Event(&'a Happening),
}

/// Passes the messages and events of a run to `see` in their order, each with the cluster after it.
pub fn replay(run: &Path, timeline: &Timeline, mut see: impl FnMut(Moment<'_>, &Picture)) {
    let (lead_ns, group) = records::wire_header(run).map_or((0, None), |it| (it.lead_ns, it.group));
    let start = timeline.rules_start_ns.unwrap_or(0).saturating_sub(lead_ns);
    let mut picture = Picture::new(timeline.nodes.len()).of_group(group.as_deref());
    let mut events: Vec<Happening> = records::happenings(run).collect();
    events.sort_by_key(|event| event.run_ns);
    let mut wire = records::wire(run).peekable();
    let at = |event: &Event| start.saturating_add(event.at().unwrap_or_default().0);
    for event in &events {
        while let Some(line) = wire.next_if(|line| at(line) <= event.run_ns) {
            match &line {
                Event::Seen(seen) if picture.see(seen) => {
                    see(Moment::Message(at(&line), seen), &picture);
                }
                Event::Wiped { node, .. } => {
                    if let Some(node) = picture.nodes.get_mut(usize::from(node.0)) {
                        *node = cluster_state::NodeView::default();
                    }
                }
                _ => {}
            }
        }
        let node = timeline.nodes.iter().position(|name| Some(name) == event.nodes.first());
        match (&event.fact, node) {
            (Fact::Role { role, term }, Some(node)) => picture.hear(node, *role, *term),
            (Fact::State { state: NodeState::Down | NodeState::Removed }, Some(node)) => {
                picture.nodes[node].part = Part::Down;
            }
            (Fact::State { state: NodeState::Starting }, Some(node)) => {
                picture.start(node);
            }
            _ => {}
        }
        see(Moment::Event(event), &picture);
    }
}
