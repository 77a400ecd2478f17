//! Transactions: `[[:append k v] [:r k nil]]` on lists, `[[:w k v] [:r k nil]]` on registers.

use super::super::edn::Edn;
use super::super::shape::{Step, TXN};
use super::super::{Function, Kind, Place};
use super::pair::Pair;
use super::value::json;
use super::workload::{Converted, list};
use raftq_common::keyword::Keyword;
use serde_json::{Value, json};

/// Functions within transactions, with the names used by Elle and by Knossos.
const OPERATIONS: [(&str, Function); 5] = [
    ("r", Function::Read),
    ("read", Function::Read),
    ("append", Function::Append),
    ("w", Function::Write),
    ("write", Function::Write),
];

/// Converts all transactions to calls.
pub(super) fn calls(pairs: Vec<Pair>, made: &mut Converted) -> Result<Keyword, Place> {
    let change = change(&pairs)?;
    for pair in pairs {
        let asked = operations(&pair.asked, pair.lines.0)?;
        let answered = match pair.kind {
            Kind::Ok => operations(&pair.answer, pair.lines.1)?,
            _ => Vec::new(),
        };
        let wrong = |what: String| Place::line(pair.lines.1, what);
        if pair.kind == Kind::Ok && asked.len() != answered.len() {
            return Err(wrong("the transaction completed with other operations".into()));
        }
        let (mut before, mut after) = (Vec::new(), Vec::new());
        for (i, (f, key, value)) in asked.iter().enumerate() {
            let answer = answered.get(i);
            let is_same = |(g, other, _): &(Function, &Edn, &Edn)| g == f && other == key;
            if !answer.is_none_or(is_same) {
                return Err(wrong("the transaction completed with other operations".into()));
            }
            let returned = answer.map_or(&Edn::Nil, |(_, _, value)| value);
            let value = if *f == Function::Read { Value::Null } else { json(value) };
            let returned = match (f, change) {
                (Function::Read, Function::Append) => list(returned, pair.lines.1)?,
                (Function::Read, _) => json(returned),
                _ => value.clone(),
            };
            before.push(Step(*f, json(key), value));
            after.push(Step(*f, json(key), returned));
        }
        made.push(&pair, TXN, &Edn::Nil, json!(before), json!(after));
    }
    Ok(Keyword::new("txn"))
}

/// Detects how the transactions change keys: they append to lists, or write registers.
fn change(pairs: &[Pair]) -> Result<Function, Place> {
    let mut change = None;
    for pair in pairs {
        for (f, ..) in operations(&pair.asked, pair.lines.0)? {
            if f != Function::Read && *change.get_or_insert(f) != f {
                let what = "transactions append to lists or write registers, not both";
                return Err(Place::line(pair.lines.0, what.into()));
            }
        }
    }
    Ok(change.unwrap_or(Function::Write))
}

/// Whether a value is the operations of a transaction.
pub(super) fn has_steps(value: &Edn) -> bool {
    matches!(value, Edn::List(steps) if steps.iter().all(|step| operation(step).is_some()))
}

/// The operations of a transaction, as function, key and value.
fn operations(value: &Edn, line: usize) -> Result<Vec<(Function, &Edn, &Edn)>, Place> {
    let wrong = |what: &Edn| {
        let what = format!(
            "`{what}` cannot be judged; a transaction is a vector of [:r key nil] with \
             [:append key value] or [:w key value]"
        );
        Place::line(line, what)
    };
    let Edn::List(operations) = value else { return Err(wrong(value)) };
    operations.iter().map(|step| operation(step).ok_or_else(|| wrong(step))).collect()
}

fn operation(step: &Edn) -> Option<(Function, &Edn, &Edn)> {
    let Edn::List(parts) = step else { return None };
    let [Edn::Keyword(f) | Edn::Text(f), key, value] = &parts[..] else { return None };
    OPERATIONS.iter().find(|(name, _)| **name == **f).map(|(_, f)| (*f, key, value))
}
