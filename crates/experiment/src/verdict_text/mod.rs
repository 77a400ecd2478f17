//! The result of a run for people: the verdict, what was tested, each check, what could not be
//! judged, and the next command. `details.rs` has what `--verbose` adds.

mod details;

use super::verdict::Summary;
use details::seconds;
use raftq_common::text::{counted, first_of};
use raftq_harness::starvation::Starved;
use raftq_kernel::terminal::color::TextStyle;
use raftq_kernel::terminal::output::Output;
use raftq_results::commands;
use raftq_results::facts::Fact;
use raftq_results::harm::Harm;
use raftq_results::verdicts::{CheckVerdict, RunVerdict};
use std::collections::BTreeMap;
use std::path::Path;

/// The most faults, and the most untested invariants, that are named.
const NAMED_MAX: usize = 4;

/// After so many lines, an empty one precedes the checks.
const HEAD_MAX: usize = 7;

/// A longer result repeats its verdict at the end, since its first line has left the screen.
const SCREEN: usize = 24;

/// The result of a run.
#[derive(Clone, Copy, Debug)]
pub struct VerdictText<'r> {
    /// What was judged.
    pub summary: &'r Summary,
    /// Its report, if that was written.
    pub report: Option<&'r Path>,
    /// Whether raftq has started the cluster on this host, so that it can reduce and search.
    pub is_local: bool,
    /// Whether all details are shown.
    pub is_verbose: bool,
}

impl VerdictText<'_> {
    /// Writes it. `explain` adds the story of the first violation.
    pub fn write(self, output: &mut Output, explain: impl FnOnce(&mut Output)) {
        let summary = self.summary;
        if self.is_verbose {
            output.verbatim(&details::text(summary));
            output.gap();
        }
        let word = summary.verdict.word();
        let headline = headline(summary);
        output.verdict(word, headline.as_ref().unwrap_or(&subject(summary)));
        if headline.is_some() {
            output.row("tested", &subject(summary));
        }
        tested(output, summary);
        let failovers = &summary.network.failovers;
        if self.is_verbose || failovers.application.is_some() {
            output.verbatim(&raftq_results::failover_text::text(failovers));
        }
        explain(output);
        if output.height() > HEAD_MAX {
            output.gap();
        }
        checked(output, summary);
        self.doubts(output);
        if headline.is_some() {
            output.gap();
        }
        if let Some(headline) = headline.filter(|_| output.height() > SCREEN) {
            output.verdict(word, &headline);
        }
        self.next(output);
    }

    /// What was not judged, and what may explain the verdict.
    fn doubts(self, output: &mut Output) {
        let Summary { network, unmatched, notes, host, verdict, calls, .. } = self.summary;
        if let Some(wire) = network.wire.as_ref().filter(|_| !self.is_verbose) {
            let untested = wire.invariants.iter().filter(|it| it.verdict == CheckVerdict::NotMade);
            let names = Vec::from_iter(untested.map(|it| it.invariant.word()));
            if !names.is_empty() && wire.says_something() {
                let names = first_of(&names, NAMED_MAX, ", ");
                output.row("untested", &format!("{names}; --verbose says why"));
            }
            if let Some(first) = wire.warnings.first() {
                output.row("suspicion", &first.said);
            }
        }
        for warning in
            network.warnings.iter().cloned().chain(unmatched.iter().map(ToString::to_string))
        {
            output.row("warning", &warning);
        }
        for (workload, counts) in calls.iter().filter(|it| it.1.totals()[0] == 0) {
            let why = counts.error().map_or_default(|why| format!("; mostly: {why}"));
            output.row("warning", &format!("no operation of `{workload}` completed{why}"));
        }
        let matters = self.is_verbose || *verdict != RunVerdict::Holds;
        if let Some(host) = host.filter(|host| matters && Starved::is_notable(host)) {
            output.row("host", &host.to_string());
        }
        for note in notes {
            output.row("note", note);
        }
    }

    fn next(self, output: &mut Output) {
        let Summary { verdict, directory, adapter, histories, network, args, .. } = self.summary;
        if self.is_verbose || self.report.is_none() {
            output.whole_row("directory", directory);
        }
        if self.is_verbose && (!histories.is_empty() || network.wire.is_some()) {
            output.whole_row("again", &commands::raftq(&["check", directory]));
        }
        if let Some(report) = self.report {
            output.whole_row("report", &report.display().to_string());
        }
        let (words, purpose) = match verdict {
            _ if !self.is_local => return,
            RunVerdict::Holds => {
                let args = args.iter().map(|arg| format!("--node-arg={arg}"));
                let words = ["hunt".to_owned(), adapter.clone()].into_iter().chain(args);
                (words.chain(own_program(directory)).collect(), "tries many more faults")
            }
            RunVerdict::Violated => {
                (vec!["shrink".into(), directory.clone()], "finds the faults that it needs")
            }
            _ => (vec!["replay".into(), directory.clone()], "once the cause above is removed"),
        };
        output.whole_row("next", &format!("{}  # {purpose}", commands::privileged(&words)));
    }
}

