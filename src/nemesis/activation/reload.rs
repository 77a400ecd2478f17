//! What the rules of a loaded file take over from those that they replace. All of it goes by name.

use super::{Activator, End, Switched, Target};
use crate::rules::Table;
use crate::rules::table::Window;
use crate::time::Nanos;
use std::collections::{BTreeMap, HashMap, HashSet};

/// A rule or fault with a default name, such as `rule 2`.
struct Unnamed<'a> {
    name: &'a str,
    fingerprint: u64,
    times: Window,
}

impl Activator {
    /// Takes over from the rules that these replace at `t`. What would be active at `t` is due, but
    /// what is unchanged is neither repeated nor prolonged. Returns the rules that are switched on,
    /// with their ends: they may be about other nodes now, so they have to be activated again.
    pub fn succeed(&mut self, t: Nanos, former: &Self) -> Vec<(Target, Option<Nanos>)> {
        self.schedule.restart(t);
        let mut on = Vec::new();
        for old in former.targets() {
            let has_state = matches!(old, Target::Fault(_)) || former.schedule.is_active(old);
            if has_state && let Some(new) = self.unchanged(former, old) {
                self.schedule.resume(new, t, &former.schedule, old);
            }
            let Some(switched) = former.switched(former.name(old)) else { continue };
            match (switched, self.successor_of(former, old)) {
                (Switched::Off, Some(new)) => self.deactivate(new, End::Off),
                (Switched::On(until, _), Some(new @ Target::Rule(_))) => on.push((new, *until)),
                _ => {}
            }
        }
        on
    }

    /// The successor of a former rule or fault, if it does the same at the same times.
    #[must_use]
    pub fn unchanged(&self, former: &Self, old: Target) -> Option<Target> {
        self.successor_of(former, old).filter(|&new| {
            self.fingerprint(new) == former.fingerprint(old) && self.times(new) == former.times(old)
        })
    }

    /// Renames the unnamed rules of a table that is to replace these, since a default name is the
    /// position in the file: a rule that has moved keeps its name, and a new one in its place gets
    /// an unused name. Returns whether any was renamed.
    pub fn keep_names(&self, table: &mut Table) -> bool {
        let loaded = Self::new(table, false);
        let names = renamed(self.unnamed(), loaded.unnamed());
        let faults = table.faults.iter_mut().map(|fault| &mut fault.name);
        for name in table.rules.iter_mut().map(|rule| &mut rule.name).chain(faults) {
            if let Some(kept) = names.get(name.as_str()) {
                name.clone_from(kept);
            }
        }
        names.iter().any(|(written, kept)| written != kept)
    }

    fn unnamed(&self) -> Vec<Unnamed<'_>> {
        // A triggered fault has the name of its rule, which comes first.
        let mut seen = HashSet::new();
        let unnamed = |target| {
            let name = self.name(target);
            name.strip_prefix("rule ")?.parse::<usize>().ok()?;
            let (fingerprint, times) = (self.fingerprint(target), self.times(target));
            seen.insert(name).then_some(Unnamed { name, fingerprint, times })
        };
        self.targets().filter_map(unnamed).collect()
    }

    fn successor_of(&self, former: &Self, old: Target) -> Option<Target> {
        let is_fault = |target| matches!(target, Target::Fault(_));
        self.targets()
            .find(|&new| is_fault(new) == is_fault(old) && self.name(new) == former.name(old))
    }

    fn fingerprint(&self, target: Target) -> u64 {
        match target {
            Target::Rule(i) => self.file.rule_fingerprint(i),
            Target::Fault(i) => self.file.fault_fingerprint(i),
        }
    }

    /// Its times according to the file, without the random parts, which depend on its name.
    fn times(&self, target: Target) -> Window {
        let window = match target {
            Target::Rule(i) => self.schedule.window(target).unwrap_or(self.file.rules[i].window),
            Target::Fault(i) => self.file.faults[i].window,
        };
        Window { draws: None, ..window }
    }
}

/// The names that new rules get instead of their own. The closest matches are paired first.
fn renamed<'a>(old: Vec<Unnamed<'a>>, mut new: Vec<Unnamed<'a>>) -> BTreeMap<&'a str, String> {
    let former: HashSet<&str> = old.iter().map(|rule| rule.name).collect();
    let written: HashSet<&str> = new.iter().map(|rule| rule.name).collect();
    let (mut names, mut unpaired) = (BTreeMap::new(), old);
    // What has to be equal in each pass.
    for (fingerprint, times, name) in [
        (true, true, true),
        (true, true, false),
        (true, false, true),
        (true, false, false),
        (false, false, true),
    ] {
        let key = |rule: &Unnamed<'a>| {
            (
                fingerprint.then_some(rule.fingerprint),
                times.then_some(rule.times),
                name.then_some(rule.name),
            )
        };
        let mut by_key: HashMap<_, Vec<&str>> = HashMap::new();
        for rule in unpaired.iter().rev() {
            by_key.entry(key(rule)).or_default().push(rule.name);
        }
        new.retain(|rule| {
            let kept = by_key.get_mut(&key(rule)).and_then(Vec::pop);
            names.extend(kept.map(|kept| (rule.name, kept.to_owned())));
            kept.is_none()
        });
        let left: HashSet<&str> = by_key.into_values().flatten().collect();
        unpaired.retain(|rule| left.contains(rule.name));
    }
    let numbered = (1..).map(|number: usize| format!("rule {number}"));
    let unused = numbered.filter(|name| !former.contains(&**name) && !written.contains(&**name));
    names.extend(new.iter().map(|rule| rule.name).filter(|name| former.contains(name)).zip(unused));
    names
}
