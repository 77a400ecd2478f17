//! Steps act in order, also if none of them waits.

use super::{Model, Property, Rule};

/// Before these, no packet of the node passes, so it does not matter when a rule follows.
const ISOLATING: [&str; 6] = ["pause", "kill", "crash", "restart", "wipe", "power_failure"];

impl Rule {
    /// Whether it has begun as a step, and no step has ended it.
    pub(super) fn is_open(&self) -> bool {
        self.activations.last().is_some_and(|it| !it.is_cut)
    }

    fn last_jobs(&self) -> Vec<usize> {
        self.activations.last().map_or_default(|it| it.jobs.clone())
    }
}

impl Model<'_> {
    /// The fault of a step has begun.
    pub(super) fn check_order_of_start(&mut self, r: usize) {
        for job in self.rules[r].last_jobs() {
            self.check_order(r, job);
        }
    }

    /// A step has ended the fault of an earlier one.
    pub(super) fn check_order_of_end(&mut self, r: usize) {
        let all = &self.history.jobs;
        for job in self.rules[r].last_jobs() {
            let alike = all.iter().enumerate().skip(job);
            let mut alike =
                alike.filter(|(_, it)| (it.action, it.node) == (all[job].action, all[job].node));
            // With a further fault of this kind, it is not known which of them a job undoes.
            if let Some((undo, _)) = alike.nth(1).filter(|it| it.1.undo && alike.next().is_none()) {
                self.check_order(r, undo);
            }
        }
    }

    /// Compares a job with the steps since the last wait.
    fn check_order(&mut self, r: usize, index: usize) {
        let job = &self.history.jobs[index];
        let is_isolated = !job.undo && ISOLATING.contains(&job.action);
        for earlier in self.steps.fresh.clone() {
            let rule = &self.rules[earlier];
            let is_meant = |name: &String| name.split(", round ").next() == Some(&rule.spec.name);
            let is_overtaken = match rule.spec.fault {
                Some(_) => rule.last_jobs().iter().any(|it| *it > index),
                None => !is_isolated && !job.active_rules.iter().any(is_meant),
            };
            if is_overtaken && rule.is_open() {
                let what = format!("has `{job}` before `{}` is in force", rule.spec.name);
                self.blame(r, Property::Order, job.ordered, &what);
            }
        }
    }
}
