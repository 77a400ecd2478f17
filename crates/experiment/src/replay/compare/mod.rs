//! Compares a run with its repetition, from the files in their directories.
//!
//! Only what should be the same is compared. The operations of each client are compared in order,
//! as far as both runs went: by function, key and written value. The generation of a key, and the
//! value that a compare-and-set expects, depend on the system's responses and are left out.

use raftq_common::time::Nanos;
use raftq_harness::history::{Event, Function, Kind};
use raftq_results::directory::{EVENTS, TRACE};
use raftq_results::facts::Fact;
use raftq_results::stored_run::{Lines, Recorded, StoredRun};
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::path::Path;

/// Largest difference between two starts that count as the same: the main thread starts what
/// depends on roles, and has other work.
const APART_MAX: Nanos = Nanos::from_millis(100);

/// Largest number of differences that are printed.
const LISTED_MAX: usize = 8;

/// The result of a comparison.
#[derive(Debug, Serialize)]
pub struct Comparison {
    /// The directory of the run that was repeated.
    pub of: String,
    /// Starts and ends of rules, faults and phases.
    pub schedule: Schedule,
    /// Operations, by history.
    pub calls: Vec<Calls>,
    /// Decisions of rules, if both runs logged every packet.
    pub decisions: Option<Decisions>,
    /// The verdicts of both.
    pub verdicts: [Option<String>; 2],
}

/// Starts and ends of rules, faults and phases.
#[derive(Debug, Default, Serialize)]
pub struct Schedule {
    /// How many the first run had.
    pub events: usize,
    /// How many of them were repeated, at the same time and about the same nodes.
    pub same: usize,
    /// Largest difference between the times of those, ns.
    pub apart_ns: u64,
    /// What differs, in words.
    pub differences: Vec<String>,
}

/// The operations of one workload.
#[derive(Debug, Serialize)]
pub struct Calls {
    /// Its file's name in both directories.
    pub history: String,
    /// Number of clients that are in both runs.
    pub clients: usize,
    /// Operations that both runs made, as far as each client went in both.
    pub common: usize,
    /// How many of them are equal, up to each client's first difference.
    pub alike: usize,
    /// How many each run made in all.
    pub made: [usize; 2],
    /// The first difference of each client.
    pub differences: Vec<String>,
}

/// What rules decided, packet by packet of each link.
#[derive(Debug, Serialize)]
pub struct Decisions {
    /// Packets of each run that a rule decided about.
    pub decided: [usize; 2],
    /// How many decisions are equal, up to each link's first difference.
    pub alike: usize,
}

impl Comparison {
    /// Compares the directories of two runs.
    #[must_use]
    pub fn of(first: &Path, second: &Path) -> Self {
        let of = first.display().to_string();
        let (first, second) = (StoredRun::at(first), StoredRun::at(second));
        Self {
            of,
            schedule: schedule(first, second),
            calls: calls(first, second),
            decisions: decisions(first, second),
            verdicts: [first, second].map(|run| run.verdict()),
        }
    }
}

/// A start or an end.
struct Edge {
    t: Nanos,
    nodes: Vec<String>,
}

/// Starts and ends of a run in their order, by rule and kind of event.
type Edges = BTreeMap<(String, String), Vec<Edge>>;

fn schedule(first: StoredRun<'_>, second: StoredRun<'_>) -> Schedule {
    let mut result = Schedule::default();
    if !first.has(EVENTS) {
        result.note(format!("not compared: the first run has no {EVENTS}"));
        return result;
    }
    let (was, is) = (edges(first), edges(second));
    for (key @ (rule, what), was) in &was {
        let is = is.get(key).map_or(&[][..], Vec::as_slice);
        result.events += was.len();
        for (n, edge) in was.iter().enumerate() {
            let Some(other) = is.get(n) else {
                let seconds = edge.t.as_secs_f64();
                result.note(format!("\"{rule}\" {what} at {seconds:.3} s: not repeated"));
                continue;
            };
            let apart = edge.t.0.abs_diff(other.t.0);
            let times = [edge.t, other.t].map(Nanos::as_secs_f64);
            if apart > APART_MAX.0 {
                let [then, now] = times;
                result.note(format!("\"{rule}\" {what} at {now:.3} s, was at {then:.3} s"));
            } else if edge.nodes != other.nodes {
                let [now, then] = [other, edge].map(|edge| edge.nodes.join(", "));
                let at = times[1];
                result.note(format!("\"{rule}\" {what} at {at:.3} s: {now}, was {then}"));
            } else {
                result.same += 1;
                result.apart_ns = result.apart_ns.max(apart);
            }
        }
    }
    for ((rule, what), is) in &is {
        let known = was.get(&(rule.clone(), what.clone())).map_or(0, Vec::len);
        for edge in is.iter().skip(known) {
            let seconds = edge.t.as_secs_f64();
            result.note(format!("\"{rule}\" {what} at {seconds:.3} s: only now"));
        }
    }
    result
}

impl Schedule {
    fn note(&mut self, difference: String) {
        self.differences.push(difference);
    }
}

fn edges(run: StoredRun<'_>) -> Edges {
    let mut edges = Edges::new();
    for Recorded { t_ns, rule, nodes, fact, .. } in run.events().into_iter().flatten().flatten() {
        let Some(kind) = fact.as_ref().and_then(kind) else { continue };
        edges.entry((rule, kind.to_owned())).or_default().push(Edge { t: Nanos(t_ns), nodes });
    }
    edges
}

