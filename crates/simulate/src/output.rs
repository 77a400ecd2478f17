//! The output of a simulation, one line per event: text for people, or JSON for programs. Times and
//! counts are whole numbers, so that a line is the same on every machine.

use super::SimulationResults;
use super::outcome_text::{self, Fate, seconds};
use raftq_attach::outcome;
use raftq_common::Error;
use raftq_common::exit_codes::{ENVIRONMENT, HOLDS};
use raftq_common::time::Nanos;
use raftq_core::engine::Extras;
use raftq_results::outcome::RuleOutcome;
use raftq_results::summary;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, Write};

/// Width of the table at the end, columns. It does not depend on the terminal, so that outputs can
/// be compared.
const WIDTH: u16 = 100;

/// A packet that was judged.
#[derive(Clone, Copy, Debug)]
pub struct Packet<'a> {
    /// Its number in the capture.
    pub number: u64,
    /// Time since the first packet.
    pub at: Nanos,
    /// Sender and receiver, where both are nodes.
    pub link: Option<[&'a str; 2]>,
    /// What happened to it.
    pub fate: Fate,
    /// The rule that decided, or the first that delayed.
    pub rule: Option<&'a str>,
    /// What else is done to it.
    pub extras: Extras,
    pub(super) now: Nanos,
    pub(super) zero: Nanos,
}

/// A packet that was held, and leaves.
#[derive(Clone, Copy, Debug)]
pub struct Released<'a> {
    /// Its number in the capture.
    pub number: u64,
    /// Time since the first packet.
    pub at: Nanos,
    /// Sender and receiver.
    pub link: Option<[&'a str; 2]>,
    /// Whether it was dropped while it was held.
    pub dropped: bool,
    /// Whether only its acknowledgement is sent on.
    pub trimmed: bool,
    /// Whether it is a copy.
    pub copy: bool,
}

/// Something else that happened.
#[derive(Clone, Debug)]
pub struct SimulatedEvent {
    /// Time since the first packet.
    pub at: Nanos,
    /// The rule or fault. `None` for events that were read on the wire.
    pub rule: Option<String>,
    /// What happened.
    pub what: String,
}

/// Receives the output of a simulation.
pub trait SimulationOutput {
    /// A packet was judged.
    fn packet(&mut self, packet: &Packet<'_>) -> io::Result<()>;
    /// A packet that was held leaves.
    fn left(&mut self, left: &Released<'_>) -> io::Result<()>;
    /// Something happened.
    fn happened(&mut self, happened: &SimulatedEvent) -> io::Result<()>;
}

/// The error of output that cannot be written. A reader that closed the pipe, as `head` does, ends
/// raftq with the exit code 0.
#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
#[must_use]
pub fn unwritten(error: io::Error) -> Error {
    let code = if error.kind() == io::ErrorKind::BrokenPipe { HOLDS } else { ENVIRONMENT };
    Error { code, ..Error::new(format!("the output cannot be written ({error})")) }
}

/// The format of the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Lines for people.
    Text,
    /// One JSON object per line.
    Json,
}

/// Writes the output of a simulation.
pub struct Writer<W> {
    out: W,
    form: Form,
    /// Whether only the summary at the end is written.
    summary: bool,
    /// Width of the column of links.
    width: usize,
    /// Number of packets by what happened to them.
    fates: BTreeMap<&'static str, u64>,
    packets: u64,
    /// Whether some packet was between two nodes.
    has_link: bool,
}

impl<W: Write> Writer<W> {
    /// Creates a writer to `out`. `nodes` are the names that may appear in a line.
    pub fn new(out: W, form: Form, summary: bool, nodes: &[String]) -> Self {
        let longest = nodes.iter().map(|name| name.chars().count()).max().unwrap_or(0);
        let width = longest * 2 + " -> ".len();
        Self { out, form, summary, width, fates: BTreeMap::new(), packets: 0, has_link: false }
    }

    /// Writes what each rule did, and the sums. Returns whether some rule that should have matched
    /// never did.
    pub fn end(&mut self, ended: &SimulationResults) -> io::Result<bool> {
        let counters = ended.engine.counters();
        let rules = outcome::rules(&ended.table, counters);
        let totals = &counters.totals;
        match self.form {
            Form::Json => {
                let mut sums = json!({
                    "kind": "end",
                    "seed": ended.table.seed,
                    "packets": self.packets,
                    "lasted_ns": ended.lasted.0,
                    "fates": self.fates,
                    "held_most": totals.held_most.get(),
                    "unattributed": totals.unattributed.get(),
                    "backwards": ended.backwards,
                    "rules": rules,
                });
                if ended.copies > 0 {
                    sums["copies"] = json!(ended.copies);
                }
                writeln!(self.out, "{sums}")?;
            }
            Form::Text => self.end_in_words(ended, &rules)?,
        }
        self.out.flush()?;
        Ok(rules.iter().any(|rule| rule.acted == 0 && !rule.optional))
    }

