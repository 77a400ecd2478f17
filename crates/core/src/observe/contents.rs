//! Compares the content of entries with the same index and term.
//!
//! A witness gets entries without their content, and never stands for election. So where witnesses
//! are declared, a difference between two receivers counts as soon as both have stood or led.

use super::alarm::{Context, Invariant};
use super::variations::Variation;
use super::{Seen, SharedMessage, alarm_text};
use crate::packet::NodeId;
use crate::wire::Position;
use crate::wire::described::may_be_reordered;
use rustc_hash::FxHashSet;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Two appends with different content for one entry.
#[derive(Debug)]
struct Difference {
    at: Position,
    appends: [Arc<Seen>; 2],
}

/// The comparisons in one group.
#[derive(Debug, Default)]
pub(super) struct Contents {
    /// The nodes that are no witnesses.
    replicas: FxHashSet<NodeId>,
    /// The first difference between two receivers of which one may be a witness.
    excused: BTreeMap<[Option<NodeId>; 2], Difference>,
}

impl Contents {
    /// Notes that a node has stood for election, or led.
    pub(super) fn add_replica(&mut self, node: Option<NodeId>, context: &mut Context<'_>) {
        if node.is_some_and(|node| self.replicas.insert(node)) {
            let proven = self.excused.iter().filter(|(both, _)| !self.may_differ(**both));
            proven.for_each(|(_, difference)| difference.raise("", context));
        }
    }

    /// Compares the hashes of an entry in an earlier append and in this one.
    pub(super) fn compare(
        &mut self,
        at: Position,
        [known, hash]: [u64; 2],
        earlier: &Arc<Seen>,
        keep: &mut SharedMessage<'_>,
        context: &mut Context<'_>,
    ) {
        let receivers = [earlier.to, keep.seen.to];
        let is_excused = context.quirks.has_witnesses && self.may_differ(receivers);
        if !is_excused {
            context.alarms.made(Invariant::LogMatching);
        }
        if known == hash {
            return;
        }
        let difference = Difference { at, appends: [Arc::clone(earlier), keep.arc()] };
        if context.quirks.hashes_show_order && may_be_reordered(known, hash) {
            let why = "two entries differ only in an order that may be that of a map: add `proto`";
            context.alarms.leave_open(Invariant::LogMatching, why);
        } else if is_excused {
            self.excused.entry(receivers).or_insert(difference);
        } else {
            let hint = Variation::Witnesses.hint(self.may_differ(receivers), context.quirks);
            difference.raise(hint, context);
        }
    }

    /// Whether exactly one of two receivers may be a witness.
    fn may_differ(&self, receivers: [Option<NodeId>; 2]) -> bool {
        let [Some(one), Some(other)] = receivers else { return true };
        one != other && !(self.replicas.contains(&one) && self.replicas.contains(&other))
    }
}

impl Difference {
    fn raise(&self, hint: &str, context: &mut Context<'_>) {
        let Self { at: Position { index, term }, appends: [before, now] } = self;
        context.alarms.raise(Invariant::LogMatching, (*index, *term), &[before, now], || {
            format!(
                "entry {index} of term {term} differs between two appends: one of {} at {}, and \
                 one of {} at {}{}{hint}",
                context.names.sender(before),
                context.names.time(before.at),
                context.names.sender(now),
                context.names.time(now.at),
                alarm_text::group(now.message.group),
            )
        });
    }
}
