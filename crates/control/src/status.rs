//! What raftq prints while it runs: on a terminal one line that is kept up to date, elsewhere plain
//! lines.

use raftq_attach::attached::Attached;
use raftq_common::text::on_terminal;
use raftq_common::time::Nanos;
use raftq_kernel::terminal::color::{Line, TextStyle, paint};
use raftq_results::event::Happened;
use std::io::{self, IsTerminal};
use std::sync::atomic::{AtomicBool, Ordering};

use raftq_kernel::terminal::write;
pub use raftq_kernel::terminal::{color, print, print_json, print_result, put, put_painted, width};

/// How often the line on a terminal is updated.
const RENEW: Nanos = Nanos::from_millis(200);

/// How often a plain line is written elsewhere.
const PLAIN: Nanos = Nanos::from_secs(10);

/// Erases the current line of a terminal.
const WIPE: &str = "\r\x1b[K";

static IS_VERBOSE: AtomicBool = AtomicBool::new(false);

/// With `verbose`, progress lines also show how raftq does its work.
pub fn set_verbose(verbose: bool) {
    IS_VERBOSE.store(verbose, Ordering::Relaxed);
}

/// Writes the status to stderr.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is an observation of its own")]
pub struct Status {
    terminal: bool,
    color: bool,
    quiet: bool,
    /// Whether not even warnings are printed.
    mute: bool,
    shown: bool,
    next: Nanos,
}

impl Status {
    /// With `quiet`, prints only warnings and results.
    #[must_use]
    pub fn new(quiet: bool) -> Self {
        Self {
            terminal: io::stderr().is_terminal(),
            color: color(),
            quiet,
            mute: false,
            shown: false,
            next: Nanos::ZERO,
        }
    }

    /// With `mute`, prints nothing at all, because another part of this process uses the terminal.
    #[must_use]
    pub fn mute(self, mute: bool) -> Self {
        Self { quiet: self.quiet || mute, mute, ..self }
    }

    /// Prints a line, unless quiet.
    pub fn say(&mut self, line: &str) {
        if !self.quiet {
            self.write_line("", line);
        }
    }

    /// Prints that raftq is attached.
    pub fn attached(&mut self, attached: &Attached) {
        if IS_VERBOSE.load(Ordering::Relaxed) {
            self.say(&attached.described());
        } else {
            self.say(&format!("attached to {} nodes", attached.table.members().len()));
        }
    }

    /// Prints an event with its time.
    pub fn event(&mut self, happened: &Happened) {
        if !happened.is_detail() || IS_VERBOSE.load(Ordering::Relaxed) {
            self.say(&format!("{:8.3}s  {happened}", happened.t.as_secs_f64()));
        }
    }

    /// Prints a warning, quiet or not.
    pub fn warn(&mut self, line: &str) {
        self.write_line(&paint("warning: ", TextStyle::Doubt, self.color), line);
    }

    /// Prints a violation, quiet or not.
    pub fn violated(&mut self, line: &str) {
        self.write_line(&paint("violated on the wire: ", TextStyle::Bad, self.color), line);
    }

    /// Updates the status line, if it is time to. `active` are the names of the active rules.
    pub fn renew<'t>(
        &mut self,
        now: Nanos,
        t: Nanos,
        attached: &Attached,
        active: impl Iterator<Item = &'t str>,
    ) {
        if self.is_due(now) {
            self.put_line(&Self::line(t, attached, &active.collect::<Vec<_>>()));
        }
    }

    /// Whether the status line has to be updated now. If so, sets the time of the next update.
    pub fn is_due(&mut self, now: Nanos) -> bool {
        if self.quiet || now < self.next {
            return false;
        }
        // Without a terminal, the line right after the start is left out: it has no news.
        let first = self.next == Nanos::ZERO;
        self.next = now + if self.terminal { RENEW } else { PLAIN };
        self.terminal || !first
    }

    /// On a terminal, replaces the status line, as far as the new one fits. Elsewhere, prints a
    /// plain line.
    pub fn put_line(&mut self, line: &Line) {
        if self.terminal {
            let line = line.fitted(usize::from(width()), self.color);
            write(&format!("{WIPE}{}", on_terminal(&line, self.color)));
            self.shown = true;
        } else {
            self.write_line("", &line.plain());
        }
    }

    /// Prints text of several lines, quiet or not.
    pub fn show(&mut self, text: &str) {
        self.clear();
        if !self.mute {
            put_painted(text);
        }
    }

    /// Erases the status line.
    pub fn clear(&mut self) {
        if self.shown {
            write(WIPE);
            self.shown = false;
        }
    }

    fn line(t: Nanos, attached: &Attached, active: &[&str]) -> Line {
        let counters = &attached.counters;
        let losses = attached.losses();
        let matched: u64 = counters.rules.iter().map(|rule| rule.matched.get()).sum();
        let totals = &counters.totals;
        let lost = losses.queue_dropped + losses.user_dropped;
        let some = |n: u64, what: &str| if n > 0 { format!("{n} {what}") } else { String::new() };
        let (active, tone) = match active {
            [] => ("no rule is active".to_owned(), TextStyle::Quiet),
            active => (active.join(", "), TextStyle::Doubt),
        };
        Line::new()
            .piece(format!("{:6.1}s", t.as_secs_f64()), TextStyle::Strong, 9)
            .piece(format!("{} packets", attached.packets()), TextStyle::Plain, 4)
            .piece(format!("{matched} matched"), TextStyle::Plain, 5)
            .piece(format!("{} held", totals.held.get()), TextStyle::Plain, 3)
            .piece(
                format!("{lost} lost"),
                if lost > 0 { TextStyle::Doubt } else { TextStyle::Plain },
                6,
            )
            .piece(some(totals.unattributed.get(), "unattributed"), TextStyle::Doubt, 2)
            .list(format!("[{active}]"), tone, 7)
    }

    fn write_line(&mut self, begin: &str, line: &str) {
        self.clear();
        if !self.mute {
            write(&format!("raftq: {begin}{}\n", on_terminal(line, false)));
        }
    }
}
