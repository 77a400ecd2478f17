//! Queues: `:enqueue`, `:dequeue`, and `:drain`, which dequeues until the queue is empty.

use super::super::edn::Edn;
use super::super::shape::{DEQUEUE, DRAIN, ENQUEUE};
use super::super::{Function, Kind, Place};
use super::Word;
use super::pair::Pair;
use super::value::json;
use super::workload::Converted;
use raftq_common::keyword::Keyword;
use serde_json::Value;

/// Converts all operations to calls.
pub(super) fn calls(pairs: Vec<Pair>, made: &mut Converted) -> Result<Keyword, Place> {
    for pair in pairs {
        let (key, asked, answer) = made.parts(&pair)?;
        let mut push = |f, asked, answer| made.push(&pair, f, key, asked, answer);
        match (pair.word, answer) {
            (Word::Enqueue, _) if *asked == Edn::Nil && pair.kind != Kind::Fail => {
                return Err(Place::line(pair.lines.0, "`:enqueue` needs an element".into()));
            }
            (Word::Enqueue, _) => push(ENQUEUE, json(asked), Value::Null),
            (Word::Dequeue, _) => push(DEQUEUE, Value::Null, json(answer)),
            (_, Edn::Nil | Edn::List(_)) => push(Function::Read, DRAIN.into(), json(answer)),
            // A set does not show the order in which its elements came out.
            (_, Edn::Set(elements)) => {
                for element in elements.iter().chain([&Edn::Nil]) {
                    push(DEQUEUE, Value::Null, json(element));
                }
            }
            (_, other) => {
                let what = format!("`:drain` returns the elements, not `{}`", other.brief());
                return Err(Place::line(pair.lines.1, what));
            }
        }
    }
    Ok(Keyword::new("queue"))
}
