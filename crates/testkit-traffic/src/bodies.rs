//! A message in each body format.

use raftq_core::wire::{Kind, Message};
use serde_json::{Map, Value, json};

/// The fields with numbers, in the order of `raft.proto`.
pub(crate) fn numbers(message: &Message) -> [(&'static str, u64); 8] {
    let kinds = [Kind::VoteRequest, Kind::VoteResponse, Kind::Append, Kind::AppendResponse];
    let kind = kinds.iter().zip(1..).find(|it| *it.0 == message.kind).map_or(0, |it| it.1);
    [
        ("type", kind),
        ("term", message.term.unwrap_or(0)),
        ("from", message.from.map_or(0, |it| it.0)),
        ("to", message.to.map_or(0, |it| it.0)),
        ("prev_index", message.previous.map(|it| it.index).or(message.index).unwrap_or(0)),
        ("prev_term", message.previous.map_or(0, |it| it.term)),
        ("commit", message.commit.unwrap_or(0)),
        ("ok", u64::from(message.granted == Some(true))),
    ]
}

/// The term and the data of each entry. The data has what a scanner of JSON could stumble over.
pub(crate) fn entries(message: &Message) -> impl Iterator<Item = (u64, String)> {
    let (term, first) = (message.term.unwrap_or(0), message.previous.map_or(0, |it| it.index) + 1);
    let all = first..first + u64::from(message.entries);
    all.map(move |index| (term, format!("set \"k{index}\" to }}]\\ and some more text")))
}

pub(crate) fn json(message: &Message) -> Value {
    let mut all: Map<_, _> =
        numbers(message).into_iter().map(|(name, it)| (name.to_owned(), it.into())).collect();
    all.insert("ok".into(), (message.granted == Some(true)).into());
    let entries = entries(message).map(|(term, data)| json!({ "term": term, "data": data }));
    all.insert("entries".into(), entries.collect());
    all.into()
}

pub(crate) fn msgpack(value: &Value) -> Vec<u8> {
    let items = |first: u8, items: Vec<Vec<u8>>| [vec![first], items.concat()].concat();
    match value {
        Value::Null => vec![0xc0],
        Value::Bool(is) => vec![0xc2 + u8::from(*is)],
        Value::Number(number) => match number.as_u64().unwrap_or(0) {
            small @ 0..128 => vec![small as u8],
            large => items(0xce, vec![(large as u32).to_be_bytes().into()]),
        },
        Value::String(text) => items(0xd9, vec![vec![text.len() as u8], text.clone().into()]),
        Value::Array(all) => items(0x90 + all.len() as u8, all.iter().map(msgpack).collect()),
        Value::Object(all) => {
            let pair = |(key, it): (&String, _)| [msgpack(&key.as_str().into()), msgpack(it)];
            items(0x80 + all.len() as u8, all.iter().flat_map(pair).collect())
        }
    }
}

pub(crate) fn protobuf(message: &Message) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (field, (_, mut number)) in (1_u8..).zip(numbers(message)).filter(|it| it.1.1 > 0) {
        bytes.push(field << 3);
        while number > 127 {
            bytes.push(number as u8 | 0x80);
            number >>= 7;
        }
        bytes.push(number as u8);
    }
    for (term, data) in entries(message) {
        let len = data.len() as u8;
        bytes.extend([9 << 3 | 2, len + 4, 1 << 3, term as u8, 2 << 3 | 2, len]);
        bytes.extend(data.bytes());
    }
    bytes
}

pub(crate) fn fixed(message: &Message) -> Vec<u8> {
    let [(_, kind), wide @ .., (_, ok)] = numbers(message);
    let mut bytes = vec![kind as u8, ok as u8];
    bytes.extend(wide.iter().flat_map(|(_, number)| number.to_le_bytes()));
    for (term, data) in entries(message) {
        bytes.extend([&term.to_le_bytes()[..], &(data.len() as u32).to_le_bytes()].concat());
        bytes.extend(data.bytes());
    }
    bytes
}

pub(crate) fn resp(message: &Message) -> Vec<u8> {
    let numbers = numbers(message).map(|(_, number)| format!(":{number}\r\n")).concat();
    let entry =
        |(term, data): (u64, String)| format!("*2\r\n+{term}\r\n${}\r\n{data}\r\n", data.len());
    let all = entries(message).map(entry).collect::<Vec<_>>().concat();
    format!("*9\r\n{numbers}*{}\r\n{all}", message.entries).into()
}
