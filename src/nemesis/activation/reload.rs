//! What the rules of a loaded file take over from those that they replace.

use super::{Activator, End, Switched, Target};
use crate::rules::table::Window;
use crate::time::Nanos;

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
        self.successor_of(former, old)
            .filter(|&new| self.acts_like(new, former, old) && self.times(new) == former.times(old))
    }

    fn successor_of(&self, former: &Self, old: Target) -> Option<Target> {
        self.closest(former, old).filter(|&new| former.closest(self, new) == Some(old))
    }

    /// The counterpart of a rule or fault of another file: the one with its name. But a default
    /// name, such as `rule 2`, changes when a rule is inserted, so there the content counts first.
    fn closest(&self, other: &Self, theirs: Target) -> Option<Target> {
        let name = other.name(theirs);
        let is_fault = |target| matches!(target, Target::Fault(_));
        let ranked = |own: Target| {
            let has_name = self.name(own) == name && is_fault(own) == is_fault(theirs);
            let is_alike = is_default(name)
                && is_default(self.name(own))
                && self.acts_like(own, other, theirs);
            let is_equal = is_alike && self.times(own) == other.times(theirs);
            (has_name || is_alike).then_some(([is_equal, is_alike, has_name], own))
        };
        self.targets().filter_map(ranked).max_by_key(|(rank, _)| *rank).map(|(_, own)| own)
    }

    fn acts_like(&self, own: Target, other: &Self, theirs: Target) -> bool {
        match (own, theirs) {
            (Target::Rule(i), Target::Rule(j)) => {
                self.file.rules[i].acts_like(&other.file.rules[j])
            }
            (Target::Fault(i), Target::Fault(j)) => {
                self.file.faults[i].acts_like(&other.file.faults[j])
            }
            _ => false,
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

fn is_default(name: &str) -> bool {
    name.strip_prefix("rule ").is_some_and(|number| number.parse::<usize>().is_ok())
}
