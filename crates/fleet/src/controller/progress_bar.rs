//! A progress bar for files that are copied from other hosts.

use raftq_common::clock;
use raftq_control::status::Status;
use raftq_kernel::terminal::color::{Line, TextStyle, bar};

/// Width of the bar, columns.
const BAR: usize = 20;

/// Prints which file is being copied, and how much of it is there. Quiet if that takes no time.
pub(super) struct Copying {
    status: Status,
    what: String,
}

impl Copying {
    pub(super) fn new(what: String) -> Self {
        let mut status = Status::new(false);
        // The first line is due a little later.
        status.is_due(clock::now_ns());
        Self { status, what }
    }

    pub(super) fn at(&mut self, copied: u64, size: u64) {
        if !self.status.is_due(clock::now_ns()) {
            return;
        }
        let share = if size > 0 { copied as f64 / size as f64 } else { 1.0 };
        let mb = |bytes: u64| bytes as f64 / 1e6;
        let line = Line::new()
            .piece(format!("copying {}", self.what), TextStyle::Strong, 9)
            .piece(bar(share, BAR), TextStyle::Quiet, 2)
            .piece(format!("{:.1} of {:.1} MB", mb(copied), mb(size)), TextStyle::Plain, 5);
        self.status.put_line(&line);
    }
}

impl Drop for Copying {
    fn drop(&mut self) {
        self.status.clear();
    }
}
