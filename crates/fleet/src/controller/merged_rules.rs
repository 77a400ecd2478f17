//! Rules that are active on several hosts, as one: a rule begins when it is active on every host
//! that it concerns, and ends when it has ended on all of them. Pure.

use raftq_common::number::to_u16;
use raftq_common::time::Nanos;
use raftq_core::engine::Edge;
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;

/// What one host has reported about a rule.
#[derive(Clone, Copy, Debug, Default)]
struct HostRuleState {
    active: bool,
    /// Whether it has ended there since it was last reported active.
    has_ended: bool,
    /// Whether it has begun there since it was last reported active.
    has_begun: bool,
    /// When it last began there.
    began: Option<Nanos>,
    /// When it last began or ended there.
    at: Option<Nanos>,
}

/// The state of one rule.
#[derive(Clone, Debug)]
struct Merged {
    /// One for each host; `None` if the rule concerns none of its nodes, or the host is lost.
    there: Vec<Option<HostRuleState>>,
    /// Whether it counts as active.
    active: bool,
    /// The host that was the last to report its beginning, and the time there.
    began_last: Option<(usize, Nanos)>,
}

/// A rule that began or ended on all hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FleetEdge {
    pub(super) edge: Edge,
    /// How long after the first host the last one followed.
    pub(super) spread: Nanos,
}

/// The rules of one table.
#[derive(Clone, Debug)]
pub(super) struct Rules(Vec<Merged>);

impl Rules {
    /// `hosts` has the nodes of each host, and `active` the rules that are active there; `None` for
    /// a lost host.
    pub(super) fn new(table: &Table, hosts: &[Vec<NodeId>], active: &[Option<Vec<u16>>]) -> Self {
        let merged = |(i, rule): (usize, &raftq_core::rules::table::Rule)| {
            // Packets are judged where they arrive.
            let concerns = |local: &Vec<NodeId>| {
                rule.links.iter().any(|link| local.contains(&link.ends(table.nodes.len()).1))
            };
            let is_local = hosts.iter().any(concerns);
            let there = hosts.iter().zip(active).map(|(local, active)| {
                let active = active.as_ref()?.iter().any(|rule| usize::from(*rule) == i);
                let there = HostRuleState { active, ..HostRuleState::default() };
                (concerns(local) || !is_local).then_some(there)
            });
            let mut merged = Merged { there: there.collect(), active: false, began_last: None };
            merged.active = merged.all(|there| there.active);
            merged
        };
        Self(table.rules.iter().enumerate().map(merged).collect())
    }

    /// The rules that are active now.
    pub(super) fn active(&self) -> Vec<u16> {
        let open = self.0.iter().enumerate().filter(|(_, rule)| rule.active);
        open.map(|(i, _)| to_u16(i)).collect()
    }

    /// A host has reported that a rule began or ended. Returns what that means for all.
    pub(super) fn edge(&mut self, host: usize, edge: Edge) -> Vec<FleetEdge> {
        // The report of the adoption has the active rules.
        if edge.by_adoption {
            return Vec::new();
        }
        let Some(rule) = self.0.get_mut(usize::from(edge.rule)) else { return Vec::new() };
        let Some(Some(there)) = rule.there.get_mut(host) else { return Vec::new() };
        there.active = edge.active;
        there.has_ended |= !edge.active;
        there.at = Some(edge.at);
        if edge.active {
            there.has_begun = true;
            there.began = there.at;
        }
        let all = rule.news(edge);
        if all.iter().any(|one| one.edge.active) {
            rule.began_last = Some((host, edge.at));
        }
        all
    }

    /// Whether a rule has begun on another host, and on this one not before `at`. Its beginning
    /// here may be reported before or after this call.
    pub(super) fn is_second(&self, rule: usize, host: usize, at: Nanos) -> bool {
        let Merged { there, began_last, .. } = &self.0[rule];
        let others = || there.iter().enumerate().filter(|(i, _)| *i != host).filter_map(|it| *it.1);
        let is_awaited = there[host].is_some_and(|own| !own.has_begun || own.began == Some(at));
        let has_completed = *began_last == Some((host, at)) && others().next().is_some();
        has_completed || (is_awaited && others().any(|other| other.has_begun))
    }

    /// A host is lost. Returns the rules that only waited for it.
    pub(super) fn lose(&mut self, host: usize) -> Vec<FleetEdge> {
        let mut all = Vec::new();
        for (i, rule) in self.0.iter_mut().enumerate() {
            rule.there[host] = None;
            let at = rule.there.iter().flatten().filter_map(|there| there.at).max();
            let at = at.unwrap_or_default();
            all.extend(rule.news(Edge::end(to_u16(i), at)));
        }
        all
    }
}

impl Merged {
    fn all(&self, is_so: impl Fn(&HostRuleState) -> bool) -> bool {
        self.there.iter().flatten().next().is_some() && self.there.iter().flatten().all(is_so)
    }

    fn news(&mut self, edge: Edge) -> Vec<FleetEdge> {
        let mut all = Vec::new();
        if self.active && self.all(|there| there.has_ended) {
            self.active = false;
            all.push(self.on_all(edge, false));
        }
        // A short rule may have ended on one host before the news of another one has come.
        if !self.active && self.all(|there| there.active || there.has_begun) {
            self.active = true;
            for there in self.there.iter_mut().flatten() {
                (there.has_begun, there.has_ended) = (false, !there.active);
            }
            all.push(self.on_all(edge, true));
            all.extend(self.news(edge));
        }
        all
    }

