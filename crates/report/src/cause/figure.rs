//! The last steps before a violation as text: after each the terms, roles and logs of all nodes, as
//! in the figures of the Raft paper.

use super::{Moment, replay};
use raftq_common::text::shown;
use raftq_core::observe::{ClusterState, NodeState, Seen};
use raftq_harness::check::Verdict;
use raftq_results::facts::{Effect, Fact};
use raftq_results::stored_run::{StoredRun, TimedFact};
use raftq_results::verdict_stored::Summary;
use raftq_results::verdicts::CheckVerdict;
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::fmt::Write as _;
use std::path::Path;

/// The most pictures that are shown, and the most columns of each.
const PANELS_MAX: usize = 14;
const COLUMNS_MAX: usize = 7;

/// What happened until a step ended, and the cluster then.
struct Panel {
    at: u64,
    lines: Vec<String>,
    table: String,
}

#[derive(Default)]
struct Figure<'s> {
    names: &'s [String],
    /// The start of the rules' clock.
    start: u64,
    panels: VecDeque<Panel>,
    lines: Vec<String>,
    /// The time of the last of these lines, and the cluster then.
    begun: Option<(u64, String)>,
    /// The last message on each link, and the one that each active rule holds, if it is known.
    last: HashMap<(usize, usize), String>,
    holding: HashMap<String, String>,
    /// The sender, the receiver and the message at which the last step has stopped.
    stopped: Option<(Vec<String>, String)>,
    has_steps: bool,
    /// Whether the next picture begins another episode.
    is_healed: bool,
}

/// The figure for the violation of a check. `at` is its time on the run's clock, unless the
/// summary has that. `None` if there is no such violation, or if no fault came before it.
#[must_use]
pub fn figure(run: &Path, summary: &Summary, check: &str, at: Option<u64>) -> Option<String> {
    let mut findings = summary.findings.iter();
    let finding = findings.find(|it| it.verdict == CheckVerdict::Violated && it.check == check)?;
    let start = summary.timeline.rules_start_ns?;
    let end = time_of(summary, check).or(at).unwrap_or(summary.faults_ns.1);
    let has_steps = StoredRun::at(run).facts().any(|it| matches!(it.fact, Fact::Waited { .. }));
    let mut figure =
        Figure { names: &summary.timeline.nodes, start, has_steps, ..Figure::default() };
    let mut last = None;
    replay(run, &summary.timeline, |moment, cluster| match moment {
        Moment::Message(at, seen) if at <= end => figure.message(seen),
        Moment::Event(event) if event.run_ns <= end => figure.event(event, cluster),
        _ => drop(last.get_or_insert_with(|| table(cluster, figure.names))),
    });
    if figure.panels.is_empty() && figure.lines.is_empty() {
        return None;
    }
    // The run has ended within a step.
    if let Some((at, table)) = figure.begun.take().filter(|_| !figure.lines.is_empty()) {
        figure.add(at, table);
    }
    figure.lines.push(format!("`{}` is violated", finding.check));
    figure.add(end, last.unwrap_or_default());
    let has_logs = figure.panels.iter().any(|it| it.table.trim_start().starts_with("index"));
    let key =
        "Each cell has the term of those entries; * marks what the node knows as committed.\n";
    let mut text = String::from(if has_logs { key } else { "" });
    for (Panel { at, lines, table }, letter) in figure.panels.iter().zip('a'..) {
        let seconds = at.saturating_sub(start) as f64 / 1e9;
        let lines: Vec<_> = lines.iter().map(|line| shown(line)).collect();
        let _ = write!(text, "\n({letter}) {seconds:.3} s: {}\n{table}", lines.join("\n    "));
    }
    let alarm = summary.main_alarm();
    let why = match alarm.filter(|_| finding.check == "invariants") {
        Some(alarm) => format!("{}\n{}", alarm.said, alarm.evidence.join("\n")),
        None => finding.detail.clone(),
    };
    let why: Vec<_> = why.lines().map(shown).collect();
    Some(format!("{text}\n{}\n", why.join("\n")))
}