/// The kind of an event, if it belongs to the schedule.
fn kind(fact: &Fact) -> Option<&str> {
    Some(match fact {
        Fact::Active { .. } => "active",
        Fact::Ended { cut_short: false, .. } => "ended",
        Fact::RulePhase { begins: true } => "phase begins",
        Fact::RulePhase { begins: false } => "phase ends",
        Fact::Bound { .. } => "bound",
        Fact::Ordered { undo: true, .. } => "over",
        Fact::Ordered { action, .. } => action,
        _ => return None,
    })
}

fn calls(first: StoredRun<'_>, second: StoredRun<'_>) -> Vec<Calls> {
    let mut names = first.history_names();
    names.sort();
    names.into_iter().map(|name| calls_of(name, first, second)).collect()
}

fn calls_of(history: String, first: StoredRun<'_>, second: StoredRun<'_>) -> Calls {
    let [was, is] = [first, second].map(|run| by_client(run, &history));
    let made = [&was, &is].map(|clients| clients.values().map(Vec::len).sum());
    let mut result =
        Calls { history, clients: 0, common: 0, alike: 0, made, differences: Vec::new() };
    for (client, was) in &was {
        let Some(is) = is.get(client) else { continue };
        let common = was.len().min(is.len());
        let alike = was.iter().zip(is).take_while(|(a, b)| a == b).count();
        result.clients += 1;
        result.common += common;
        result.alike += alike;
        if alike < common {
            let (now, then) = (&is[alike], &was[alike]);
            let number = alike + 1;
            let difference = format!("client {client}, call {number}: {now}, was {then}");
            result.differences.push(difference);
        }
    }
    result
}

/// The operations of each client in order, without the final reads.
fn by_client(run: StoredRun<'_>, history: &str) -> BTreeMap<u64, Vec<String>> {
    let mut clients = BTreeMap::<u64, Vec<String>>::new();
    for line in run.history(history).into_iter().flat_map(Lines::json::<Value>).flatten().skip(1) {
        let Ok(event) = serde_json::from_value::<Event>(line) else { continue };
        if event.kind == Kind::Invoke && !event.is_final {
            let client = event.client.unwrap_or(event.process);
            clients.entry(client).or_default().push(called(&event));
        }
    }
    clients
}

/// An operation, without the parts that depend on the system's responses.
fn called(event: &Event) -> String {
    let key = event.key.as_deref().unwrap_or_default();
    // `k2.7/s0` is the eighth generation of the third key.
    let (name, below) = key.find('/').map_or((key, ""), |at| key.split_at(at));
    let place = name.rsplit_once('.').map_or(name, |(place, _)| place);
    let value = match (&event.value, event.f) {
        (Value::Array(pair), Function::Cas) => pair.get(1).cloned().unwrap_or(Value::Null),
        (value, _) => value.clone(),
    };
    format!("{} {place}{below} {value}", event.f.word()).to_lowercase()
}

fn decisions(first: StoredRun<'_>, second: StoredRun<'_>) -> Option<Decisions> {
    if !first.has(TRACE) || !second.has(TRACE) {
        return None;
    }
    let [was, is] = [first, second].map(by_link);
    let decided = [&was, &is].map(|links| links.values().map(Vec::len).sum());
    let alike = was.iter().filter_map(|(link, was)| is.get(link).map(|is| (was, is)));
    let alike = alike.map(|(was, is)| was.iter().zip(is).take_while(|(a, b)| a == b).count());
    Some(Decisions { decided, alike: alike.sum() })
}

/// What rules decided on each link, in order.
fn by_link(run: StoredRun<'_>) -> BTreeMap<[String; 2], Vec<[String; 2]>> {
    let mut links = BTreeMap::<_, Vec<_>>::new();
    for line in run.trace().into_iter().flat_map(Lines::json::<Value>).flatten() {
        let text = |key: &str| line[key].as_str().map(str::to_owned);
        let (Some(from), Some(to), Some(rule), Some(verdict)) =
            (text("from"), text("to"), text("rule"), text("verdict"))
        else {
            continue;
        };
        links.entry([from, to]).or_default().push([rule, verdict]);
    }
    links
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { of, schedule, calls, decisions, verdicts } = self;
        writeln!(f, "\nRepeated from {of}:")?;
        let apart = Nanos(schedule.apart_ns).0 as f64 / 1e6;
        writeln!(
            f,
            "  schedule: {} of {} starts and ends are the same, {apart:.1} ms apart at most",
            schedule.same, schedule.events
        )?;
        list(f, &schedule.differences)?;
        for one in calls {
            let Calls { history, clients, common, alike, made: [then, now], .. } = one;
            writeln!(
                f,
                "  calls: {alike} of {common} that {clients} clients made in both are the same \
                 ({now} now, {then} before; {history})"
            )?;
            list(f, &one.differences)?;
        }
        match decisions {
            Some(Decisions { decided: [then, now], alike }) => writeln!(
                f,
                "  decisions: {alike} are the same from the first of their link on ({now} now, \
                 {then} before): what follows\n             depends on the system's own timing"
            )?,
            None => writeln!(
                f,
                "  decisions: not compared, since not both runs logged their packets (--trace)"
            )?,
        }
        let word = |verdict: &Option<String>| verdict.clone().unwrap_or("no verdict".into());
        let [then, now] = verdicts.each_ref().map(word);
        if then == now {
            writeln!(f, "  verdict: {now}, as before")
        } else {
            writeln!(f, "  verdict: {now}, was {then}")
        }
    }
}

fn list(f: &mut fmt::Formatter<'_>, differences: &[String]) -> fmt::Result {
    let mut text = String::new();
    for difference in differences.iter().take(LISTED_MAX) {
        let _ = writeln!(text, "    {difference}");
    }
    if let Some(more) = differences.len().checked_sub(LISTED_MAX).filter(|more| *more > 0) {
        let _ = writeln!(text, "    and {more} more");
    }
    f.write_str(&text)
}

#[cfg(test)]
mod tests;
