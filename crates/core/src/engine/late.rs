//! Late data: held packets of a connection that has ended for their sender.
//!
//! The receiver must not learn of that end before it has read them. So until they are released,
//! nothing else passes on the connection, and whatever the sender still sends gets another RST.

use super::{Engine, Facts};

/// What happens to a packet of a connection with late data.
pub(super) enum Late {
    /// It is held behind that data.
    Joins,
    Dropped,
}

impl Engine {
    /// Resets the connection for the sender of a packet that a rule holds.
    #[inline(never)]
    pub(super) fn make_late(&mut self, facts: &Facts) {
        let Some(id) = facts.flow else { return };
        self.flows.get_mut(id).late = Some(facts.direction);
        self.count_reset(facts.flow);
        self.reset_end(facts, facts.direction, None);
    }

    /// `None` unless data of the packet's connection is late.
    #[inline(never)]
    pub(super) fn meet_late(&mut self, facts: &Facts) -> Option<Late> {
        let flow = self.flows.get(facts.flow?);
        let direction = flow.late.filter(|late| flow.held[usize::from(*late)] > 0)?;
        if facts.direction != direction || !(facts.resettable || facts.payload_len() > 0) {
            return Some(Late::Dropped);
        }
        self.reset_end(facts, direction, None);
        Some(if facts.payload_len() > 0 { Late::Joins } else { Late::Dropped })
    }
}
