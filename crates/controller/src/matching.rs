//! Finds the record of each rule of a loaded file.

use super::record::{Origin, Presence, Record, Records, RuleId, Switch};
use super::spec::{Behaviour, Spec, Times};
use raftq_core::rules::table::ProcessAction;
use std::collections::{HashMap, HashSet};

/// How a loaded rule relates to the records.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Match {
    /// The record of a rule that does the same. An earlier load may have removed it.
    pub(super) same: Option<RuleId>,
    /// The rule in force that has its name, and does something else.
    pub(super) replaced: Option<RuleId>,
    /// Whether it is another version of a rule that has ended a node.
    pub(super) follows_kill: bool,
}

/// What two rules have to share in one pass.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    /// A name that the user has given.
    Name,
    /// The name of an unnamed rule.
    Position,
    Behaviour,
    Times,
}

type Key<'a> = (Option<&'a str>, Option<Behaviour<'a>>, Option<Times>);

/// The passes over the rules that do the same, closest first.
const SAME: [&[Part]; 5] = [
    &[Part::Behaviour, Part::Name],
    &[Part::Behaviour, Part::Times, Part::Position],
    &[Part::Behaviour, Part::Times],
    &[Part::Behaviour, Part::Position],
    &[Part::Behaviour],
];

struct Matcher<'a> {
    records: &'a Records,
    specs: &'a [Spec],
    matches: Vec<Match>,
    taken: HashSet<RuleId>,
}

/// One match for each rule of the file.
pub(super) fn matches(records: &Records, specs: &[Spec]) -> Vec<Match> {
    let mut matcher = Matcher {
        records,
        specs,
        matches: vec![Match::default(); specs.len()],
        taken: HashSet::new(),
    };
    let is_listed = |it: &Record| it.presence == Presence::Listed;
    let is_free = |_: &Spec, it: Match| it.same.is_none() && it.replaced.is_none();
    // Faults may have swapped their names, which must not repeat them.
    matcher.pair(&[Part::Behaviour, Part::Times, Part::Name], is_listed, is_free);
    for parts in &SAME[1..3] {
        let is_fault = |it: &Record| it.spec.fault.is_some() && it.origin != Origin::Client;
        matcher.pair(parts, |it| is_listed(it) && is_fault(it), is_free);
    }
    matcher.pair(SAME[0], is_listed, is_free);
    matcher.pair(&[Part::Name], is_listed, is_free);
    // An edit may lead back to a fault that an earlier file had.
    let may_return = |spec: &Spec, it: Match| {
        it.same.is_none() && (it.replaced.is_none() || spec.fault.is_some())
    };
    for parts in SAME {
        // A client knows its rule only by its name.
        matcher.pair(parts, |it| is_listed(it) && it.origin != Origin::Client, is_free);
        matcher.pair(parts, |it| !is_listed(it) && it.origin != Origin::Client, may_return);
    }
    matcher.pair(&[Part::Position], is_listed, is_free);
    let kept: HashSet<RuleId> = matcher.matches.iter().filter_map(|it| it.same).collect();
    let former = records.ids().filter(|id| !kept.contains(id)).map(|id| &records[id]);
    let kills: Vec<_> = former.filter(|it| it.totals.faults > 0 && ends_node(&it.spec)).collect();
    for (spec, found) in specs.iter().zip(&mut matcher.matches) {
        found.follows_kill = kills.iter().any(|old| is_version_of(spec, &old.spec));
    }
    matcher.matches
}

fn ends_node(spec: &Spec) -> bool {
    spec.fault.as_ref().is_some_and(|it| it.action.kills() || it.action == ProcessAction::Stop)
}

/// Whether a fault may be an edit of an earlier one, which ends nodes.
fn is_version_of(new: &Spec, old: &Spec) -> bool {
    if !new.is_unnamed() || !old.is_unnamed() {
        return new.name == old.name;
    }
    let is_open = |it: &Spec| it.has_roles() || it.is_triggered() || it.has_random_groups;
    let faults = new.fault.as_ref().zip(old.fault.as_ref());
    let share_node = faults.is_some_and(|(a, b)| a.nodes.iter().any(|it| b.nodes.contains(it)));
    ends_node(new) && (share_node || is_open(new) || is_open(old) || new.seed != old.seed)
}

