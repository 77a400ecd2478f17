//! Gives the events of older releases the facts that they did not record.
//!
//! This is the only code that reads the words of an event. They are the words of those releases,
//! and do not follow today's.

use super::event::{Happened, Recorded};
use super::facts::{Effect, FORMAT, Fact, LeaderLinks, UNKNOWN_COUNT};
use super::run_record::Finding;
use raftq_common::disk_report::DiskReport;
use raftq_common::file_operations::{FileOperation, FilePoint};
use raftq_core::rules::table::ProcessAction;
use std::collections::HashSet;

/// What is known of a file from its earlier lines.
#[derive(Debug, Default)]
pub(super) struct OldEvents {
    /// The version of its facts; `None` if it has no facts at all.
    format: Option<u32>,
    /// The rules that are active.
    active: HashSet<String>,
}

impl OldEvents {
    /// The event as it is recorded today. `None` if it only repeats the line before.
    pub(super) fn complete(&mut self, mut event: Recorded) -> Option<Recorded> {
        if let Some(Fact::Run { format, .. }) = event.fact {
            self.format = Some(format);
        }
        if self.format >= Some(FORMAT) {
            return Some(event);
        }
        if let Some(Fact::Done { undo: true, disk, .. }) = &mut event.fact {
            *disk = disk_report(&event.what);
        }
        if self.format == Some(1) {
            return Some(event);
        }
        let is_active = self.active.contains(&event.rule);
        match (&mut event.fact, event.what.as_str()) {
            (None, "active") if is_active => return None,
            (None, "ended") if !is_active => return None,
            (None, _) => {
                let of_fault = || self.format.is_none().then(|| fault(&event)).flatten();
                event.fact = fact(&event).or_else(of_fault);
            }
            (Some(Fact::Active { does, sides, effect, leader, .. }), _) => {
                *effect = does.first().and_then(|does| effect_of(does));
                *leader = sides.as_deref().and_then(leader_links);
            }
            (Some(Fact::State { how, .. }), what) => {
                what.split_once(": ").map_or(what, |(_, how)| how).clone_into(how);
            }
            _ => {}
        }
        match event.fact {
            Some(Fact::Active { .. }) => self.active.insert(event.rule.clone()),
            Some(Fact::Ended { .. }) => self.active.remove(&event.rule),
            _ => false,
        };
        Some(event)
    }
}

/// Whether an event in `done` of a summary is a fault that was done. Old summaries have no facts.
#[must_use]
pub fn is_done(event: &Happened) -> bool {
    let is_done = |fact: &Fact| matches!(fact, Fact::Done { undo: false, failed: false, .. });
    event.fact.as_ref().map_or_else(|| event.what.contains(" done"), is_done)
}

/// The node of a finding of `processes`. Old summaries have it only as the first word.
#[must_use]
pub fn exited_node(finding: &Finding) -> Option<&str> {
    finding.node.as_deref().or_else(|| finding.detail.split(' ').next())
}

fn fact(Recorded { rule, what, .. }: &Recorded) -> Option<Fact> {
    let term = || what.rsplit(' ').next()?.parse().ok();
    Some(match (rule.as_str(), what.as_str()) {
        ("wire", _) if what.contains(" leads ") => Fact::LeaderElected { term: term()? },
        ("wire", _) => Fact::ElectionStarted { term: term()? },
        ("invariants", _) => Fact::Violated { invariant: String::new() },
        ("processes", _) => Fact::Exited { excused: false },
        (_, "active") => Fact::active(Vec::new()),
        (_, "ended") => Fact::Ended {
            matched: UNKNOWN_COUNT,
            acted: UNKNOWN_COUNT,
            leaked: UNKNOWN_COUNT,
            cut_short: false,
        },
        (_, "phase begins") => Fact::RulePhase { begins: true },
        (_, "phase ends") => Fact::RulePhase { begins: false },
        _ if what.starts_with("switched ") || what.starts_with("replaced by") => Fact::Switched,
        _ if what.starts_with("the silence of ") => Fact::IsolationEnded,
        _ => return None,
    })
}

/// What a file without any facts says about roles and faults of nodes.
fn fault(Recorded { what, nodes, .. }: &Recorded) -> Option<Fact> {
    if what.starts_with("bound: ") {
        return Some(Fact::Bound { by: String::new() });
    }
    let node = nodes.first()?;
    ProcessAction::each().find_map(|it| {
        let (action, undone) = (it.name().to_owned(), it.undone_by().unwrap_or("undone"));
        let begins = |words: String| what.starts_with(&words);
        let (is_ordered, is_over) =
            (begins(format!("{action} ")), begins(format!("over, {undone}")));
        let (is_done, undo) =
            (begins(format!("{node} {action} done")), begins(format!("{node} {undone}")));
        if is_ordered || is_over {
            return Some(Fact::Ordered { action, undo: is_over });
        }
        (is_done || undo).then_some(Fact::Done {
            action,
            undo,
            failed: false,
            missed: false,
            disk: None,
        })
    })
}

