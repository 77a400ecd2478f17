//! A sequence diagram in text: the faults, the messages that changed roles or logs, and the
//! operations that prove a violation.

use super::symptom::violated;
use raftq_common::text::shown;
use raftq_core::observe::Event;
use raftq_core::wire::Kind;
use raftq_harness::check::Verdict;
use raftq_report::cause::time_of;
use raftq_results::facts::Fact;
use raftq_results::stored_run::{MessageFile, StoredRun, TimedFact};
use std::collections::HashSet;
use std::path::Path;

/// The columns between two lanes.
const WIDTH: usize = 6;

/// The most messages that are shown: the last ones before the violation.
const MESSAGES_MAX: usize = 24;

/// Lane 0 is that of the clients, and lane `i` that of the `i`th node.
struct Row {
    at: u64,
    lanes: Option<(usize, usize)>,
    text: String,
}

pub(super) fn draw(run: &Path, check: &str) -> Result<String, String> {
    let run = StoredRun::at(run);
    let summary = run.summary()?;
    let (names, start) = (&summary.timeline.nodes, summary.timeline.rules_start_ns.unwrap_or(0));
    let lane =
        |name: Option<&String>| names.iter().position(|own| Some(own) == name).map_or(0, |i| i + 1);
    let mut why =
        violated(&summary).find(|it| it.check == check).map_or_default(|it| it.detail.clone());
    let mut checks = summary.histories.iter().flat_map(|(_, judged)| &judged.checks);
    let mut rows = Vec::new();
    if let Some(evidence) = checks.find_map(|it| match &it.verdict {
        Verdict::Violated { evidence } if it.name.word() == check => Some(evidence),
        _ => None,
    }) {
        why = format!("{}: {}", evidence.object, evidence.summary);
        for line in &evidence.lines {
            let (node, process) = (lane(line.node.as_ref()), line.process);
            let text = format!("p{process} calls");
            let text = if line.end.is_some() { text } else { format!("p{process}: {}", line.text) };
            rows.push(Row { at: line.begin, lanes: Some((0, node)), text });
            let mark = if line.blamed { "  <== the violation" } else { "" };
            let text = format!("p{process}: {}{mark}", line.text);
            rows.extend(line.end.map(|at| Row { at, lanes: Some((node, 0)), text }));
        }
    }
    let mut end = rows.iter().map(|row| row.at).max().unwrap_or(u64::MAX);
    if let Some(alarm) = summary.main_alarm().filter(|_| check == "invariants") {
        end = time_of(&summary, check).unwrap_or(end);
        why = format!("{}\n{}", alarm.said, alarm.evidence.join("\n"));
    }
    let mut before = run.messages().map_or_default(|file| messages(file, start));
    before.retain(|row| row.at <= end);
    rows.extend(before.drain(before.len().saturating_sub(MESSAGES_MAX)..));
    for TimedFact { run_ns: at, rule, nodes, fact, .. } in run.facts().filter(|it| it.run_ns <= end)
    {
        let own = Some(lane(nodes.first())).map(|lane| (lane, lane));
        let (lanes, text) = match fact {
            Fact::Active { does, links, .. } => {
                let links: Vec<String> =
                    links.iter().map(|(from, to)| format!("{from}>{to}")).collect();
                (None, format!("`{rule}`: {} {}", does.join(", "), links.join(" ")))
            }
            Fact::Ended { .. } => (None, format!("`{rule}` ends")),
            Fact::Done { action, undo: false, failed: false, .. } => (own, action),
            Fact::Done { action, undo: true, failed: false, .. } => {
                (own, format!("{action} is over"))
            }
            _ => continue,
        };
        rows.push(Row { at, lanes, text });
    }
    rows.sort_by_key(|row| row.at);
    let heads: Vec<String> = names.iter().map(|name| format!("{name:WIDTH$}")).collect();
    let mut lines = vec![format!("  time clients {}", heads.concat().trim_end())];
    lines.extend(rows.iter().map(|row| row.line(names.len(), start)));
    Ok(format!("{}\n\n{why}\n", lines.join("\n")))
}

/// The first message of each kind on each link in each term.
fn messages(file: MessageFile, rules_start: u64) -> Vec<Row> {
    let start = rules_start.saturating_sub(file.header().lead_ns);
    let (mut shown, mut top) = (HashSet::new(), 0);
    let row = |event| {
        let Event::Seen(seen) = event else { return None };
        let message = Some(seen.message).filter(|message| !message.group.is_internal())?;
        let (term, lanes) =
            (message.term?, (usize::from(seen.from?.0) + 1, usize::from(seen.to?.0) + 1));
        let what = match (message.kind, message.granted) {
            (Kind::Append | Kind::Heartbeat, _) if term < top => "still leads",
            (Kind::Append | Kind::Heartbeat, _) => {
                top = term;
                "leads"
            }
            (Kind::VoteRequest, _) => "asks for a vote",
            (Kind::VoteResponse, Some(true)) => "votes",
            (Kind::AppendResponse, Some(false)) => "rejects entries",
            (Kind::Snapshot, _) => "sends a snapshot",
            (Kind::TimeoutNow, _) => "hands over",
            _ => return None,
        };
        let row = || Row {
            at: start + seen.at.0,
            lanes: Some(lanes),
            text: format!("{what} in term {term}"),
        };
        shown.insert((what, term, lanes)).then(row)
    };
    file.valid_events().filter_map(row).collect()
}

impl Row {
    fn line(&self, nodes: usize, start: u64) -> String {
        let between = if self.lanes.is_some() { ' ' } else { '.' };
        let mut cells: Vec<char> =
            (0..=nodes * WIDTH).map(|i| if i % WIDTH == 0 { '|' } else { between }).collect();
        match self.lanes.map(|(from, to)| (from * WIDTH, to * WIDTH)) {
            Some((from, to)) if from < to => {
                cells[from + 1..to].fill('-');
                cells[to - 1] = '>';
            }
            Some((from, to)) if to < from => {
                cells[to + 1..from].fill('-');
                cells[to + 1] = '<';
            }
            Some((own, _)) => cells[own] = '*',
            None => {}
        }
        let seconds = (self.at as f64 - start as f64) / 1e9;
        format!("{seconds:7.3}  {}  {}", String::from_iter(cells), shown(&self.text))
    }
}
