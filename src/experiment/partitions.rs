//! Which nodes could reach a majority, and when: from the events of a run. Pure.

use crate::nemesis::Happened;
use crate::results::facts::Fact;
use crate::rules::Table;
use crate::rules::table::{Action, Filter, ProcessAction};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// A time in which the same links were cut, in nanoseconds of the run's clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// Its beginning.
    pub from: u64,
    /// Its end.
    pub to: u64,
    /// The nodes that have working links to a majority, with their names. `None` if that is not
    /// known.
    pub able: Option<Vec<(usize, String)>>,
}

type Links = BTreeSet<(String, String)>;

/// What a rule does to the links that it applies to.
#[derive(Clone, Copy, PartialEq)]
enum Effect {
    Keeps,
    /// It may lose, hold or damage packets.
    Breaks,
    LeavesOpen,
}

/// Follows the events. The default ignores them.
#[derive(Default)]
pub(super) struct Reachability {
    nodes: Vec<String>,
    /// The place and the effect of each rule.
    rules: HashMap<String, (usize, Effect)>,
    /// The active rules by their place; without links if these follow events.
    active: BTreeMap<(usize, String), (Effect, Option<Links>)>,
    /// Nodes with a fault, each with its rule.
    faulty: BTreeSet<(String, String)>,
    /// The links that do not work, if that is known.
    broken: Option<BTreeSet<(usize, usize)>>,
    all: Vec<Partition>,
}

impl Reachability {
    pub(super) fn new(table: &Table) -> Self {
        let rules = table.rules.iter().enumerate().map(|(place, rule)| {
            let is_harmless = |action: &Action| {
                use Action::{Accept, Delay, Duplicate, Mark, Reorder, Trigger};
                matches!(
                    action,
                    Accept | Delay(_) | Duplicate(_) | Mark(_) | Reorder(_) | Trigger(_)
                )
            };
            let accepts_all =
                rule.actions.contains(&Action::Accept) && rule.filter == Filter::default();
            let effect = match (rule.actions.iter().all(is_harmless), accepts_all) {
                (false, _) => Effect::Breaks,
                (true, true) => Effect::Keeps,
                (true, false) => Effect::LeavesOpen,
            };
            (rule.name.clone(), (place, effect))
        });
        let nodes = table.nodes.iter().map(|node| node.name.clone()).collect();
        Self { nodes, rules: rules.collect(), broken: Some(BTreeSet::new()), ..Self::default() }
    }

    pub(super) fn see(&mut self, Happened { t, rule, nodes, fact, .. }: &Happened) {
        let known = self.rules.get(rule).copied();
        let (place, effect) = known.unwrap_or((0, Effect::Breaks));
        let named = |word: &str| ProcessAction::each().find(|action| action.name() == word);
        match fact {
            _ if self.nodes.is_empty() => return,
            Some(Fact::Active { links, sides, .. }) if effect != Effect::LeavesOpen => {
                let links =
                    (known.is_some() && sides.is_none()).then(|| links.iter().cloned().collect());
                self.active.insert((place, rule.clone()), (effect, links));
            }
            Some(Fact::Ended { .. }) => drop(self.active.remove(&(place, rule.clone()))),
            Some(Fact::Ordered { undo: false, .. }) => {
                self.faulty.extend(nodes.iter().map(|node| (node.clone(), rule.clone())));
            }
            Some(Fact::Done { action, undo, .. }) => {
                let action = named(action);
                let is_over = *undo || action.is_some_and(|action| action.undone_by().is_none());
                let revives = matches!(
                    action,
                    Some(ProcessAction::Start | ProcessAction::Resume | ProcessAction::Add)
                );
                self.faulty.retain(|(node, by)| {
                    !(is_over && nodes.contains(node) && (revives || by == rule))
                });
            }
            _ => return,
        }
        self.renew(t.0);
    }

    /// The partitions, if the rules' clock started at this time of the run's.
    pub(super) fn partitions(self, start: u64) -> Vec<Partition> {
        let moved = |it: Partition| Partition {
            from: it.from + start,
            to: it.to.saturating_add(start),
            ..it
        };
        self.all.into_iter().map(moved).collect()
    }

    fn renew(&mut self, t: u64) {
        let count = self.nodes.len();
        let pairs = || (0..count).flat_map(|a| (0..count).map(move |b| (a, b)));
        let is_known = self.active.values().all(|(_, links)| links.is_some());
        let is_faulty = |i: usize| self.faulty.iter().any(|(node, _)| *node == self.nodes[i]);
        let fails = |&(a, b): &(usize, usize)| {
            is_faulty(a) || is_faulty(b) || self.is_cut(a, b) || self.is_cut(b, a)
        };
        let is_parted = !is_known || pairs().any(|(a, b)| self.is_cut(a, b));
        let broken: Option<BTreeSet<_>> =
            is_known.then(|| pairs().filter(|it| is_parted && fails(it)).collect());
        if broken == self.broken {
            return;
        }
        if let Some(last) = self.all.last_mut() {
            last.to = last.to.min(t.max(last.from));
        }
        let able = broken.as_ref().map(|broken| {
            let reached = |a| (0..count).filter(|b| !broken.contains(&(a, *b))).count();
            self.nodes
                .iter()
                .cloned()
                .enumerate()
                .filter(|(a, _)| reached(*a) > count / 2)
                .collect()
        });
        self.all.extend(is_parted.then_some(Partition { from: t, to: u64::MAX, able }));
        self.broken = broken;
    }

    fn is_cut(&self, from: usize, to: usize) -> bool {
        let link = (self.nodes[from].clone(), self.nodes[to].clone());
        let first = self
            .active
            .values()
            .find(|(_, links)| links.as_ref().is_some_and(|it| it.contains(&link)));
        first.is_some_and(|(effect, _)| *effect == Effect::Breaks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::Nanos;

    #[test]
    fn a_node_needs_links_in_both_directions_to_running_nodes() {
        let text = "cluster: { nodes: { a: 10.0.0.1:1, b: 10.0.0.2:1, c: 10.0.0.3:1 } }\nrules:\n\
                    - { name: keep, from: a, to: b, do: accept }\n- { name: cut, do: drop }\n";
        let mut reach =
            Reachability::new(&crate::rules::compile("rules", text, &[]).expect("right").table);
        let active = |to: &[&str], sides| {
            let links = to.iter().map(|to| ("a".to_owned(), (*to).to_owned())).collect();
            Fact::Active { does: Vec::new(), links, sides, links_more: 0 }
        };
        let events = [
            ("cut", active(&["b", "c"], None)),
            ("keep", active(&["b"], None)),
            ("kill", Fact::Ordered { action: "kill".into(), undo: false }),
            ("cut", Fact::Ended { matched: 1, acted: 1, leaked: 0, cut_short: false }),
            ("cut", active(&[], Some("leader <-> rest".into()))),
        ];
        for (t, (rule, fact)) in (0..).zip(events) {
            reach.see(&Happened {
                nodes: vec!["b".into()],
                ..Happened::rule(Nanos(t), rule, "").with(Some(fact))
            });
        }
        let shown = |Partition { from, to, able }| {
            let able =
                able.map_or("?".into(), |all| all.into_iter().map(|it| it.1).collect::<String>());
            format!("{from}-{} {able}", to.min(99))
        };
        let all: Vec<String> = reach.partitions(10).into_iter().map(shown).collect();
        assert_eq!(all, ["10-11 bc", "11-12 abc", "12-13 ", "14-99 ?"]);
    }
}
