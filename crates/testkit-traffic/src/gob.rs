//! A message as a call of Go's net/rpc. `tests/systems/strangers` has those of the real library.

use crate::bodies::{entries, numbers};
use raftq_core::wire::{Kind, Message};

/// The ids of types, doubled as gob sends them.
const UINT: u64 = 6;
const STRING: u64 = 12;
const HEADER: u64 = 130;
const BODY: u64 = 132;
const ENTRIES: u64 = 134;
const ENTRY: u64 = 136;

fn uint(number: u64) -> Vec<u8> {
    if number < 128 {
        return vec![number as u8];
    }
    let bytes = &number.to_be_bytes()[number.leading_zeros() as usize / 8..];
    [&[(bytes.len() as u8).wrapping_neg()], bytes].concat()
}

fn counted(bytes: &[u8]) -> Vec<u8> {
    [&uint(bytes.len() as u64), bytes].concat()
}

fn list(items: &[Vec<u8>]) -> Vec<u8> {
    [uint(items.len() as u64), items.concat()].concat()
}

/// Fields that are 0 or empty are left out.
fn structure(fields: &[Vec<u8>]) -> Vec<u8> {
    let (mut bytes, mut last) = (Vec::new(), 0);
    for (field, number) in fields.iter().zip(1..).filter(|it| *it.0 != [0]) {
        bytes.push(number - std::mem::replace(&mut last, number));
        bytes.extend(field);
    }
    [bytes, vec![0]].concat()
}

fn named(&(name, id): &(&str, u64)) -> Vec<u8> {
    structure(&[counted(name.as_bytes()), uint(id)])
}

/// `kind` is 2 for a slice, and 3 for a struct.
fn definition(id: u64, kind: u8, content: Vec<u8>) -> Vec<u8> {
    counted(&[uint(id - 1), vec![kind], structure(&[named(&("T", id)), content]), vec![0]].concat())
}

/// The first call of a direction defines its types.
pub(crate) fn call(message: &Message, exchange: u32) -> Vec<u8> {
    let define = |id, all: &[(&str, u64)]| {
        definition(id, 3, list(&all.iter().map(named).collect::<Vec<_>>()))
    };
    let names = [&numbers(message).map(|it| (it.0, UINT))[..], &[("entries", ENTRIES)]].concat();
    let types = [
        define(HEADER, &[("ServiceMethod", STRING), ("Seq", UINT)]),
        define(BODY, &names),
        definition(ENTRIES, 2, uint(ENTRY)),
        define(ENTRY, &[("term", UINT), ("data", STRING)]),
    ];
    let is_vote = matches!(message.kind, Kind::VoteRequest | Kind::VoteResponse);
    let method = if is_vote { "Raft.Vote" } else { "Raft.Append" };
    let header = structure(&[counted(method.as_bytes()), uint(exchange.into())]);
    let all =
        entries(message).map(|(term, data)| structure(&[uint(term), counted(data.as_bytes())]));
    let body =
        [&numbers(message).map(|it| uint(it.1))[..], &[list(&all.collect::<Vec<_>>())]].concat();
    let values = [(HEADER, header), (BODY, structure(&body))];
    let values = values.map(|(id, value)| counted(&[uint(id), value].concat()));
    types.into_iter().filter(|_| exchange == 0).chain(values).flatten().collect()
}