/// When a violation showed, on the run's clock, if that is known.
#[must_use]
pub fn time_of(summary: &Summary, check: &str) -> Option<u64> {
    if check == "invariants" {
        let start = summary.timeline.rules_start_ns?;
        let alarm = summary.main_alarm()?;
        // It may be from before the rules' clock.
        let at = std::time::Duration::try_from_secs_f64(start as f64 / 1e9 + alarm.at_s + 0.001);
        return Some(raftq_common::time::Nanos::from(at.unwrap_or_default()).0);
    }
    let mut checks = summary.histories.iter().flat_map(|(_, judged)| &judged.checks);
    let end = checks.find_map(|it| match &it.verdict {
        Verdict::Violated { evidence } if it.name.word() == check => {
            evidence.lines.iter().map(|line| line.end.unwrap_or(line.begin)).max()
        }
        _ => None,
    })?;
    // What only the final reads show has happened in the last episode.
    Some(end.min(summary.faults_ns.1))
}

impl Figure<'_> {
    fn name(&self, node: usize) -> &str {
        self.names.get(node).map_or("?", String::as_str)
    }

    fn message(&mut self, seen: &Seen) {
        let Some((from, to)) = seen.from.zip(seen.to) else { return };
        let (from, to, message) = (usize::from(from.0), usize::from(to.0), &seen.message);
        let mut text = format!("{} {}>{}", message.kind.word(), self.name(from), self.name(to));
        let _ = write!(text, " of term {}", message.term.unwrap_or(0));
        if let Some(previous) = message.previous {
            let _ = match message.entries {
                0 => write!(text, ", at index {}", previous.index),
                count => write!(text, ", {count} entries after index {}", previous.index),
            };
        }
        match message.granted {
            Some(true) => text += ", granted",
            Some(false) => text += ", refused",
            None => {}
        }
        self.last.insert((from, to), text);
    }

    fn event(&mut self, event: &TimedFact, cluster: &ClusterState) {
        let TimedFact { run_ns, rule, what, nodes, fact } = event;
        let line = match fact {
            _ if *run_ns < self.start => return,
            Fact::Active { does, links, sides, effect, .. } => {
                // A step applies to the message that the one before has stopped at.
                if let Some((ends, message)) = &self.stopped
                    && effect.is_some_and(Effect::holds)
                    && links.iter().any(|(from, to)| ends.iter().eq([from, to]))
                {
                    self.holding.insert(rule.clone(), message.clone());
                }
                let short = effect.filter(|it| *it != Effect::Drop && does.len() == 1);
                let word = short.map_or_else(|| does.join(", "), |it| it.word().to_owned());
                format!("`{rule}`: {word} {}", sides.clone().unwrap_or_else(|| between(links)))
            }
            Fact::Ended { acted, .. } => match self.holding.remove(rule) {
                Some(message) if *acted > 0 => {
                    format!("`{rule}` ends, and only now arrives {message}")
                }
                _ => format!("`{rule}` ends"),
            },
            Fact::Done { failed: false, .. } => format!("`{rule}`: {what}"),
            Fact::Waited { what: word, came, .. } => {
                let index = |name| self.names.iter().position(|it| it == name);
                let link = nodes.first().and_then(index).zip(nodes.get(1).and_then(index));
                let message = link.and_then(|link| self.last.get(&link));
                self.lines
                    .push(message.map_or_else(|| what.clone(), |it| format!("stops at {it}")));
                self.stopped = message.map(|it| (nodes.clone(), it.clone()));
                self.add(*run_ns, table(cluster, self.names));
                self.is_healed = word == "heal" && *came;
                return;
            }
            _ => return,
        };
        // The steps of the same moment share a picture, but rules with times have one each.
        self.lines.push(line);
        if !self.has_steps || self.lines.len() > PANELS_MAX {
            self.add(*run_ns, table(cluster, self.names));
        } else {
            self.begun = Some((*run_ns, table(cluster, self.names)));
        }
    }

    fn add(&mut self, at: u64, table: String) {
        let lines = std::mem::take(&mut self.lines);
        // An episode begins with the picture of the healed cluster.
        if std::mem::take(&mut self.is_healed) && lines.len() > 1 {
            self.panels.drain(..self.panels.len() - 1);
            self.panels[0].lines = vec!["the cluster is healed".into()];
        }
        if self.panels.len() == PANELS_MAX {
            self.panels.pop_front();
        }
        self.panels.push_back(Panel { at, lines, table });
    }
}

