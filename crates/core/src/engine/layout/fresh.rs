//! Rules that have just become active. Those that drop packets are applied to the held ones, in one
//! pass for all rules. Each link has the last of its new rules, so that packets of other links cost
//! nothing.

use super::Layout;
use crate::packet::LinkId;

impl Layout {
    /// Marks those of these rules that drop held packets; returns whether there are any.
    pub(in crate::engine) fn mark_fresh(&mut self, rules: &[u16]) -> bool {
        let mut any = false;
        for &rule in rules {
            let step = &mut self.steps[usize::from(rule)];
            // The messages of held packets were processed on arrival.
            step.is_fresh =
                step.drops && step.is_open() && !step.keeps_held && !step.is_about_messages();
            any |= step.is_fresh;
            for &class in step.classes.iter().filter(|_| step.is_fresh) {
                let last = &mut self.lists[usize::from(class)].last_fresh;
                *last = (*last).max(Some(rule));
            }
        }
        any
    }

    /// Removes the marks, after the rules were applied.
    pub(in crate::engine) fn unmark_fresh(&mut self, rules: &[u16]) {
        for &rule in rules {
            let step = &mut self.steps[usize::from(rule)];
            if std::mem::take(&mut step.is_fresh) {
                for &class in &step.classes {
                    self.lists[usize::from(class)].last_fresh = None;
                }
            }
        }
    }

    /// The last rule on a link that is to be applied to held packets.
    pub(in crate::engine) fn last_fresh(&self, link: LinkId) -> Option<u16> {
        self.list(link).last_fresh
    }
}
