//! Banks: `:transfer` moves money between two accounts, and `:read` returns all balances.

use super::super::edn::Edn;
use super::super::shape::BANK;
use super::super::{Function, Kind, Place};
use super::Word;
use super::pair::Pair;
use super::value::json;
use super::workload::Converted;
use raftq_common::keyword::Keyword;
use serde_json::Value;

const TRANSFER: Function = Function::of_workload("transfer");

/// Converts all operations to calls. A read returns a map from accounts to numbers or null.
pub(super) fn calls(pairs: Vec<Pair>, made: &mut Converted) -> Result<Keyword, Place> {
    for pair in pairs {
        if pair.word == Word::Transfer {
            made.push(&pair, TRANSFER, &Edn::Nil, json(&pair.asked), Value::Null);
        } else if pair.kind == Kind::Ok {
            let (key, _, answer) = made.parts(&pair)?;
            if *answer == Edn::Nil {
                made.doubt(pair.lines.1, "a read returned nil, which proves nothing");
                continue;
            }
            let balances = balances(answer).ok_or_else(|| {
                let what = "a read of a bank returns an integer for each account";
                Place::line(pair.lines.1, format!("{what}, not `{}`", answer.brief()))
            })?;
            made.push(&pair, Function::Read, key, Value::Null, balances);
        }
    }
    Ok(BANK)
}

fn balances(read: &Edn) -> Option<Value> {
    let entry = |account: String, balance: &Edn| {
        matches!(balance, Edn::Nil | Edn::Integer(_)).then(|| (account, json(balance)))
    };
    match read {
        Edn::Map(all) => all.iter().map(|(account, it)| entry(account.to_string(), it)).collect(),
        Edn::List(all) => all.iter().enumerate().map(|(i, it)| entry(i.to_string(), it)).collect(),
        _ => None,
    }
}