/// The option that names the user's own binary, if the run in this directory had one.
fn own_program(directory: &str) -> Option<String> {
    let recipe = raftq_results::stored_run::StoredRun::at(directory.as_ref()).recipe().ok()?;
    recipe.program.map(|program| format!("--program={program}"))
}

fn subject(Summary { scenario, seed, nodes, adapter, .. }: &Summary) -> String {
    format!("{scenario} with seed {seed}, {} of {adapter}", counted(nodes, "node"))
}

/// The harm of a violation, or what else keeps a run from holding.
fn headline(summary: &Summary) -> Option<String> {
    let with = |verdict| summary.findings.iter().filter(move |it| it.verdict == verdict);
    Some(match summary.verdict {
        RunVerdict::Holds => return None,
        RunVerdict::Violated => {
            let alarms = summary.network.wire.iter().flat_map(|wire| &wire.alarms);
            let checks = with(CheckVerdict::Violated).map(|finding| finding.check.as_str());
            Harm::worst(checks.chain(alarms.map(|alarm| alarm.invariant.word())))?.text.into()
        }
        RunVerdict::Undecided => {
            let mut checks = Vec::from_iter(with(CheckVerdict::Undecided).map(|it| &*it.check));
            checks.retain(|check| *check != raftq_results::run_record::RUN);
            checks.dedup();
            match checks.first() {
                Some(_) => format!("raftq could not judge {}", first_of(&checks, NAMED_MAX, ", ")),
                None => "no check is violated, but the run did not go as planned".into(),
            }
        }
        RunVerdict::NeverMatched => "so a fault of the scenario was not tested".into(),
        RunVerdict::Failed => "raftq could not do its part on this host".into(),
    })
}

/// The program, the faults that have acted, and what the clients did.
fn tested(output: &mut Output, summary: &Summary) {
    if let Some(program) = &summary.program {
        output.whole_row("program", &program.text());
    }
    let (from, to) = summary.faults_ns;
    let (faults, took) = (faults(summary), seconds(to.saturating_sub(from)));
    let faults = if faults.is_empty() { "none".into() } else { first_of(&faults, NAMED_MAX, "; ") };
    output.row("faults", &format!("in {took:.1} s: {faults}"));
    let [ok, failed, unknown] = summary.calls.iter().fold([0; 3], |sum, (_, counts)| {
        let own = counts.totals();
        std::array::from_fn(|i| sum[i] + own[i])
    });
    let (ok, outages) = (counted(ok, "operation"), details::outages(summary, false));
    if summary.calls.is_empty() {
        output.row("clients", &outages);
    } else {
        let text = format!("{ok} completed, {failed} failed, {unknown} unknown; {outages}");
        output.row("clients", &text);
    }
}

/// The rules that have acted. A step without a name of its own is named by what it has done.
fn faults(summary: &Summary) -> Vec<String> {
    let on_packets = summary.network.rules.iter().filter(|rule| rule.acted > 0);
    let on_packets = on_packets.map(|rule| (&rule.name, counted(rule.acted, "packet")));
    let on_nodes = summary.done.iter().filter_map(|event| match &event.fact {
        Some(Fact::Done { action, undo: false, failed: false, missed: false, .. }) => {
            Some((&event.rule, format!("{action} {}", event.nodes.join(" "))))
        }
        _ => None,
    });
    let mut all: Vec<(&String, Vec<String>)> = Vec::new();
    for (rule, what) in on_packets.chain(on_nodes) {
        match all.iter_mut().find(|(known, _)| *known == rule) {
            Some((_, known)) => known.extend((!known.contains(&what)).then_some(what)),
            None => all.push((rule, vec![what])),
        }
    }
    all.iter().map(|(rule, what)| format!("\"{rule}\" ({})", first_of(what, 3, ", "))).collect()
}

fn checked(output: &mut Output, summary: &Summary) {
    let mut by_promise: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (operation, promise) in &summary.promises {
        let word = |of: &dyn std::fmt::Debug| format!("{of:?}").to_lowercase();
        by_promise.entry(word(promise)).or_default().push(word(operation));
    }
    let only = by_promise.keys().next().filter(|_| by_promise.len() == 1).cloned();
    let promises: Vec<String> = by_promise
        .into_iter()
        .map(|(promise, operations)| format!("{}: {promise}", operations.join(", ")))
        .collect();
    let promises = only.map_or(promises, |promise| vec![format!("all: {promise}")]);
    let heading = format!("Checked against what is promised ({}):", promises.join("; "));
    output.message("", 2, &heading);
    for finding in &summary.findings {
        let (word, text) = (finding.verdict.word(), &finding.detail);
        let text = format!("{:12} {text}", finding.check);
        output.styled_row(word, TextStyle::of_verdict(word), text.trim_end());
    }
}
