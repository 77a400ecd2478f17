//! Groups runs that repeat each other, and notes what makes a comparison of groups doubtful.
//!
//! With `--baseline` there are two groups, as the user chose them. Without it, the runs of one
//! `--repeat` are a group, and so are single runs of the same scenario, adapter, size and
//! arguments. If that gives only one group with a few runs, each of them becomes a group of its
//! own.

use super::{Group, Measured, Part, RunKind};
use raftq_results::directory::{RULES, SCENARIO};
use std::collections::BTreeSet;

/// The most runs of one kind that are shown next to each other, each as a group.
const BESIDE_MAX: usize = 6;

/// A group that has no letter yet.
struct UnnamedGroup {
    name: String,
    runs: Vec<Measured>,
}

/// Returns the groups; none of them is empty.
pub(super) fn of(baseline: Vec<Part>, runs: Vec<Part>) -> Vec<Group> {
    let mut gathered =
        if baseline.is_empty() { by_kind(runs) } else { [baseline, runs].map(as_one).into() };
    gathered.retain(|group| !group.runs.is_empty());
    let letter = |(i, group): (usize, UnnamedGroup)| Group {
        letter: letter(i),
        name: group.name,
        runs: group.runs,
    };
    gathered.into_iter().enumerate().map(letter).collect()
}

fn as_one(parts: Vec<Part>) -> UnnamedGroup {
    let name = match parts.as_slice() {
        [part] => part.path.clone(),
        _ => common_name(parts.iter().flat_map(|part| &part.runs)),
    };
    UnnamedGroup { name, runs: parts.into_iter().flat_map(|part| part.runs).collect() }
}

fn by_kind(parts: Vec<Part>) -> Vec<UnnamedGroup> {
    let repeated = parts.iter().any(|part| part.repeated);
    let mut groups: Vec<(Option<RunKind>, UnnamedGroup)> = Vec::new();
    for part in parts {
        if part.repeated {
            groups.push((None, UnnamedGroup { name: part.path, runs: part.runs }));
            continue;
        }
        for run in part.runs {
            let known = groups.iter_mut().find(|(kind, _)| kind.as_ref() == Some(&run.kind));
            if let Some((_, group)) = known {
                group.runs.push(run);
            } else {
                let (kind, name) = (run.kind.clone(), run.kind.text());
                groups.push((Some(kind), UnnamedGroup { name, runs: vec![run] }));
            }
        }
    }
    let mut groups: Vec<UnnamedGroup> = groups.into_iter().map(|(_, group)| group).collect();
    if let [only] = groups.as_mut_slice()
        && !repeated
        && (2..=BESIDE_MAX).contains(&only.runs.len())
    {
        let beside = std::mem::take(&mut only.runs).into_iter();
        return beside
            .map(|run| UnnamedGroup { name: run.directory.clone(), runs: vec![run] })
            .collect();
    }
    for group in &mut groups {
        // A single run is easier to find by its directory than by its kind, which other runs may
        // share.
        if let [run] = group.runs.as_slice() {
            group.name.clone_from(&run.directory);
        }
    }
    groups
}

fn common_name<'a>(mut runs: impl Iterator<Item = &'a Measured>) -> String {
    let Some(first) = runs.next() else { return String::new() };
    if runs.all(|run| run.kind == first.kind) { first.kind.text() } else { "several kinds".into() }
}

/// `A` to `Z`, then `AA` and so on.
fn letter(i: usize) -> String {
    let last = char::from(b'A' + u8::try_from(i % 26).expect("a letter"));
    match i / 26 {
        0 => last.to_string(),
        n => letter(n - 1) + &last.to_string(),
    }
}

impl RunKind {
    /// In words.
    #[must_use]
    pub fn text(&self) -> String {
        let Self { scenario, adapter, nodes, args } = self;
        let system = std::iter::once(adapter).chain(args).map(String::as_str);
        let system = system.collect::<Vec<_>>().join(" ");
        format!("{scenario}, {nodes} nodes of {system}")
    }
}

/// Notes for the reader, who might attribute a difference to the wrong cause.
pub(super) fn beware(groups: &[Group]) -> Vec<String> {
    let mut notes = Vec::new();
    let Some((first, others)) = groups.split_first() else { return notes };
    let kinds = |group: &Group| {
        let mut kinds: Vec<String> = group.runs.iter().map(|run| run.kind.text()).collect();
        kinds.sort();
        kinds.dedup();
        kinds
    };
    for group in groups {
        let kinds = kinds(group);
        if kinds.len() > 1 {
            let letter = &group.letter;
            notes.push(format!("{letter} has runs of several kinds: {}", kinds.join("; ")));
        }
    }
    for other in others {
        notes.extend(differ(first, other));
    }
    for run in groups.iter().flat_map(|group| &group.runs) {
        notes.extend(run.missing.iter().map(|missing| format!("{}: {missing}", run.directory)));
    }
    notes
}

/// How two groups differ apart from the runs' results. Some of it may be intended.
fn differ(a: &Group, b: &Group) -> Vec<String> {
    let mut notes = Vec::new();
    let both = format!("{} and {}", a.letter, b.letter);
    let of = |group: &Group, of: &dyn Fn(&Measured) -> Option<String>| {
        group.runs.iter().filter_map(of).collect::<BTreeSet<String>>()
    };
    let differences = |what: &str, get: &dyn Fn(&Measured) -> Option<String>| {
        let (a, b) = (of(a, get), of(b, get));
        let list = |all: BTreeSet<String>| all.into_iter().collect::<Vec<_>>().join(", ");
        let differ = a != b && !a.is_empty() && !b.is_empty();
        differ.then(|| format!("{both} are of different {what}: {} and {}", list(a), list(b)))
    };
    let scenarios = differences("scenarios", &|run| Some(run.kind.scenario.clone()));
    let other_scenario = scenarios.is_some();
    notes.extend(scenarios.map(|note| {
        format!("{note}; a difference may be the scenario's, and rules and checks have other names")
    }));
    notes.extend(differences("systems", &|run| Some(run.kind.adapter.clone())));
    notes.extend(differences("sizes", &|run| Some(format!("{} nodes", run.kind.nodes))));
    notes.extend(differences("arguments", &|run| {
        Some(match run.kind.args.as_slice() {
            [] => "none".to_owned(),
            args => args.join(" "),
        })
    }));
    notes.extend(differences("versions of raftq", &|run| run.raftq.clone()));
    if !other_scenario {
        for (i, name) in [SCENARIO, RULES].into_iter().enumerate() {
            let (a, b) = (of(a, &|run| run.texts[i].clone()), of(b, &|run| run.texts[i].clone()));
            if a != b && !a.is_empty() && !b.is_empty() {
                notes.push(format!("{both}: {name} is not the same text"));
            }
        }
    }
    notes
}
