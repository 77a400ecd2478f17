//! The counters of a host as numbers, and those of several hosts added up.

use raftq_core::engine::counters::{Count, Counters};
use raftq_core::engine::lateness::BOUNDS;
use raftq_core::packet::LinkId;
use raftq_datapath::arrived::Arrived;
use serde::{Deserialize, Serialize};

/// What a host has counted since the start. Links without packets are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Counted {
    rules: Vec<[u64; 7]>,
    links: Vec<(u16, [u64; 7])>,
    #[serde(default)]
    ports: Vec<(u16, [u64; 4])>,
    totals: Vec<u64>,
    late: (Vec<u64>, u64),
    arrived: Option<[u64; 4]>,
}

/// The places of counts that cannot be added.
const FIRST: usize = 2;
const LAST: usize = 3;
const ACTIVATIONS: usize = 4;
const HELD: usize = 1;
const HELD_MOST: usize = 2;

impl Counted {
    /// Forgets the counts of rules, because another table has other ones.
    pub(super) fn forget_rules(&mut self) {
        self.rules.clear();
    }

    /// Forgets held packets, because their host is lost, and releases them.
    pub(super) fn forget_held(&mut self) {
        if let Some(held) = self.totals.get_mut(HELD) {
            *held = 0;
        }
    }

    pub(super) fn of(counters: &Counters, arrived: Option<&Arrived>) -> Self {
        let link = |(i, counts): (usize, &raftq_core::engine::counters::LinkCounts)| {
            let link = LinkId::at(i);
            let copied = arrived.map_or([0; 2], |all| all.link(link).map(Count::get));
            let mut all = [0; 7];
            let both = counts.each().into_iter().map(Count::get).chain(copied);
            all.iter_mut().zip(both).for_each(|(all, count)| *all = count);
            (all != [0; 7]).then_some((link.0, all))
        };
        let ports = (0..counters.links.len()).map(LinkId::at).flat_map(|link| {
            let both = [Some(&counters.link(link).ports), arrived.map(|all| all.ports(link))];
            both.into_iter().flatten().map(move |ports| (link.0, ports.read()))
        });
        let (buckets, sum) = counters.totals.late.read();
        Self {
            rules: counters.rules.iter().map(|rule| rule.each().map(Count::get)).collect(),
            links: counters.links.iter().enumerate().filter_map(link).collect(),
            ports: ports.filter(|(_, used)| *used != [0; 4]).collect(),
            totals: counters.totals.each().map(Count::get).to_vec(),
            late: (buckets.to_vec(), sum),
            arrived: arrived.map(|all| all.totals().map(Count::get)),
        }
    }
}

/// Writes the sums of all hosts into counters.
pub(super) fn add_up(hosts: &[&Counted], counters: &Counters, arrived: &Arrived) {
    for (i, rule) in counters.rules.iter().enumerate() {
        let all = hosts.iter().filter_map(|host| host.rules.get(i));
        let mut sum = [0_u64; 7];
        for counts in all {
            for (place, (sum, count)) in sum.iter_mut().zip(counts).enumerate() {
                *sum = match place {
                    // 0 means never.
                    FIRST if *sum > 0 && *count > 0 => *count.min(sum),
                    FIRST | LAST | ACTIVATIONS => *count.max(sum),
                    _ => *sum + count,
                };
            }
        }
        set(&rule.each(), &sum);
    }
    // Each link is counted only by the host of its receiver.
    for (link, counts) in hosts.iter().flat_map(|host| &host.links) {
        let link = LinkId(*link);
        if usize::from(link.0) < counters.links.len() {
            set(&counters.link(link).each(), &counts[..5]);
            set(&arrived.link(link), &counts[5..]);
        }
    }
    for (link, used) in hosts.iter().flat_map(|host| &host.ports) {
        if let Some(counts) = counters.links.get(usize::from(*link)) {
            counts.ports.merge(*used);
        }
    }
    let totals = counters.totals.each();
    for (place, total) in totals.into_iter().enumerate() {
        let all = hosts.iter().filter_map(|host| host.totals.get(place).copied());
        total.set(if place == HELD_MOST { all.max().unwrap_or(0) } else { all.sum() });
    }
    let mut late = ([0; BOUNDS.len() + 1], 0);
    for host in hosts {
        late.0.iter_mut().zip(&host.late.0).for_each(|(sum, count)| *sum += count);
        late.1 += host.late.1;
    }
    counters.totals.late.set(late);
    for (place, total) in arrived.totals().into_iter().enumerate() {
        // A host without copies has judged all packets.
        let judged = |host: &Counted| if place == 0 { host.totals.first().copied() } else { None };
        let of = |host: &&Counted| {
            host.arrived.map_or_else(|| judged(host).unwrap_or_default(), |arrived| arrived[place])
        };
        total.set(hosts.iter().map(of).sum());
    }
}

fn set(to: &[&Count], from: &[u64]) {
    to.iter().zip(from).for_each(|(count, n)| count.set(*n));
}

/// A time as counters have it: 0 means never.
#[cfg(test)]
fn at(t: raftq_common::time::Nanos) -> u64 {
    t.0 + 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_common::time::Nanos;

    #[test]
    fn hosts_are_added_up_and_times_are_the_first_and_the_last() {
        let one = Counted {
            rules: vec![[5, 4, at(Nanos(30)), at(Nanos(70)), 2, 1, 3]],
            links: vec![(1, [10, 900, 4, 0, 0, 12, 950])],
            ports: vec![(1, [1, 0, 9, 1]), (1, [2, 1, 4, 0])],
            totals: (0..18).collect(),
            late: (vec![1; BOUNDS.len() + 1], 100),
            arrived: Some([20, 1, 0, 0]),
        };
        let other = Counted {
            rules: vec![[7, 0, at(Nanos(10)), at(Nanos(40)), 1, 0, 0]],
            links: vec![(2, [3, 60, 0, 0, 1, 3, 60])],
            arrived: None,
            ..one.clone()
        };
        let quiet = Counted { rules: vec![[0; 7]], links: Vec::new(), ..Counted::default() };
        let (counters, arrived) = (Counters::new(1, 4), Arrived::new(4));
        add_up(&[&one, &other, &quiet], &counters, &arrived);
        let rule = counters.rules[0].each().map(Count::get);
        assert_eq!(rule, [12, 4, at(Nanos(10)), at(Nanos(70)), 2, 1, 3]);
        assert_eq!(counters.link(LinkId(1)).each().map(Count::get), [10, 900, 4, 0, 0]);
        assert_eq!(counters.link(LinkId(1)).ports.read(), [3, 1, 9, 1]);
        assert_eq!(arrived.link(LinkId(2)).map(Count::get), [3, 60]);
        assert_eq!(counters.totals.held_most.get(), 2, "not at the same time");
        assert_eq!(counters.totals.unreported.get(), 34);
        assert_eq!(counters.totals.late.read(), ([2; BOUNDS.len() + 1], 200));
        assert_eq!(arrived.packets(), 20, "the other host has queued everything, and no packet");
    }
}
