//! What each activation of a rule did: when it began and ended, its links, and its own share of the
//! rule's counters. Pure, except that it reads the counters.
//!
//! A rule counts nothing while it is inactive, so its counts at the end of one activation are its
//! counts at the start of the next. The verdict loop keeps running while the main thread processes
//! an edge. What it counts meanwhile for a rule that is already active again goes to the activation
//! that has just ended, so no count is lost.

use crate::engine::counters::{Counters, RuleCounts};
use crate::nemesis::Happened;
use crate::results::facts::{Effect, Fact, LeaderLinks};
use crate::rules::table::{Action, Dropped, Filter, OpenSet, OpenSides, RoleWord, Rule};
use crate::rules::{Table, deeds, open_sides};
use crate::time::Nanos;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// The most links of a rule that are listed.
const LINKS_MAX: usize = 900;

/// Matched, acted on, leaked.
type Counts = [u64; 3];

/// The activations of all rules, by name: a rule keeps its name and its counters when another table
/// comes into force.
#[derive(Debug, Default)]
pub(crate) struct Activations {
    open: BTreeSet<String>,
    /// The counts of each rule at the end of its last activation.
    counted: BTreeMap<String, Counts>,
}

impl Activations {
    /// A rule became active, or ended. Returns `None` if that was reported before.
    pub(crate) fn edge(
        &mut self,
        table: &Table,
        counters: &Counters,
        rule: usize,
        active: bool,
    ) -> Option<Fact> {
        let (rule, counts) = (&table.rules[rule], &counters.rules[rule]);
        if active {
            self.open.insert(rule.name.clone()).then(|| begun(table, rule))
        } else {
            let was_open = self.open.remove(&rule.name);
            was_open.then(|| self.ended(&rule.name, of(counts), false))
        }
    }

    /// Another table is in force since `t`. Returns the ends of active rules that the new table
    /// does not have: the verdict loop reports no edge for these, but does for all others.
    pub(crate) fn adopted(
        &mut self,
        t: Nanos,
        former: &Table,
        their: &Counters,
        table: &Table,
    ) -> Vec<Happened> {
        let kept: HashSet<&str> = table.rules.iter().map(|rule| rule.name.as_str()).collect();
        let is_kept = |name: &String| kept.contains(name.as_str());
        let (open, gone): (BTreeSet<_>, BTreeSet<_>) =
            std::mem::take(&mut self.open).into_iter().partition(is_kept);
        self.open = open;
        let counted = by_name(former, their);
        let ended = gone.into_iter().map(|name| {
            let counts = counted.get(&*name).map_or([0; 3], |counts| of(counts));
            let fact = self.ended(&name, counts, false);
            Happened::rule(t, &name, "no longer in the rules").with(Some(fact))
        });
        let ended = ended.collect();
        // A rule that comes back counts from zero.
        self.counted.retain(|name, _| is_kept(name));
        ended
    }

    /// The run is over at `t`. Returns the rules that are still active, with what they did until
    /// then.
    pub(crate) fn finish(&mut self, t: Nanos, table: &Table, counters: &Counters) -> Vec<Happened> {
        let open = std::mem::take(&mut self.open);
        let counted = by_name(table, counters);
        let of_rule = |name: &str| counted.get(name).map_or([0; 3], |counts| of(counts));
        let end = |name: String| {
            let fact = self.ended(&name, of_rule(&name), true);
            Happened::rule(t, &name, "still active at the end").with(Some(fact))
        };
        open.into_iter().map(end).collect()
    }

    fn ended(&mut self, name: &str, counts: Counts, cut_short: bool) -> Fact {
        let before = self.counted.insert(name.to_owned(), counts).unwrap_or_default();
        let own = |i: usize| counts[i].saturating_sub(before[i]);
        Fact::Ended { matched: own(0), acted: own(1), leaked: own(2), cut_short }
    }
}

fn by_name<'t>(table: &'t Table, counters: &'t Counters) -> HashMap<&'t str, &'t RuleCounts> {
    table.rules.iter().map(|rule| &*rule.name).zip(&counters.rules).collect()
}

fn of(counts: &RuleCounts) -> Counts {
    [counts.matched.get(), counts.acted.get(), counts.leaked.get()]
}

fn begun(table: &Table, rule: &Rule) -> Fact {
    let nodes = table.nodes.len();
    let name = |node: crate::packet::NodeId| table.nodes[usize::from(node.0)].name.clone();
    let sides = open_sides(table, rule);
    // With `sides`, `links` are all links that the rule may ever apply to.
    let known = if sides.is_some() { &[][..] } else { &rule.links };
    let links = known.iter().take(LINKS_MAX).map(|link| {
        let (from, to) = link.ends(nodes);
        (name(from), name(to))
    });
    Fact::Active {
        does: deeds(table, rule),
        links: links.collect(),
        sides,
        links_more: known.len().saturating_sub(LINKS_MAX),
        effect: effect(rule),
        leader: rule.sides.as_ref().and_then(|sides| leader_links(sides, table.members().len())),
    }
}

fn effect(rule: &Rule) -> Option<Effect> {
    match rule.actions.first()? {
        Action::Drop(Dropped::Packets) if rule.filter == Filter::default() => Some(Effect::Cut),
        Action::Drop(_) => Some(Effect::Drop),
        Action::Hold(hold) => Some(if hold.is_late { Effect::Late } else { Effect::Hold }),
        _ => None,
    }
}

