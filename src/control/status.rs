//! What raftq prints while it runs: on a terminal one line that is kept up to date, elsewhere plain
//! lines.

use crate::attach::attached::Attached;
use crate::engine::{Edge, Prepared};
use crate::kernel::terminal::color::{Line, TextStyle, paint};
use crate::results::event::Happened;
use crate::rules::Table;
use crate::rules::table::Rule;
use crate::time::Nanos;
use raftq_harness::number::to_u16;
use raftq_harness::text::on_terminal;
use std::collections::{BTreeSet, HashSet};
use std::io::{self, IsTerminal};
use std::sync::atomic::{AtomicBool, Ordering};

use crate::kernel::terminal::write;
pub use crate::kernel::terminal::{
    color, print, print_json, print_result, put, put_painted, width,
};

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
    active: BTreeSet<u16>,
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
            active: BTreeSet::new(),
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

    /// Prints that a rule started or ended.
    pub fn edge(&mut self, edge: Edge, table: &Table) {
        let Some(rule) = table.rules.get(usize::from(edge.rule)) else { return };
        let what = if edge.active {
            self.active.insert(edge.rule);
            if edge.leaderless { "active; no leader was seen yet" } else { "active" }
        } else {
            self.active.remove(&edge.rule);
            "ended"
        };
        self.say(&format!("{:8.3}s  rule \"{}\" {what}", edge.at.as_secs_f64(), rule.name));
    }

    /// Prints the results of rules that a new table no longer has: they end at `t`, and are
    /// reported nowhere else. Returns the names of those that leaked.
    pub fn report_removed(&mut self, t: Nanos, former: &Prepared, table: &Table) -> Vec<String> {
        let mut leaky = Vec::new();
        let old = former.table();
        let kept: HashSet<&str> = table.rules.iter().map(|rule| rule.name.as_str()).collect();
        for (i, (rule, counts)) in old.rules.iter().zip(&former.counters().rules).enumerate() {
            if kept.contains(rule.name.as_str()) {
                continue;
            }
            let (t, name) = (t.as_secs_f64(), &rule.name);
            if self.active.contains(&to_u16(i)) {
                self.say(&format!("{t:8.3}s  rule \"{name}\" ended (no longer in the file)"));
            }
            if counts.activations.get() > 0 {
                self.say(&format!(
                    "{t:8.3}s  rule \"{name}\" was active {}x: {} matched, {} acted, {} leaked",
                    counts.activations.get(),
                    counts.matched.get(),
                    counts.acted.get(),
                    counts.leaked.get(),
                ));
            }
            if counts.leaked.get() > 0 {
                leaky.push(name.clone());
            }
        }
        leaky
    }

    /// Sets the active rules after another table came into force.
    pub fn now_active(&mut self, active: Vec<u16>) {
        self.active = active.into_iter().collect();
    }

    /// Updates the status line, if it is time to.
    pub fn renew(&mut self, now: Nanos, t: Nanos, attached: &Attached) {
        if self.is_due(now) {
            let line = self.line(t, attached);
            self.put_line(&line);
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

    /// The rules that are active, by name.
    pub fn active<'t>(&self, table: &'t Table) -> impl Iterator<Item = &'t str> {
        self.active_rules(table).map(|rule| rule.name.as_str())
    }

    /// The active rules.
    pub(super) fn active_rules<'t>(&self, table: &'t Table) -> impl Iterator<Item = &'t Rule> {
        self.active.iter().filter_map(|r| table.rules.get(usize::from(*r)))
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

    fn line(&self, t: Nanos, attached: &Attached) -> Line {
        let Attached { table, counters, .. } = attached;
        let losses = attached.losses();
        let matched: u64 = counters.rules.iter().map(|rule| rule.matched.get()).sum();
        let totals = &counters.totals;
        let lost = losses.queue_dropped + losses.user_dropped;
        let some = |n: u64, what: &str| if n > 0 { format!("{n} {what}") } else { String::new() };
        let active: Vec<&str> = self.active(table).collect();
        let (active, tone) = match active.as_slice() {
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
