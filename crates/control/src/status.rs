//! What raftq prints while it runs: on a terminal one line that is kept up to date, elsewhere plain
//! lines.

use raftq_attach::attached::Attached;
use raftq_common::text::{counted, on_terminal};
use raftq_common::time::Nanos;
use raftq_kernel::terminal::color::{Line, TextStyle, paint};
use raftq_kernel::terminal::output::Output;
use raftq_results::event::Happened;
use std::io::{self, IsTerminal};
use std::sync::OnceLock;

use raftq_kernel::terminal::write;
pub use raftq_kernel::terminal::{color, print, print_json, print_result, put, put_painted, width};

/// How often the line on a terminal is updated.
const RENEW: Nanos = Nanos::from_millis(200);

/// How often a plain line is written elsewhere.
const PLAIN: Nanos = Nanos::from_secs(10);

/// Erases the current line of a terminal.
const WIPE: &str = "\r\x1b[K";

/// Brief output doubles that time after each line, up to this.
const PLAIN_MAX: Nanos = Nanos::from_secs(300);

/// How much a command prints besides its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verbosity {
    /// No line for each event or run. For commands that start their own clusters.
    Brief,
    /// Each event, since it happens to the user's cluster.
    Events,
    /// Also how raftq does its work, and all details of the result.
    Verbose,
}

static VERBOSITY: OnceLock<Verbosity> = OnceLock::new();

/// Sets the verbosity of this process: the `usual` one of its command, unless `is_verbose`.
pub fn set_verbosity(is_verbose: bool, usual: Verbosity) {
    VERBOSITY.get_or_init(|| if is_verbose { Verbosity::Verbose } else { usual });
}

fn verbosity() -> Verbosity {
    VERBOSITY.get().copied().unwrap_or(Verbosity::Events)
}

/// Whether the user has passed `--verbose`.
#[must_use]
pub fn is_verbose() -> bool {
    verbosity() == Verbosity::Verbose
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
    /// The time between two plain lines.
    pause: Nanos,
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
            pause: PLAIN,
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

    /// Prints a step of the work. Brief output has it only on a terminal, until the next one.
    pub fn step(&mut self, line: &str) {
        if verbosity() != Verbosity::Brief {
            self.say(line);
        } else if self.terminal && !self.quiet {
            let first = line.lines().next().unwrap_or_default().trim_start();
            self.put_line(&Line::new().list(first, TextStyle::Quiet, 1));
        }
    }

    /// Prints that raftq is attached.
    pub fn attached(&mut self, attached: &Attached) {
        if is_verbose() {
            self.say(&attached.described());
        } else {
            self.say(&format!("attached to {}", counted(attached.table.members().len(), "node")));
        }
    }

    /// Prints an event with its time.
    pub fn event(&mut self, happened: &Happened) {
        if !happened.is_detail() || is_verbose() {
            self.step(&format!("{:8.3}s  {happened}", happened.t.as_secs_f64()));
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
        self.next = now + if self.terminal { RENEW } else { self.pause };
        if verbosity() == Verbosity::Brief {
            self.pause = (self.pause + self.pause).min(PLAIN_MAX);
        }
        self.terminal || !first
    }

    /// On a terminal, replaces the status line, as far as the new one fits. Elsewhere, prints a
    /// plain line.
    pub fn put_line(&mut self, line: &Line) {
        if self.terminal {
            let line = line.fitted(usize::from(width()), self.color);
            write(&format!("{WIPE}{}", on_terminal(&line, self.color)));
            self.shown = true;
        } else if !self.mute {
            write(&format!("raftq: {}\n", on_terminal(&line.plain(), false)));
        }
    }

    /// Prints text of several lines, quiet or not.
    pub fn show(&mut self, text: &str) {
        self.clear();
        if !self.mute {
            put_painted(text);
        }
    }

    /// Prints text of several lines, unless quiet.
    pub fn notice(&mut self, text: &str) {
        if !self.quiet {
            self.show(text);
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
            let mut output = Output::for_stderr();
            output.message(&format!("raftq: {begin}"), 2, line);
            write(&output.finish());
        }
    }
}
