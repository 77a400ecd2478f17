//! Checks `hold` actions against the other rules of the file.

use super::compiled::Compiled;
use super::protocol::DeclaredProtocol;
use crate::rules::actions::{Written, WrittenUntil};
use crate::rules::file::At;
use crate::rules::table::{Action, Rule, Until};
use crate::time::Nanos;
use crate::yaml::diagnostic::{Diagnostic, Sink, quote};
use crate::yaml::validate::did_you_mean;
use raftq_common::number::to_u16;

/// Finds the rules whose end a hold waits for. Reports holds that hold nothing or never end.
pub(crate) fn link(compiled: &mut [Compiled<'_>], spoken: DeclaredProtocol, sink: &mut Sink) {
    for i in 0..compiled.len() {
        let entry = compiled[i].entry;
        let held = entry.r#do.iter().find_map(|step| match &step.value {
            Written::Hold(fields) => Some((step, fields)),
            _ => None,
        });
        let Some((step, fields)) = held else { continue };
        let name = compiled[i].rule.name.clone();
        let Some(At { value: until, span }) = &fields.until else {
            if is_endless(&compiled[i].rule) {
                let wrong = Diagnostic::warning("this `hold` is released only when raftq exits");
                let hint = "give the rule a `for`, or write { hold: { until: 20s } }";
                sink.push(wrong.at(step.span).rule(name.as_str()).field("do.hold").help(hint));
            }
            continue;
        };
        let wrong = match until {
            WrittenUntil::Time(time) => too_early(*time, &compiled[i].rule),
            WrittenUntil::Event(event) if event.is_of_harness() => Some(
                Diagnostic::error("a hold cannot wait for a client or a disk")
                    .help("start another rule with this event, and wait for that rule"),
            ),
            WrittenUntil::Event(_) => spoken.needs("an event", *span),
            WrittenUntil::Rule(other) => wait_for(compiled, i, other),
        };
        if let Some(wrong) = wrong {
            sink.push(wrong.at(*span).rule(name.as_str()).field("do.hold.until"));
        }
    }
}

fn is_endless(rule: &Rule) -> bool {
    match rule.on {
        Some(on) => on.lasts.is_none(),
        None => rule.window.lasts.is_none(),
    }
}

/// The error for a hold that ends before its rule begins.
fn too_early(time: Nanos, rule: &Rule) -> Option<Diagnostic> {
    let early = rule.on.is_none() && time <= rule.window.at;
    early.then(|| {
        Diagnostic::error("this time is before the rule starts, so it never holds a packet")
            .help("`until` counts from the start, as `at` does: write a later time")
    })
}

/// Links a hold to the end of another rule. Returns an error if that is not possible.
fn wait_for(compiled: &mut [Compiled<'_>], i: usize, other: &str) -> Option<Diagnostic> {
    let found = compiled.iter().position(|c| c.rule.name == other);
    if found == Some(i) {
        let wrong = Diagnostic::error("the end of its own rule always releases it");
        return Some(wrong.help("leave `until` out"));
    }
    let Some(found) = found else {
        let names = compiled.iter().map(|c| c.rule.name.as_str());
        let help = did_you_mean(other, names)
            .unwrap_or_else(|| "name a rule of this file that acts on packets".to_owned());
        return Some(Diagnostic::error(format!("there is no rule {}", quote(other))).help(help));
    };
    let actions = compiled[i].rule.actions.iter_mut();
    let hold = actions.into_iter().find_map(|action| match action {
        Action::Hold(hold) => Some(hold),
        _ => None,
    });
    hold?.until = Until::Rule(to_u16(found));
    None
}