    fn on_all(&self, edge: Edge, active: bool) -> FleetEdge {
        let time = |there: &HostRuleState| if active { there.began } else { there.at };
        let times = self.there.iter().flatten().filter_map(time);
        let (first, last) =
            times.fold((Nanos::MAX, Nanos::ZERO), |(a, b), at| (a.min(at), b.max(at)));
        FleetEdge { edge: Edge { at: last, active, ..edge }, spread: last.saturating_sub(first) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(active: &[Option<Vec<u16>>]) -> Rules {
        let text = "cluster: { nodes: { a: 10.0.0.1:1, b: 10.0.0.2:1, c: 10.0.0.3:1 } }\n\
                    rules:\n  - { between: [a, b], do: drop }\n  - { from: a, to: c, do: drop }\n";
        let table = raftq_core::rules::compile("rules", text, &[]).expect("it is right").table;
        let hosts = [0, 1, 2].map(|id| vec![NodeId(id)]);
        Rules::new(&table, &hosts, active)
    }

    fn edge(rule: u16, at: u64, active: bool) -> Edge {
        Edge { rule, at: Nanos(at), active, ..Edge::default() }
    }

    fn said(all: &[FleetEdge]) -> Vec<(bool, u64, u64)> {
        all.iter().map(|one| (one.edge.active, one.edge.at.0, one.spread.0)).collect()
    }

    #[test]
    fn a_rule_is_active_when_every_host_that_it_concerns_has_it() {
        let mut rules = rules(&[Some(vec![]), Some(vec![]), Some(vec![])]);
        assert_eq!(said(&rules.edge(0, edge(0, 10, true))), []);
        assert_eq!(said(&rules.edge(2, edge(0, 11, true))), [], "no packet to c is concerned");
        assert_eq!(said(&rules.edge(1, edge(0, 13, true))), [(true, 13, 3)]);
        assert_eq!(rules.active(), [0]);
        assert_eq!(said(&rules.edge(2, edge(1, 20, true))), [(true, 20, 0)], "only c is concerned");
        // It restarts on one host before it has ended on the other.
        assert_eq!(said(&rules.edge(0, edge(0, 30, false))), []);
        assert_eq!(said(&rules.edge(0, edge(0, 30, true))), []);
        let both = rules.edge(1, edge(0, 31, false));
        assert_eq!(said(&both), [(false, 31, 1)]);
        assert_eq!(said(&rules.edge(1, edge(0, 31, true))), [(true, 31, 1)]);
    }

    #[test]
    fn a_rule_that_begins_with_its_table_is_reported_only_with_it() {
        let mut rules = rules(&[Some(vec![0, 1]), Some(vec![0, 1]), Some(vec![0, 1])]);
        assert_eq!(rules.active(), [0, 1]);
        for (host, active) in [(0, false), (1, false), (0, true), (1, true)] {
            let restart = Edge { by_adoption: true, ..edge(0, 10, active) };
            assert_eq!(said(&rules.edge(host, restart)), []);
        }
        // The other one was active before, and only ends.
        assert_eq!(said(&rules.edge(2, edge(1, 30, false))), [(false, 30, 0)]);
    }

    #[test]
    fn a_rule_is_reported_although_the_news_of_one_host_is_late() {
        let mut rules = rules(&[Some(vec![]), Some(vec![]), Some(vec![])]);
        assert_eq!(said(&rules.edge(0, edge(0, 10, true))), []);
        assert_eq!(said(&rules.edge(0, edge(0, 20, false))), []);
        assert_eq!(said(&rules.edge(1, edge(0, 11, true))), [(true, 11, 1)]);
        assert_eq!(said(&rules.edge(1, edge(0, 21, false))), [(false, 21, 1)]);
    }

    #[test]
    fn a_host_that_starts_a_rule_by_its_own_event_after_another_is_noticed() {
        let mut rules = rules(&[Some(vec![]), Some(vec![]), Some(vec![])]);
        rules.edge(0, edge(0, 10, true));
        assert!(!rules.is_second(0, 0, Nanos(10)), "it is the first");
        assert!(rules.is_second(0, 1, Nanos(11)));
        rules.edge(1, edge(0, 11, true));
        assert!(rules.is_second(0, 1, Nanos(11)));
        assert!(!rules.is_second(0, 1, Nanos(500)), "a later event finds it active everywhere");
    }

    #[test]
    fn a_lost_host_is_not_waited_for() {
        let mut rules = rules(&[Some(vec![0]), Some(vec![]), Some(vec![])]);
        assert_eq!(rules.active(), [] as [u16; 0]);
        assert_eq!(said(&rules.lose(1)), [(true, 0, 0)]);
        assert_eq!(said(&rules.edge(0, edge(0, 5, false))), [(false, 5, 0)]);
        assert_eq!(said(&rules.lose(2)), []);
        assert_eq!(said(&rules.edge(1, edge(0, 6, true))), [], "it does not count any more");
    }
}