impl<'a> Matcher<'a> {
    /// Pairs the wanted rules with the unpaired candidates that have these parts in common.
    fn pair(
        &mut self,
        parts: &[Part],
        is_candidate: impl Fn(&Record) -> bool,
        is_wanted: impl Fn(&Spec, Match) -> bool,
    ) {
        let mut candidates: HashMap<Key<'a>, Vec<RuleId>> = HashMap::new();
        for id in self.records.ids().rev().filter(|id| !self.taken.contains(id)) {
            let record = &self.records[id];
            if is_candidate(record)
                && !record.spec.is_of_step
                && let Some(key) = key(&record.spec, parts)
            {
                candidates.entry(key).or_default().push(id);
            }
        }
        let wanted = self.specs.iter().zip(&mut self.matches).filter(|it| is_wanted(it.0, *it.1));
        for (spec, found) in wanted {
            let Some(id) = key(spec, parts).and_then(|key| candidates.get_mut(&key)?.pop()) else {
                continue;
            };
            let action = |spec: &Spec| spec.fault.as_ref().map(|fault| fault.action);
            let old = &self.records[id];
            let stays_off = matches!(old.switch, Switch::Off { .. })
                && action(spec).and(action(&old.spec)).is_some();
            if parts.contains(&Part::Behaviour) {
                found.same = Some(id);
            } else if !spec.is_unnamed() || action(spec) == action(&old.spec) || stays_off {
                found.replaced = Some(id);
            } else {
                // Only its position is the same.
                continue;
            }
            self.taken.insert(id);
        }
    }
}

fn key<'a>(spec: &'a Spec, parts: &[Part]) -> Option<Key<'a>> {
    let (own, other) =
        if spec.is_unnamed() { (Part::Position, Part::Name) } else { (Part::Name, Part::Position) };
    (!parts.contains(&other)).then(|| {
        (
            parts.contains(&own).then_some(spec.name.as_str()),
            parts.contains(&Part::Behaviour).then(|| spec.behaviour()),
            parts.contains(&Part::Times).then(|| spec.times()),
        )
    })
}

/// Lets each unnamed rule keep its number when it moves, and gives a new one in its place an unused
/// number. Returns whether any has another name than in its file.
pub(super) fn keep_numbers(records: &Records, specs: &mut [Spec], matches: &[Match]) -> bool {
    let former: HashSet<&str> = records.visible().map(Record::name).collect();
    let written: HashSet<String> = specs.iter().map(|spec| spec.name.clone()).collect();
    let numbered = (1..).map(|number: usize| format!("rule {number}"));
    let mut unused = numbered.filter(|name| !former.contains(&**name) && !written.contains(name));
    let former_name = |it: &Match| {
        let old = &records[it.replaced.or(it.same)?];
        (old.presence == Presence::Listed && old.spec.is_unnamed()).then(|| old.name())
    };
    let kept: HashSet<&str> = matches.iter().filter_map(former_name).collect();
    let mut has_moved = false;
    for (spec, found) in specs.iter_mut().zip(matches).filter(|(spec, _)| spec.is_unnamed()) {
        let name = match former_name(found) {
            Some(name) => name.to_owned(),
            None if kept.contains(&*spec.name) => unused.next().expect("there are enough numbers"),
            None => continue,
        };
        has_moved |= name != spec.name;
        spec.name = name;
    }
    has_moved
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kill_of_a_random_group_is_an_edit_if_the_group_gets_another_node() {
        let kill = |groups: &str| {
            let text = format!(
                "cluster: {{ nodes: {{ a: 10.0.0.1:1, b: 10.0.0.2:1, c: 10.0.0.3:1 }} }}\n\
                 groups: {{ {groups} }}\n\
                 rules: [{{ node: victim, do: kill }}]\n"
            );
            let table = raftq_core::rules::compile("rules", &text, &[]).expect("it is right").table;
            crate::spec::all_of(&table).remove(0)
        };
        let (old, new) = (kill("victim: random 1"), kill("other: random 1, victim: random 1"));
        assert!(old.behaviour() != new.behaviour(), "the victim is another node");
        assert!(is_version_of(&new, &old));
        assert!(!is_version_of(&kill("victim: b"), &kill("victim: a")));
    }
}
