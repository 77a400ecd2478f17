//! Judges a history whose objects are independent of each other.

use super::budget::{Budget, BudgetExhausted, Meter, Watch};
use super::operation::{self, Model, Object};
use super::{Check, Judgement, Verdict, durable, evidence, insufficient, search};
use crate::Result;
use crate::history::Calls;
use raftq_common::check::CheckName;

/// Makes the checks `linearizable` and `durable`, and the one of the model.
pub(crate) fn judge<'c>(
    calls: &'c Calls,
    model: &mut dyn Model<'c>,
    budget: Budget,
    watch: Watch<'_>,
) -> Result<Judgement> {
    let objects = operation::objects(calls, model)?;
    let operations = objects.iter().map(|object| object.judged().len()).sum();
    let all = |verdict| Check {
        name: CheckName::Linearizable,
        verdict,
        operations,
        objects: objects.len(),
    };
    let mut notes = calls.notes.clone();
    let durable = durable::check(calls, &objects);
    if let Some(why) = insufficient::why(calls, &objects) {
        let checks = std::iter::once(all(Verdict::Undecided { why })).chain(durable).collect();
        return Ok(Judgement { checks, notes });
    }
    notes.extend(insufficient::unread(&objects));
    let mut checks: Vec<Check> = model.direct_check(&objects).into_iter().collect();
    checks.extend(durable);
    // If all reads may be stale, and no change has a condition, any order would do.
    let mut operations = objects.iter().flat_map(|object| &object.operations);
    if operations.any(|operation| operation.judged && insufficient::says_something(operation)) {
        let verdict = plain_reason(&checks, &objects)
            .unwrap_or_else(|| linearizable(calls, &objects, budget, watch));
        checks.insert(0, all(verdict));
    }
    Ok(Judgement { checks, notes })
}

/// A violation found by a simple check needs no search, because no order explains it either. This
/// is valid only if all reads are promised linearizable, because the violation may be about a read
/// that is not.
fn plain_reason(checks: &[Check], objects: &[Object<'_>]) -> Option<Verdict> {
    let all_judged = objects.iter().flat_map(|o| &o.operations).all(|operation| operation.judged);
    let plain = checks.iter().filter(|check| matches!(check.name, CheckName::OfWorkload(_)));
    let mut violated = plain.filter(|check| matches!(check.verdict, Verdict::Violated { .. }));
    violated.next().filter(|_| all_judged).map(|check| check.verdict.clone())
}

fn linearizable(
    calls: &Calls,
    objects: &[Object<'_>],
    budget: Budget,
    watch: Watch<'_>,
) -> Verdict {
    let has_initial = calls.initial.is_some();
    let operations = objects.iter().map(|object| object.operations.len()).sum();
    let mut meter = Meter::new(budget, objects.len(), operations, watch);
    let (mut hold, mut undecided, mut unknown) = (0, Vec::new(), None);
    for (i, object) in objects.iter().enumerate() {
        let judged = object.judged();
        let decide = |meter: &mut Meter<'_>| search::decide(&judged, &object.initial, meter);
        match meter.object(i, &object.name, decide) {
            Ok(true) => hold += 1,
            Ok(false) => {
                let other = |meter: &mut Meter<'_>| insufficient::beginning(calls, object, meter);
                let other = if has_initial { None } else { meter.object(i, &object.name, other) };
                let Some(why) = other else {
                    let any = (!has_initial).then(|| insufficient::with_any_beginning(object));
                    let object = any.as_ref().unwrap_or(object);
                    return Verdict::Violated { evidence: evidence::of(object, &mut meter) };
                };
                unknown.get_or_insert(why);
            }
            Err(BudgetExhausted) if meter.is_stopped() => {
                let why = format!(
                    "interrupted while judging {}: {hold} of {} objects hold, the others were not \
                     judged",
                    object.name,
                    objects.len()
                );
                return Verdict::Undecided { why };
            }
            // Continue: a violation in another object is still worth finding.
            Err(BudgetExhausted) => undecided.push((object, judged.len())),
        }
    }
    match (undecided.first(), unknown) {
        (_, Some(why)) => Verdict::Undecided { why },
        (None, None) => Verdict::Holds,
        (Some((object, operations)), None) => {
            let others = match undecided.len() - 1 {
                0 => String::new(),
                n => format!(", and {n} more of {} objects", objects.len()),
            };
            let now = budget.configurations;
            let more = now.saturating_mul(4).max(Budget::default().configurations);
            let why = format!(
                "{} ({operations} operations){others}: {now} configurations were not enough to \
                 decide; --budget {more} allows more, and needs up to {} of memory",
                object.name,
                size(more.saturating_mul(Budget::BYTES))
            );
            Verdict::Undecided { why }
        }
    }
}

fn size(bytes: usize) -> String {
    match bytes / 1_000_000 {
        megabytes @ 0..10_000 => format!("{} MB", megabytes.max(1)),
        megabytes => format!("{} GB", megabytes / 1000),
    }
}
