//! Messages that were sent, kept in case they have to be sent again.
//!
//! A NATS server drops what is on its way when it ends. So orders and news have numbers, and a
//! receiver takes only the next one. Each response to a ping shows how far both sides are.

use std::collections::VecDeque;

/// The most bytes that are kept.
const KEPT_MAX: usize = 8 << 20;

/// The latest messages.
#[derive(Debug, Default)]
pub(super) struct Sent {
    kept: VecDeque<Vec<u8>>,
    bytes: usize,
    forgotten: u64,
}

impl Sent {
    /// How many were sent, which is the number of the next one.
    pub(super) fn count(&self) -> u64 {
        self.forgotten + self.kept.len() as u64
    }

    pub(super) fn keep(&mut self, message: &[u8]) {
        while self.bytes + message.len() > KEPT_MAX
            && let Some(oldest) = self.kept.pop_front()
        {
            self.bytes -= oldest.len();
            self.forgotten += 1;
        }
        self.bytes += message.len();
        self.kept.push_back(message.to_vec());
    }

    /// All from this number on; `None` if some of them are forgotten.
    pub(super) fn since(&self, number: u64) -> Option<Vec<Vec<u8>>> {
        let skipped = usize::try_from(number.checked_sub(self.forgotten)?).ok()?;
        Some(self.kept.iter().skip(skipped).cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_repeated_completely_or_not_at_all() {
        let mut sent = Sent::default();
        for message in [&vec![0; KEPT_MAX - 1][..], b"a", b"b"] {
            sent.keep(message);
        }
        assert_eq!(sent.count(), 3);
        assert_eq!(sent.since(0), None);
        assert_eq!(sent.since(1), Some(vec![b"a".to_vec(), b"b".to_vec()]));
        assert_eq!(sent.since(3), Some(Vec::new()));
    }
}
