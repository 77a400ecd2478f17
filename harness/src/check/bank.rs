//! The check `bank`, for histories of Jepsen: transfers keep the total of all accounts.
//!
//! As in `jepsen.tests.bank`, each read is judged by its total. A history says neither what the
//! total is, nor whether accounts may be overdrawn.

use super::{Check, Judgement, Verdict, shortened};
use crate::history::shape::BANK;
use crate::history::{Call, Calls, Function};
use raftq_common::check::CheckName;
use serde_json::Value;
use std::collections::BTreeMap;

/// The initial value of the history, if it has one, is the total.
pub(crate) fn judge(calls: &Calls) -> Judgement {
    Judgement::of(calls, vec![Check::of(CheckName::OfWorkload(BANK), calls, totals(calls))])
}

fn totals(calls: &Calls) -> Result<(), Verdict> {
    let reads = || calls.calls.iter().filter(|call| call.f == Function::Read);
    let violated =
        |why: &str, shown: &[&Call]| Err(Verdict::violated("the bank", why, shown, describe));
    let given = calls.initial.as_ref().and_then(Value::as_i64).map(i128::from);
    let (mut firsts, mut is_compared) = (BTreeMap::new(), false);
    for read in reads() {
        let first = *firsts.entry(&*read.key).or_insert(read);
        let (own, expected) = (total(read), given.unwrap_or_else(|| total(first)));
        if balances(read).any(Value::is_null) {
            return violated("An account has no balance.", &[read]);
        }
        if own != expected {
            let why = format!("The total has changed from {expected} to {own}.");
            return violated(&why, &[first, read][usize::from(given.is_some())..]);
        }
        is_compared |= given.is_some() || !std::ptr::eq(first, read);
    }
    let is_negative = |balance: &Value| balance.as_i64().is_some_and(i64::is_negative);
    if let Some(read) = reads().find(|read| balances(read).any(is_negative)) {
        return Err(Verdict::undecided(format!(
            "the totals agree, but the read of line {} has a negative balance: that is a violation \
             unless the test had `:negative-balances?`",
            read.begin
        )));
    }
    let why = "no two reads could be compared; `--initial TOTAL` gives the total";
    if is_compared { Ok(()) } else { Err(Verdict::undecided(why)) }
}

fn balances(read: &Call) -> impl Iterator<Item = &Value> {
    read.answer.as_object().into_iter().flat_map(|all| all.values())
}

fn total(read: &Call) -> i128 {
    balances(read).filter_map(Value::as_i64).map(i128::from).sum()
}

fn describe(read: &Call, _: bool) -> String {
    shortened(format!("read: {}", read.answer))
}