    fn end_in_words(&mut self, ended: &SimulationResults, rules: &[RuleOutcome]) -> io::Result<()> {
        let totals = &ended.engine.counters().totals;
        if !self.summary {
            writeln!(self.out)?;
        }
        if !rules.is_empty() {
            writeln!(self.out, "{}", summary::rules(rules, WIDTH))?;
        }
        let fates: Vec<_> = self.fates.iter().map(|(word, n)| format!("{n} {word}")).collect();
        let (packets, lasted) = (self.packets, seconds(ended.lasted));
        writeln!(
            self.out,
            "{packets} packets in {lasted} s: {}; at most {} held, seed {}",
            if fates.is_empty() { "none".to_owned() } else { fates.join(", ") },
            totals.held_most.get(),
            ended.table.seed,
        )?;
        for rule in rules.iter().filter(|rule| rule.acted == 0 && !rule.optional) {
            let what = if rule.matched == 0 { "matched" } else { "acted" };
            let cause = self.cause(ended, &rule.name);
            writeln!(self.out, "never {what}: \"{}\"{cause}", rule.name)?;
        }
        for (i, fault) in ended.file.faults.iter().enumerate() {
            if self.summary && ended.file.rule_that_triggers(i).is_none() {
                let name = &fault.name;
                writeln!(self.out, "not counted: \"{name}\" acts on nodes, not on packets")?;
            }
        }
        if totals.unattributed.get() > 0 {
            writeln!(
                self.out,
                "{} packets belong to no link: their nodes share an address or use loopback \
                 addresses, and the recording does not show who opened the connection",
                totals.unattributed.get()
            )?;
        }
        if ended.copies > 0 {
            writeln!(
                self.out,
                "{} copies were left out: the same packets, recorded on other interfaces",
                ended.copies
            )?;
        }
        if ended.backwards > 0 {
            writeln!(
                self.out,
                "{} packets are recorded after later ones: they count as arriving with these",
                ended.backwards
            )?;
        }
        Ok(())
    }

    /// Why a rule did nothing, as the end of a sentence. Empty if that is not known.
    fn cause(&self, ended: &SimulationResults, name: &str) -> &'static str {
        let rule = ended.file.rules.iter().find(|rule| rule.name == name);
        match rule.filter(|rule| rule.on.is_none()).map(|rule| rule.window) {
            Some(window) if window.by_switch() => ": it waits for a switch; give `at` a time",
            Some(window) if window.at > ended.lasted => ": it begins after the capture's end",
            _ if self.has_link || ended.engine.counters().totals.unattributed.get() > 0 => "",
            _ => ": no packet is between two nodes; check the addresses in `cluster.nodes`",
        }
    }

    fn line(&mut self, number: &str, at: Nanos, link: &str, words: &str) -> io::Result<()> {
        let (width, at) = (self.width, seconds(at));
        writeln!(self.out, "{number:>7} {at:>12}  {link:<width$}  {words}")
    }

    fn object(&mut self, object: &Value) -> io::Result<()> {
        writeln!(self.out, "{object}")
    }
}

impl<W: Write> SimulationOutput for Writer<W> {
    fn packet(&mut self, packet: &Packet<'_>) -> io::Result<()> {
        let Packet { number, at, link, fate, rule, extras, now, zero } = *packet;
        self.packets += 1;
        self.has_link |= link.is_some();
        *self.fates.entry(fate.word()).or_default() += 1;
        if self.summary {
            return Ok(());
        }
        let mut remarks = vec![fate.remark(now, zero)];
        remarks.extend(outcome_text::extras(&extras));
        remarks.retain(|remark| !remark.is_empty());
        let remark = remarks.join(", ");
        if self.form == Form::Json {
            let due = fate.due().map(|due| due.saturating_sub(zero).0);
            return self.object(&json!({
                "kind": "packet", "number": number, "t_ns": at.0, "link": link,
                "verdict": fate.word(), "due_ns": due, "remark": remark, "rule": rule,
            }));
        }
        let mut words = fate.word().to_owned();
        if !remark.is_empty() {
            let between = if fate.takes_remark_as_object() { " " } else { ", " };
            let _ = write!(words, "{between}{remark}");
        }
        if let Some(rule) = rule {
            let _ = write!(words, "  \"{rule}\"");
        }
        self.line(&number.to_string(), at, &shown(link), &words)
    }

    fn left(&mut self, left: &Released<'_>) -> io::Result<()> {
        let Released { number, at, link, dropped, trimmed, copy } = *left;
        if self.summary {
            return Ok(());
        }
        let what = match (dropped, trimmed) {
            (true, _) => "dropped while it was held",
            (false, true) => "passes without its data",
            (false, false) => "leaves",
        };
        if self.form == Form::Json {
            return self.object(&json!({
                "kind": "left", "number": number, "t_ns": at.0, "link": link, "what": what,
                "copy": copy,
            }));
        }
        let who = if copy { "a copy of packet" } else { "packet" };
        self.line("", at, &shown(link), &format!("{who} {number} {what}"))
    }

    fn happened(&mut self, happened: &SimulatedEvent) -> io::Result<()> {
        let SimulatedEvent { at, rule, what } = happened;
        if self.summary {
            return Ok(());
        }
        if self.form == Form::Json {
            let happened = json!({ "kind": "event", "t_ns": at.0, "rule": rule, "what": what });
            return self.object(&happened);
        }
        let rule = rule.as_ref().map_or(String::new(), |rule| format!("\"{rule}\" "));
        self.line("", *at, "*", &format!("{rule}{what}"))
    }
}

fn shown(link: Option<[&str; 2]>) -> String {
    link.map_or("-".to_owned(), |[from, to]| format!("{from} -> {to}"))
}
