//! The check `durable` for transactions. Below strict serializability a read may be old, so no
//! cycle shows a lost write. A final read has to have it all the same.

use super::by_key;
use super::reads::History;
use super::steps::{Step, Txn};
use crate::check::{Check, Verdict, durable, operation};
use crate::history::shape::text;
use crate::history::{Calls, Function};
use crate::system::Isolation;
use raftq_common::check::CheckName;

/// `None` if the history has no final reads.
pub(super) fn check(calls: &Calls, history: &History<'_>, level: Isolation) -> Option<Check> {
    if !calls.calls.iter().any(|call| call.is_final) {
        return None;
    }
    let steps = by_key(calls, history, |call, step| call.is_final || step.0 != Function::Read);
    let objects = match operation::objects(&steps, &mut *super::model(history)) {
        Ok(objects) => objects,
        Err(e) => {
            return Some(Check::of(
                CheckName::Durable,
                calls,
                Err(Verdict::undecided(e.to_string())),
            ));
        }
    };
    let mut check = durable::check(&steps, &objects)?;
    if history.has_lists {
        return Some(check);
    }
    if let Some(lost) = overwritten(history) {
        check.verdict = lost;
    } else if let Verdict::Violated { evidence } = &check.verdict
        && level < Isolation::StrictSerializable
    {
        check.verdict = Verdict::undecided(format!(
            "{}: the final value is not the last that was acknowledged; this level may reorder \
             writes, and registers do not show whether one was lost",
            evidence.object
        ));
    }
    Some(check)
}

/// Finds a final read of a register that returned a value which was replaced in every order: the
/// initial one, or one that an acknowledged transaction had read before it wrote.
fn overwritten(history: &History<'_>) -> Option<Verdict> {
    let finals = history.txns.iter().filter(|txn| txn.call.is_final && txn.is_acknowledged());
    let mut steps = finals.flat_map(|txn| txn.steps.iter().map(|step| (txn.call, step)));
    steps.find_map(|(read, step @ Step(f, name, value))| {
        let replaces = |txn: &&Txn<'_>| {
            let write = txn.steps.iter().position(|it| it.0 == Function::Write && it.1 == *name);
            txn.is_acknowledged()
                && txn.call.end < Some(read.begin)
                && (value.one() == history.initial
                    || txn.steps[..write.unwrap_or(0)].contains(step))
        };
        let writers = history.keys[&**name].writes.keys().map(|&txn| &history.txns[txn]);
        let is_certain = *f == Function::Read && history.repeated.is_none();
        let lost = writers.filter(|_| is_certain).find(replaces)?;
        let what = "a write was acknowledged; at the end the key has the value before it.";
        Some(super::violated(
            "lost write",
            &format!("key {}", text(name)),
            what,
            &[lost.call, read],
        ))
    })
}
