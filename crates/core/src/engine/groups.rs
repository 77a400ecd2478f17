//! Gives a random group the same nodes in all rules with an event. The next table does so for good,
//! but another event may come first, with another leader.

use super::Prepared;
use crate::rules::table::{NodeBits, OpenWord};
use crate::time::Nanos;

impl Prepared {
    /// Replaces each group that a rule has picked until `t` by its nodes.
    pub(super) fn fix_groups(&mut self, t: Nanos) {
        while let Some((group, nodes)) = self.picked_group(t) {
            for &rule in &self.eventful {
                let special = self.layout.steps[usize::from(rule)].special.as_mut();
                let Some(sides) = special.and_then(|it| it.sides.as_mut()) else { continue };
                for set in [&mut sides.from, &mut sides.to, &mut sides.node] {
                    set.fix_group(group, nodes);
                }
            }
        }
    }

    fn picked_group(&self, t: Nanos) -> Option<(OpenWord, NodeBits)> {
        let mut steps = self.eventful.iter().map(|rule| &self.layout.steps[usize::from(*rule)]);
        steps.find_map(|step| step.special.as_ref()?.picked_group(t))
    }
}
