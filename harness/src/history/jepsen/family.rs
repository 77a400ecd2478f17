//! Detects the workload of a history by its functions.

use super::super::shape::GENERATE;
use super::super::{CUT_OFF, Calls, Header, Place, VERSION};
use super::pair::{Pair, Pairs};
use super::value::json;
use super::workload::{Converted, Form};
use super::{Read, Word, bank, queue, txn};
use crate::system::Promise;
use raftq_common::keyword::Keyword;
use serde_json::Value;
use std::collections::BTreeMap;

/// Functions that are used together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Family {
    Register,
    /// A set or a counter. The values that reads return distinguish them.
    Adds,
    List,
    Keys,
    Txn,
    Lock,
    Queue,
    Ids,
    Bank,
}

impl Family {
    const ALL: [(Self, &'static [Word]); 9] = [
        (Self::Register, &[Word::Read, Word::Write, Word::Cas]),
        (Self::Adds, &[Word::Read, Word::Add]),
        (Self::List, &[Word::Read, Word::Append]),
        (Self::Keys, &[Word::Get, Word::Put, Word::Append]),
        (Self::Txn, &[Word::Txn]),
        (Self::Lock, &[Word::Acquire, Word::Release]),
        (Self::Queue, &[Word::Enqueue, Word::Dequeue, Word::Drain]),
        (Self::Ids, &[Word::Generate]),
        (Self::Bank, &[Word::Read, Word::Transfer]),
    ];

    /// Finds the family that contains all functions of a history.
    fn of(pairs: &[Pair]) -> Result<Self, Place> {
        // In Jepsen's test for long forks, `:read` and `:write` are transactions.
        let is_txn = |pair: &Pair| {
            matches!(pair.word, Word::Read | Word::Write | Word::Txn) && txn::has_steps(&pair.asked)
        };
        if !pairs.is_empty() && pairs.iter().all(is_txn) {
            return Ok(Self::Txn);
        }
        let mut seen: Vec<(Word, usize)> = Vec::new();
        for pair in pairs {
            if seen.iter().any(|(word, _)| *word == pair.word) {
                continue;
            }
            seen.push((pair.word, pair.lines.0));
            let has_all = |words: &[Word]| seen.iter().all(|(word, _)| words.contains(word));
            if !Self::ALL.iter().any(|(_, words)| has_all(words)) {
                let before: Vec<String> = seen[..seen.len() - 1]
                    .iter()
                    .map(|(word, line)| format!("`:{}` (line {line})", word.text()))
                    .collect();
                let what = format!(
                    "`:{}` does not belong to the same workload as {}; check them separately",
                    pair.word.text(),
                    before.join(", ")
                );
                return Err(Place::line(pair.lines.0, what));
            }
        }
        if let [(Word::Read, line)] = seen[..] {
            let what = "there are only reads, and it is unknown what they should return";
            return Err(Place::line(line, what.into()));
        }
        let has_all = |words: &[Word]| seen.iter().all(|(word, _)| words.contains(word));
        let fits = Self::ALL.iter().filter(|(_, words)| has_all(words)).map(|(family, _)| *family);
        let has_key = pairs.first().is_some_and(|pair| pair.key.is_some());
        Ok(match fits.collect::<Vec<_>>()[..] {
            // The history contains only appends, so both families fit.
            [Self::List, Self::Keys] if has_key => Self::Keys,
            [first, ..] => first,
            [] => Self::Register,
        })
    }
}

/// Converts the operations of a history to calls.
pub(super) fn calls(pairs: Pairs) -> Read {
    let Pairs { all, notes, is_cut, .. } = pairs;
    let family = Family::of(&all)?;
    let form = if family == Family::Txn { Form::default() } else { Form::of(&all)? };
    let mut made = Converted::new(form, all.len());
    made.notes = notes;
    made.unsure = is_cut.then(|| CUT_OFF.into());
    if form.has_versions {
        made.notes.push("values were judged, versions were not".into());
    }
    let workload = match family {
        Family::Txn => txn::calls(all, &mut made)?,
        Family::Adds => made.adds(all)?,
        Family::Register | Family::Lock => made.registers(all)?,
        Family::List => made.lists(all)?,
        Family::Queue => queue::calls(all, &mut made)?,
        Family::Keys => made.keys(all)?,
        Family::Ids => ids(all, &mut made)?,
        Family::Bank => bank::calls(all, &mut made)?,
    };
    let header = Header {
        raftq_history: VERSION,
        doubts: [].into(),
        workload,
        promises: BTreeMap::new(),
        isolation: None,
        seed: 0,
    };
    let Converted { calls, notes, unsure, are_texts, .. } = made;
    Ok(Calls { header, calls, notes, unsure, initial: None, are_texts })
}

/// Converts Maelstrom's `unique-ids`, which need not rise.
fn ids(pairs: Vec<Pair>, made: &mut Converted) -> Result<Keyword, Place> {
    for pair in pairs {
        let (key, _, id) = made.parts(&pair)?;
        made.push(&pair, GENERATE, key, Value::Null, json(id));
    }
    for call in &mut made.calls {
        call.promise = Some(Promise::Stale);
    }
    Ok(Keyword::new("ids"))
}