/// Links in few words: `n1 | n2 n3` for all between two sides.
pub(crate) fn between(links: &[(String, String)]) -> String {
    let ends = |of: fn(&(String, String)) -> &String| links.iter().map(of).collect::<BTreeSet<_>>();
    let (senders, receivers) = (ends(|link| &link.0), ends(|link| &link.1));
    let list = |nodes: &BTreeSet<&String>| {
        nodes.iter().map(|it| it.as_str()).collect::<Vec<_>>().join(" ")
    };
    let other: BTreeSet<_> = links.iter().filter(|it| it.0 == links[0].0).map(|it| &it.1).collect();
    let one = &senders - &other;
    match (links.len(), senders == receivers) {
        (count, true) if count == 2 * one.len() * other.len() => {
            format!("{} | {}", list(&one), list(&other))
        }
        (count, true) if count == senders.len() * (senders.len() - 1) => {
            format!("among {}", list(&senders))
        }
        (count, false) if count > 1 && count == senders.len() * receivers.len() => {
            format!("from {} to {}", list(&senders), list(&receivers))
        }
        _ => links.iter().map(|(from, to)| format!("{from}>{to}")).collect::<Vec<_>>().join(" "),
    }
}

/// A line for each node. Entries that are alike in every log share a column.
fn table(cluster: &ClusterState, names: &[String]) -> String {
    let logs = cluster.nodes.iter().filter_map(|node| Some((node.commit, node.last?)));
    let mut ends = BTreeSet::new();
    for (commit, last) in logs {
        ends.extend(
            cluster
                .log(last)
                .take(COLUMNS_MAX)
                .flat_map(|it| [it.first.saturating_sub(1), it.last.index]),
        );
        ends.extend((commit < last.index).then_some(commit));
    }
    let ends = Vec::from_iter(ends);
    let mut columns: Vec<(u64, u64)> = ends.windows(2).map(|pair| (pair[0] + 1, pair[1])).collect();
    let cell = |node: &NodeState, (_, index): (u64, u64)| {
        let last = node.last.filter(|last| index <= last.index)?;
        let term = cluster.term_at(last, index).map_or("?".to_owned(), |term| term.to_string());
        Some(term + if index <= node.commit { "*" } else { "" })
    };
    // Of what all nodes agree on, the end is enough.
    let is_common = |column: &&(u64, u64)| {
        let cells: BTreeSet<_> = cluster
            .nodes
            .iter()
            .filter(|it| it.last.is_some())
            .map(|it| cell(it, **column))
            .collect();
        cells.len() == 1 || cells.iter().flatten().any(|cell| cell.starts_with('?'))
    };
    let common = columns.iter().take_while(is_common).count().saturating_sub(1);
    columns.drain(..common.max(columns.len().saturating_sub(COLUMNS_MAX)));
    let head = |(first, last): &(u64, u64)| {
        if first == last { first.to_string() } else { format!("{first}-{last}") }
    };
    let heads: Vec<String> = columns.iter().map(head).collect();
    let row = |start: String, cells: &mut dyn Iterator<Item = String>| {
        let cells =
            cells.zip(&heads).map(|(cell, head)| format!("{cell:0$}", head.len().max(4) + 2));
        format!("      {start:28}{}", cells.collect::<String>()).trim_end().to_owned() + "\n"
    };
    let mut text = if heads.is_empty() {
        String::new()
    } else {
        row(format!("{:>26}", "index"), &mut heads.iter().cloned())
    };
    for (node, name) in cluster.nodes.iter().zip(names) {
        let term = node.term.filter(|it| *it > 0).map(|it| format!("term {it}"));
        let term = term.unwrap_or_default();
        let start = format!("{:4} {:10} {term}", shown(name), node.role.word());
        text += &row(start, &mut columns.iter().map(|it| cell(node, *it).unwrap_or_default()));
    }
    text
}
