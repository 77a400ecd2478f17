//! Judges a history whose objects are independent of each other.

use super::budget::{Ahead, Budget, BudgetExhausted, Meter, Progress, Watch};
use super::operation::{self, Model, Object};
use super::{Check, Judgement, Verdict, durable, evidence, insufficient, search, sources};
use crate::history::Calls;
use crate::{Result, parallel};
use raftq_common::check::CheckName;
use std::ops::ControlFlow::{Break, Continue};
use std::sync::atomic::{AtomicBool, Ordering};

/// Makes the checks `linearizable` and `durable`, and the one of the model.
pub fn judge<'c>(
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
    // Final reads behind a barrier are the subject of `durable`.
    let is_own = |it: &&operation::Operation<'_>| !it.call.is_final || it.call.promise.is_none();
    let mut operations = objects.iter().flat_map(|object| &object.operations).filter(is_own);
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

/// Judges the objects on all cores. The budget is spent as if they were judged in turn.
fn linearizable(
    calls: &Calls,
    objects: &[Object<'_>],
    budget: Budget,
    watch: Watch<'_>,
) -> Verdict {
    let operations = objects.iter().map(|object| object.operations.len()).sum();
    let mut meter = Meter::new(budget, objects.len(), operations, watch);
    let shares = parallel::cores().min(objects.len());
    let Some(batches) = operation::batches(objects) else {
        return in_turn(calls, objects, budget, &mut meter, |_| None);
    };
    let ahead = |batch: &[Object<'_>], is_over: &AtomicBool| {
        let mut watch = |_: &Progress| {
            if is_over.load(Ordering::Relaxed) { Break(()) } else { Continue(()) }
        };
        let one = |object: &Object<'_>| {
            let meter = Meter::new(budget, 1, operations, &mut watch);
            meter.ahead(shares, |meter| search::decide(&object.judged(), &object.initial, meter))
        };
        batch.iter().map(one).collect::<Vec<_>>().into_iter()
    };
    parallel::in_order(batches, ahead, |all| {
        let mut batch = Vec::new().into_iter();
        in_turn(calls, objects, budget, &mut meter, |meter| {
            if batch.len() == 0 {
                batch = all.next_or(|| meter.wait())?;
            }
            batch.next()?
        })
    })
}

/// `next` returns the result of the next object, if it has one.
fn in_turn(
    calls: &Calls,
    objects: &[Object<'_>],
    budget: Budget,
    meter: &mut Meter<'_>,
    mut next: impl FnMut(&mut Meter<'_>) -> Option<Ahead>,
) -> Verdict {
    let has_initial = calls.initial.is_some();
    let (mut hold, mut undecided, mut unknown) = (0, Vec::new(), None);
    for (i, object) in objects.iter().enumerate() {
        let decide = |meter: &mut Meter<'_>| match next(meter) {
            Some(ahead) => meter.adopt(&ahead),
            None => search::decide(&object.judged(), &object.initial, meter),
        };
        // Earlier objects may have left no budget at all, and this check needs none.
        let direct =
            |error| sources::find(&object.judged(), &object.initial).map(|_| false).ok_or(error);
        match meter.object(i, &object.name, decide).or_else(direct) {
            Ok(true) => hold += 1,
            Ok(false) => {
                let other = |meter: &mut Meter<'_>| insufficient::beginning(calls, object, meter);
                let other = if has_initial { None } else { meter.object(i, &object.name, other) };
                let Some(why) = other else {
                    let any = (!has_initial).then(|| insufficient::with_any_beginning(object));
                    let object = any.as_ref().unwrap_or(object);
                    return Verdict::Violated { evidence: evidence::of(object, meter) };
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
            Err(BudgetExhausted) => undecided.push((object, object.judged().len())),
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::state::{Action, State};
    use crate::check::tests::operation as made;
    use crate::history::Header;
    use crate::workloads::{Workload, register::Register};

    /// Concurrent writes of few values, which need a search, and a read after them.
    fn key(number: u32, read: u32) -> Object<'static> {
        let write = |i| made(i, Action::Write(Some((i % 5) as u32)), i, Some(100 - i));
        let mut operations: Vec<_> = (0..8 + u64::from(number % 4)).map(write).collect();
        operations.push(made(99, Action::Read(Some(read)), 200, Some(201)));
        Object { name: format!("key {number}"), initial: State::Value(None), operations }
    }

    #[test]
    fn all_cores_find_the_verdict_of_one() {
        let (workload, promises) = ((&Register as &dyn Workload).name(), [].into());
        let header = Header {
            raftq_history: 1,
            doubts: [].into(),
            workload,
            promises,
            isolation: None,
            seed: 0,
        };
        let (notes, unsure, initial) = (Vec::new(), None, Some(serde_json::Value::Null));
        let calls = Calls { header, calls: Vec::new(), notes, unsure, initial, are_texts: false };
        let mut verdicts = Vec::new();
        for (configurations, wrong) in [(9_000, 0..0), (9_000, 280..290), (12, 0..0), (20, 0..0)] {
            let read = |number| if wrong.contains(&number) { 9 } else { 4 };
            let objects: Vec<_> = (0..300).map(|number| key(number, read(number))).collect();
            let operations = objects.iter().map(|object| object.operations.len()).sum();
            let (budget, mut watch) = (Budget { configurations }, |_: &Progress| Continue(()));
            let mut meter = Meter::new(budget, objects.len(), operations, &mut watch);
            let alone = in_turn(&calls, &objects, budget, &mut meter, |_| None);
            assert_eq!(linearizable(&calls, &objects, budget, &mut |_| Continue(())), alone);
            verdicts.push(alone.to_string());
        }
        assert_eq!(verdicts[..3], ["holds", "violated", "undecided"]);
    }
}