fn leader_links(sides: &OpenSides, members: usize) -> Option<LeaderLinks> {
    let is_only = |set: &OpenSet, word| {
        set.named == 0 && !set.rest && set.words.iter().map(|it| it.word).eq([word])
    };
    let is_others = |set: &OpenSet| {
        let is_any = (set.named & !set.clients).count_ones() as usize == members;
        (set.words.is_empty() && (set.rest || is_any)) || is_only(set, RoleWord::Followers)
    };
    let OpenSides { from, to, both, .. } = sides;
    let one_way = [(from, to, LeaderLinks::From), (to, from, LeaderLinks::To)]
        .into_iter()
        .find(|(one, other, _)| is_only(one, RoleWord::Leader) && is_others(other))?;
    Some(if *both { LeaderLinks::Both } else { one_way.2 })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(rules: &str) -> Table {
        let text = format!(
            "cluster: {{ nodes: {{ a: 10.0.0.1:1, b: 10.0.0.2:1, c: 10.0.0.3:1 }} }}\n\
             rules: [{rules}]\n"
        );
        crate::rules::compile("rules", &text, &[]).expect("it is right").table
    }

    fn counters(table: &Table, counts: &[[u64; 3]]) -> Counters {
        let counters = Counters::new(table.rules.len(), table.links());
        for (rule, [matched, acted, leaked]) in counters.rules.iter().zip(counts) {
            rule.matched.set(*matched);
            rule.acted.set(*acted);
            rule.leaked.set(*leaked);
        }
        counters
    }

    fn ended(matched: u64, acted: u64, leaked: u64, cut_short: bool) -> Fact {
        Fact::Ended { matched, acted, leaked, cut_short }
    }

    const CUT: &str = "{ name: cut, between: [a, b], do: drop }";
    const SLOW: &str = "{ name: slow, from: a, do: { delay: 20ms } }";

    #[test]
    fn each_activation_has_its_own_share_of_the_counters() {
        let table = table(CUT);
        let mut all = Activations::default();
        let begun = all.edge(&table, &counters(&table, &[[0; 3]]), 0, true);
        let Some(Fact::Active { does, links, sides: None, links_more: 0, .. }) = begun else {
            panic!("{begun:?}")
        };
        assert_eq!(does, ["drop"]);
        let names = |from: &str, to: &str| (from.to_owned(), to.to_owned());
        assert_eq!(links, [names("a", "b"), names("b", "a")]);
        assert_eq!(
            all.edge(&table, &counters(&table, &[[1, 1, 0]]), 0, true),
            None,
            "reported before"
        );
        let first = all.edge(&table, &counters(&table, &[[7, 5, 1]]), 0, false);
        assert_eq!(first, Some(ended(7, 5, 1, false)));
        assert!(all.edge(&table, &counters(&table, &[[7, 5, 1]]), 0, true).is_some());
        let reported = all.finish(Nanos(9), &table, &counters(&table, &[[10, 6, 1]]));
        assert_eq!(reported[0].fact, Some(ended(3, 1, 0, true)));
        assert_eq!((reported.len(), reported[0].t), (1, Nanos(9)));
    }

    #[test]
    fn a_fact_has_the_effect_of_a_rule_and_its_links_to_the_leader() {
        let of = |rule: &str| {
            let text = format!(
                "cluster: {{ protocol: etcd, nodes: {{ a: 10.0.0.1:1, b: 10.0.0.2:1 }} }}\n\
                 rules: [{{ {rule}, on: leader_elected, for: 1s }}]\n"
            );
            let table = crate::rules::compile("rules", &text, &[]).expect("it is right").table;
            let Fact::Active { effect, leader, .. } = begun(&table, &table.rules[0]) else {
                panic!("it is active")
            };
            (effect, leader)
        };
        let cut = of("between: [leader, rest], do: drop");
        assert_eq!(cut, (Some(Effect::Cut), Some(LeaderLinks::Both)));
        let some = of("from: any, to: leader, where: { proto: tcp }, do: drop");
        assert_eq!(some, (Some(Effect::Drop), Some(LeaderLinks::To)));
        assert_eq!(of("from: b, to: a, do: hold"), (Some(Effect::Hold), None));
    }

    #[test]
    fn another_table_ends_missing_rules_and_edges_report_the_rest() {
        let (one, other) = (table(CUT), table(SLOW));
        let mut all = Activations::default();
        let before = counters(&one, &[[4, 4, 0]]);
        assert!(all.edge(&one, &before, 0, true).is_some());
        let reported = all.adopted(Nanos(5), &one, &before, &other);
        assert_eq!((reported.len(), &reported[0].fact), (1, &Some(ended(4, 4, 0, false))));
        let zero = counters(&other, &[[0; 3]]);
        assert!(matches!(all.edge(&other, &zero, 0, true), Some(Fact::Active { .. })));
        assert_eq!(all.adopted(Nanos(6), &other, &zero, &other), [], "nothing changed");
        // The first table comes back, with new counters.
        let slow = counters(&other, &[[9, 9, 0]]);
        let reported = all.adopted(Nanos(7), &other, &slow, &one);
        assert_eq!(reported[0].fact, Some(ended(9, 9, 0, false)));
        assert!(all.edge(&one, &counters(&one, &[[0; 3]]), 0, true).is_some());
        let again = all.edge(&one, &counters(&one, &[[3, 2, 0]]), 0, false);
        assert_eq!(again, Some(ended(3, 2, 0, false)), "not less what it had counted before");
    }
}