fn effect_of(does: &str) -> Option<Effect> {
    match does.split([' ', ',']).next()? {
        // Whether the rule had conditions is not recorded.
        "drop" => Some(Effect::Drop),
        "hold" => Some(Effect::Hold),
        "late" => Some(Effect::Late),
        _ => None,
    }
}

fn leader_links(sides: &str) -> Option<LeaderLinks> {
    match sides {
        "leader <-> rest" | "leader <-> followers" => Some(LeaderLinks::Both),
        "leader -> rest" | "leader -> followers" | "leader -> any" => Some(LeaderLinks::From),
        "rest -> leader" | "followers -> leader" | "any -> leader" => Some(LeaderLinks::To),
        _ => None,
    }
}

fn disk_report(what: &str) -> Option<DiskReport> {
    let after = |start| what.split_once(start).map(|(_, rest)| rest);
    let operations =
        |list: &str| list.split(", ").filter_map(FileOperation::parse).collect::<Vec<_>>();
    if let Some(last) = after("it held the last of: ") {
        let points = after("the node was ended ").and_then(|rest| rest.split(';').next());
        let ended = points.unwrap_or_default().split(", ").filter_map(FilePoint::parse).collect();
        Some(DiskReport::Held { at: operations(last).pop(), last: last.into(), ended })
    } else if let Some(list) = after("file operations: ") {
        Some(DiskReport::Traced(operations(list)))
    } else {
        after("operations affected: ")?.parse().ok().map(DiskReport::Affected)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn facts(format: Option<u32>) -> Vec<Value> {
        let run = json!({ "is": "run", "started": "", "raftq": "", "format": format.unwrap_or(0) });
        let cut =
            json!({ "is": "active", "does": ["drop"], "links": [], "sides": "any -> leader" });
        let lines = [
            json!({ "rule": "run", "what": "begins", "fact": format.map(|_| run) }),
            json!({ "rule": "wire", "what": "n2 leads in term 3", "nodes": ["n2"] }),
            json!({ "rule": "cut", "what": "in force", "fact": cut }),
            json!({ "rule": "cut", "what": "active" }),
            json!({ "rule": "gone", "what": "kill n3; silent from here on", "nodes": ["n3"] }),
        ];
        let mut old = OldEvents::default();
        let read = |line| old.complete(serde_json::from_value(line).expect("an event"));
        lines.into_iter().filter_map(read).skip(1).map(|event| json!(event.fact)).collect()
    }

    #[test]
    fn words_are_read_only_in_records_that_have_no_fact_for_them() {
        let leads = json!({ "is": "leader_elected", "term": 3 });
        let oldest = facts(None);
        assert_eq!((oldest.len(), &oldest[0]), (3, &leads), "`active` repeats `in force`");
        assert_eq!((&oldest[1]["effect"], &oldest[1]["leader"]), (&json!("drop"), &json!("to")));
        assert_eq!(oldest[2], json!({ "is": "ordered", "action": "kill" }));
        assert_eq!(facts(Some(0)), [leads, oldest[1].clone(), Value::Null]);
        let today = facts(Some(FORMAT));
        assert_eq!(today.iter().map(Value::is_null).collect::<Vec<_>>(), [true, false, true, true]);
        assert!(today[1].get("effect").is_none());
    }

    #[test]
    fn the_file_operations_of_format_1_become_facts() {
        let report = |format, what: &str| {
            let fact = json!({ "is": "done", "action": "disk", "undo": true });
            let event = serde_json::from_value(json!({ "rule": "a", "what": what, "fact": fact }));
            let mut old = OldEvents { format: Some(format), ..OldEvents::default() };
            old.complete(event.expect("an event"))?.fact?.disk().cloned()
        };
        let held = "n1 healed: the node was ended after sync a; it held the last of: sync a";
        assert_eq!(report(1, held).expect("a hold").ended()[0].to_string(), "after sync a");
        let traced = report(1, "n1 healed: file operations: write a, sync a").expect("a trace");
        assert_eq!(traced.traced().len(), 2);
        assert_eq!(report(1, "n1 healed: operations affected: 3"), Some(DiskReport::Affected(3)));
        assert_eq!(report(FORMAT, held), None);
        assert_eq!(facts(Some(1)), facts(Some(FORMAT)));
    }
}
