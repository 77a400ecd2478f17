//! Steps, as those of a hunt, depose one leader after another and hold messages back on purpose.
//! Pure.

use raftq_controller::quorum::Damage;
use raftq_core::membership::NodeBits;

/// Follows what the steps may take from the cluster.
#[derive(Debug, Default)]
pub(super) struct Steps {
    damage: Option<Damage>,
}

impl Steps {
    /// Whether the time for a failover begins again: the faults have changed, or may leave no
    /// quorum. Never while a node is `silent` that they have not ended.
    pub(super) fn need_failover(
        &mut self,
        damage: Option<Damage>,
        leaves_quorum: impl FnOnce(&Damage) -> bool,
        silent: NodeBits,
    ) -> bool {
        let before = std::mem::replace(&mut self.damage, damage);
        let ended = before.iter().chain(&self.damage).fold(0, |all, it| all | it.nodes);
        silent & !ended == 0
            && (self.damage != before || self.damage.as_ref().is_some_and(|it| !leaves_quorum(it)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_that_the_steps_have_ended_may_be_silent() {
        let mut steps = Steps::default();
        for (i, (ended, silent, is_needed)) in [
            (0b001, 0b001, true),
            (0b001, 0b001, false),
            (0b010, 0b011, true),
            (0b011, 0b011, true),
            (0b011, 0b011, true),
            (0b011, 0b111, false),
            (0b001, 0b101, false),
        ]
        .into_iter()
        .enumerate()
        {
            let damage = Some(Damage { links: Vec::new(), nodes: ended });
            let leaves_quorum = |it: &Damage| it.nodes.count_ones() < 2;
            assert_eq!(steps.need_failover(damage, leaves_quorum, silent), is_needed, "{i}");
        }
    }
}
