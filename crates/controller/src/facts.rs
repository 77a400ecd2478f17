//! Describes a rule on packets that has become active, for `events.jsonl`.

use raftq_core::rules::table::{Action, Dropped, Filter, OpenSet, OpenSides, RoleWord, Rule};
use raftq_core::rules::{Table, deeds, open_sides};
use raftq_results::facts::{Effect, Fact, LeaderLinks};

/// The most links of a rule that are listed.
const LINKS_MAX: usize = 900;

pub(super) fn begun(table: &Table, rule: &Rule) -> Fact {
    let nodes = table.nodes.len();
    let name = |node: raftq_core::packet::NodeId| table.nodes[usize::from(node.0)].name.clone();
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

    #[test]
    fn a_fact_has_the_effect_of_a_rule_and_its_links_to_the_leader() {
        let of = |rule: &str| {
            let text = format!(
                "cluster: {{ protocol: etcd, nodes: {{ a: 10.0.0.1:1, b: 10.0.0.2:1 }} }}\n\
                 rules: [{{ {rule}, on: leader_elected, for: 1s }}]\n"
            );
            let table = raftq_core::rules::compile("rules", &text, &[]).expect("it is right").table;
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
}
