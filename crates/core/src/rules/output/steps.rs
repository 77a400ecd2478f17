//! The steps of a table as text.

use super::matrix::{conditions, deeds, open_set};
use crate::rules::table::steps::{Act, LoadChange, Sides, Step, Wait, Who};
use crate::rules::table::{OpenSet, Table};
use crate::rules::values::scalar::show;
use std::fmt::Write as _;

/// Limit of steps that are listed.
const SHOWN_MAX: usize = 200;

/// A line for each step.
pub(super) fn list(table: &Table) -> String {
    let mut out = String::from("\n");
    for step in table.steps.all.iter().take(SHOWN_MAX) {
        let _ = writeln!(out, "{}: {}", step.name, describe(table, step));
    }
    if table.steps.all.len() > SHOWN_MAX {
        let _ = writeln!(out, "and {} more steps", table.steps.all.len() - SHOWN_MAX);
    }
    out
}

/// What a step does, in a line.
pub(super) fn describe(table: &Table, step: &Step) -> String {
    let mut parts: Vec<String> =
        step.ends.iter().map(|i| format!("end `{}`", table.steps.all[*i].name)).collect();
    let named = step.names.iter();
    parts.extend(
        named.map(|(name, nodes)| format!("{} = {}", table.steps.names[*name], who(table, nodes))),
    );
    parts.extend(step.act.as_ref().map(|act| match act {
        Act::Rule(rule, sides) => {
            format!(
                "{}: {}",
                packets(table, *rule, sides),
                deeds(table, &table.rules[*rule]).join(", ")
            )
        }
        Act::Fault { fault, nodes, via } => {
            let via = via.as_ref().map_or(String::new(), |via| format!(" via {}", who(table, via)));
            format!("{} {}{via}", table.faults[*fault].does(), who(table, nodes))
        }
        Act::ChangeLoad(LoadChange::Pause) => "pause the load".into(),
        Act::ChangeLoad(change) => format!("let the clients {}", change.effect()),
    }));
    let limit = step.within.map(show);
    let until = |what: &str| {
        format!(
            "until {what}{}",
            limit.as_ref().map_or(String::new(), |it| format!(", at most {it}"))
        )
    };
    parts.extend(step.wait.as_ref().map(|wait| match wait {
        Wait::Time => format!("for {}", limit.clone().unwrap_or_default()),
        Wait::Packet(rule, sides) => until(&packets(table, *rule, sides)),
        Wait::Event(_, event) => until(event.word()),
        Wait::Commit { is_expected: false } => until("a commit"),
        Wait::Commit { is_expected: true } => until("a commit, which has to come"),
        Wait::Done => until("the end of all actions on nodes"),
        Wait::Compared => until("the nodes are compared"),
        Wait::Healed => "heal".into(),
    }));
    parts.join("; ")
}

fn packets(table: &Table, rule: usize, Sides { from, to, both }: &Sides) -> String {
    let (arrow, only) = (if *both { "<->" } else { "->" }, conditions(table, &table.rules[rule]));
    let only = if only.is_empty() { only } else { format!(" ({only})") };
    format!("{} {arrow} {}{only}", who(table, from), who(table, to))
}

fn who(table: &Table, who: &Who) -> String {
    let is_empty = who.set == OpenSet { clients: who.set.clients, ..OpenSet::default() };
    let names = who.names.iter().map(|name| table.steps.names[*name].clone());
    names.chain((!is_empty).then(|| open_set(table, &who.set))).collect::<Vec<_>>().join(", ")
}
