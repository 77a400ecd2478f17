//! Counts the changes of a node's data that its first power failure could lose. Writes to its log
//! files do not count, or a node that keeps only those on its disk would pass.

use nix::libc::{O_ACCMODE, O_APPEND, O_RDWR};
use std::collections::HashMap;

#[derive(Default)]
pub(super) struct DataChanges {
    count: u64,
    /// By inode, the writes that count only if the node reads that file.
    unread: HashMap<u64, u64>,
    has_lost_power: bool,
}

impl DataChanges {
    /// A sync, or a change of mapped memory.
    pub(super) fn store(&mut self) {
        self.count += u64::from(!self.has_lost_power);
    }

    /// A write through a descriptor with these flags.
    pub(super) fn write(&mut self, inode: u64, flags: i32) {
        if flags & (O_ACCMODE | O_APPEND) == O_RDWR {
            self.store();
        } else if !self.has_lost_power {
            *self.unread.entry(inode).or_default() += 1;
        }
    }

    pub(super) fn read(&mut self, inode: u64) {
        self.count += self.unread.remove(&inode).unwrap_or(0);
    }

    /// A new file has got this inode.
    pub(super) fn create(&mut self, inode: u64) {
        self.unread.remove(&inode);
    }

    pub(super) fn lose_power(&mut self) {
        self.has_lost_power = true;
    }

    /// Begins anew. Returns the count, if the power has failed.
    pub(super) fn take(&mut self) -> Option<u64> {
        let Self { count, has_lost_power, .. } = std::mem::take(self);
        has_lost_power.then_some(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::libc::O_WRONLY;

    fn count(before: impl Fn(&mut DataChanges), after: impl Fn(&mut DataChanges)) -> Option<u64> {
        let mut changes = DataChanges::default();
        before(&mut changes);
        changes.lose_power();
        after(&mut changes);
        changes.take()
    }

    #[test]
    fn a_file_that_is_only_appended_to_counts_when_it_is_read() {
        for flags in [O_WRONLY, O_WRONLY | O_APPEND, O_RDWR | O_APPEND] {
            let append = |it: &mut DataChanges| it.write(7, flags);
            assert_eq!(count(append, |it| it.read(7)), Some(1));
            assert_eq!(count(append, |it| it.read(8)), Some(0));
            let read_new_file = |it: &mut DataChanges| {
                it.create(7);
                it.write(7, flags);
                it.read(7);
            };
            assert_eq!(count(append, read_new_file), Some(0));
        }
    }

    #[test]
    fn only_changes_before_a_power_failure_count() {
        assert_eq!(count(|it| it.write(7, O_RDWR), DataChanges::store), Some(1));
        assert_eq!(count(DataChanges::store, |it| it.write(7, O_RDWR)), Some(1));
        assert_eq!(DataChanges::default().take(), None);
    }
}
