//! Passes on what the nemesis has to order and to report.

use super::Control;
use super::switching::TableCause;
use crate::time::Nanos;
use raftq_common::{Error, clock};
use std::sync::Arc;

impl Control<'_> {
    /// Starts and ends the rules and faults that the verdict loop does not handle by itself.
    pub(super) fn disturb(&mut self) -> Result<(), Error> {
        let t = clock::now_ns().saturating_sub(self.attached.start);
        if t == Nanos::ZERO || self.attached.start == Nanos::ZERO || self.is_replaced() {
            return Ok(());
        }
        let changed = self.disturb.work(t, self.tables.switches.file());
        for order in self.disturb.orders() {
            self.attached.order(order)?;
        }
        for happened in self.disturb.happened() {
            self.status.event(&happened);
            self.announce(&happened);
        }
        if let Some(t) = self.disturb.undone() {
            self.healing.ended(self.attached.start + t);
        }
        if let Some(mut table) = changed {
            self.select_for(&table);
            self.disturb.bound_at(self.t(), &mut table);
            self.tables.switches.replace(Arc::new(table));
            self.order_table(TableCause::Bound)?;
        }
        Ok(())
    }
}
