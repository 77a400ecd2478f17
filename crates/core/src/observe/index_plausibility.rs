//! Whether the fields that a description reads as indexes follow the logs.
//!
//! Even a wrong node commits and acknowledges only entries that exist. So a field that is mostly
//! beyond them is something else, such as a counter of messages. So is an acknowledged index that
//! mostly stays far behind the commits at all followers, such as a term.

use crate::wire::{Group, Kind, Message};
use std::collections::BTreeMap;

/// Limit of the groups whose indexes are compared.
const GROUPS_MAX: usize = 4_096;

#[derive(Debug, Default)]
pub(super) struct IndexPlausibility {
    logs: BTreeMap<Group, Log>,
    /// By how many the values beyond the end of their log outnumber the others.
    commits_beyond: i64,
    acknowledgements_beyond: i64,
    /// The same for those that have not reached half of the committed entries.
    acknowledgements_behind: i64,
}

/// The highest indexes that the messages of a group have shown.
#[derive(Debug, Default)]
struct Log {
    end: u64,
    committed: u64,
    acknowledged: u64,
}

impl Log {
    /// Some send the next index, or the length of a log that begins at 0.
    const fn is_beyond(&self, index: u64) -> bool {
        index > self.end.saturating_add(1)
    }
}

const fn weight(is_implausible: bool) -> i64 {
    if is_implausible { 1 } else { -1 }
}

impl IndexPlausibility {
    pub(super) fn read(&mut self, message: &Message) {
        let end = message.previous.map(|at| at.index.saturating_add(message.entries.into()));
        let end = end.filter(|_| message.kind.is_leaders());
        // A log counts from its first append with entries: a description may leave them out.
        if end.is_some() && message.entries > 0 && self.logs.len() < GROUPS_MAX {
            self.logs.entry(message.group).or_default();
        }
        let Some(log) = self.logs.get_mut(&message.group) else { return };
        log.end = log.end.max(end.unwrap_or(0));
        if let Some(commit) = message.commit.filter(|_| message.kind.is_leaders()) {
            self.commits_beyond += weight(log.is_beyond(commit));
            log.committed = log.committed.max(commit.min(log.end));
        }
        let accepts = message.kind == Kind::AppendResponse && message.granted != Some(false);
        if let Some(index) = message.index.filter(|_| accepts) {
            log.acknowledged = log.acknowledged.max(index);
            self.acknowledgements_beyond += weight(log.is_beyond(index));
            self.acknowledgements_behind += weight(log.acknowledged < log.committed / 2);
        }
    }

    /// Why a field is probably no index.
    pub(super) const fn doubt(&self) -> Option<&'static str> {
        if self.commits_beyond > 0 {
            Some("most values of `commit` are beyond the last entry of any log: check its path")
        } else if self.acknowledgements_beyond > 0 {
            Some("most indexes of `append_answer` are beyond the end of any log: check their path")
        } else if self.acknowledgements_behind > 0 {
            Some("most indexes of `append_answer` are far behind the commits: check their path")
        } else {
            None
        }
    }
}
