//! Two snapshots of the same raftq, and the rates between them.

use raftq_api::snapshot::{LinkSeen, RuleSeen, Snapshot};
use std::collections::VecDeque;

/// The least time between the two snapshots in seconds, if possible: over less, rates fluctuate.
const APART_S: f64 = 0.95;

/// The most snapshots that are kept.
const KEPT: usize = 8;

/// The latest snapshot, and one from about a second earlier.
#[derive(Clone, Copy, Debug)]
pub struct Pair<'a> {
    /// The latest one.
    pub now: &'a Snapshot,
    /// The earlier one; none at the beginning.
    pub before: Option<&'a Snapshot>,
}

/// The latest snapshots.
#[derive(Clone, Debug, Default)]
pub struct Snapshots(VecDeque<Snapshot>);

impl Snapshots {
    /// Adds a snapshot. Removes those of another raftq, and those that are later on its clock.
    pub fn push(&mut self, look: Snapshot) {
        self.0.retain(|old| old.run == look.run && old.t_s < look.t_s);
        if self.0.len() == KEPT {
            self.0.pop_front();
        }
        self.0.push_back(look);
    }

    /// The two snapshots from which a frame is drawn.
    #[must_use]
    pub fn pair(&self) -> Option<Pair<'_>> {
        let now = self.0.back()?;
        let far = |old: &&Snapshot| now.t_s - old.t_s >= APART_S;
        let earlier = || self.0.iter().rev().skip(1);
        let before = earlier().find(far).or_else(|| earlier().last());
        Some(Pair { now, before })
    }
}

/// The traffic of a link per second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct LinkRates {
    /// Segments.
    pub packets: f64,
    /// Bytes.
    pub bytes: f64,
    /// Segments dropped. Trimmed ones are included, because their data was dropped.
    pub dropped: f64,
    /// Segments delayed.
    pub delayed: f64,
}

impl Pair<'_> {
    /// The rate per second between two counts; none until there are two snapshots.
    fn rate(&self, now: u64, before: impl FnOnce(&Snapshot) -> u64) -> Option<f64> {
        let former = self.before?;
        let seconds = self.now.t_s - former.t_s;
        // A rule that was loaded again counts from zero.
        (seconds > 0.0).then(|| now.saturating_sub(before(former)) as f64 / seconds)
    }

    /// Packets per second in the whole cluster.
    #[must_use]
    pub fn packets(&self) -> Option<f64> {
        self.rate(self.now.totals.packets, |old| old.totals.packets)
    }

    /// Messages per second that a node sends.
    #[must_use]
    pub fn messages_of(&self, node: usize) -> Option<f64> {
        let count = |look: &Snapshot| look.nodes.get(node).map_or(0, |node| node.messages);
        self.rate(count(self.now), count)
    }

    /// Messages of a kind per second.
    #[must_use]
    pub fn messages(&self, kind: &str) -> Option<f64> {
        let count = |look: &Snapshot| {
            let found = look.messages.kinds.iter().find(|seen| seen.kind == kind);
            found.map_or(0, |seen| seen.count)
        };
        self.rate(count(self.now), count)
    }

    /// The link between two nodes, if it is known.
    #[must_use]
    pub fn link(&self, from: usize, to: usize) -> Option<&LinkSeen> {
        link(self.now, from, to)
    }

    /// The traffic of a link per second.
    #[must_use]
    pub fn rates(&self, seen: &LinkSeen) -> Option<LinkRates> {
        let old = |look: &Snapshot| link(look, seen.from, seen.to).cloned().unwrap_or_default();
        Some(LinkRates {
            packets: self.rate(seen.packets, |look| old(look).packets)?,
            bytes: self.rate(seen.bytes, |look| old(look).bytes)?,
            dropped: self.rate(seen.dropped + seen.trimmed, |look| {
                let old = old(look);
                old.dropped + old.trimmed
            })?,
            delayed: self.rate(seen.delayed, |look| old(look).delayed)?,
        })
    }

    /// How often a rule acts per second; none if it has no count, or was not in the earlier
    /// snapshot.
    #[must_use]
    pub fn acts(&self, rule: &RuleSeen) -> Option<f64> {
        let acted = rule.acted?;
        let find = |look: &Snapshot| {
            look.rules.list.iter().find(|old| old.name == rule.name).and_then(|old| old.acted)
        };
        let old = find(self.before?)?;
        self.rate(acted, |_| old)
    }
}

fn link(look: &Snapshot, from: usize, to: usize) -> Option<&LinkSeen> {
    // They are sorted by sender and receiver.
    let at = look.links.binary_search_by_key(&(from, to), |seen| (seen.from, seen.to)).ok()?;
    look.links.get(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(t_s: f64, packets: u64) -> Snapshot {
        let mut look = Snapshot { t_s, run: "a".into(), ..Snapshot::default() };
        look.totals.packets = packets;
        look.links.push(LinkSeen {
            from: 0,
            to: 1,
            packets,
            bytes: 100 * packets,
            ..Default::default()
        });
        look
    }

    #[test]
    fn rates_are_over_about_a_second_and_never_negative() {
        let mut looks = Snapshots::default();
        assert!(looks.pair().is_none());
        looks.push(look(1.0, 10));
        assert_eq!(looks.pair().and_then(|pair| pair.packets()), None);
        looks.push(look(1.5, 20));
        assert_eq!(looks.pair().and_then(|pair| pair.packets()), Some(20.0));
        looks.push(look(2.0, 50));
        looks.push(look(2.5, 80));
        // From 1.5 s on, which is the latest snapshot that is a second older.
        let pair = looks.pair().expect("looks");
        assert_eq!(pair.packets(), Some(60.0));
        let rates = pair.rates(pair.link(0, 1).expect("it exists")).expect("two looks");
        assert_eq!((rates.packets, rates.bytes), (60.0, 6_000.0));
        assert!(pair.link(1, 0).is_none());
        looks.push(look(3.5, 0));
        assert_eq!(looks.pair().and_then(|pair| pair.packets()), Some(0.0));
        // Another raftq has another clock.
        looks.push(Snapshot { run: "b".into(), ..look(0.5, 7) });
        assert!(looks.pair().expect("a look").before.is_none());
    }
}
