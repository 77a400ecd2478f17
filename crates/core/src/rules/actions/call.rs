//! `call`: a request that the adapter lists under `calls`.

use super::{Grammar, ProcessAction, ValueForm, WithoutValue, Written};
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use crate::yaml::validate::InvalidValue;
use raftq_common::keyword::Keyword;

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "call",
    alone: WithoutValue::Needs("call: backup"),
    value: Some(ValueForm {
        about: "Makes this request of the adapter's `calls` for each node in `node`.",
        read,
        schema: |_| schemars::json_schema!({ "type": "string" }),
        keys: &[],
    }),
};

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    let name = reader.scalar(node, "the name of a call", |text| {
        Keyword::parse(&text.trim().to_lowercase()).ok_or_else(|| InvalidValue {
            why: "no call can have this name".into(),
            help: "write a key of the adapter's `calls`".into(),
        })
    })?;
    Some(Written::Process(ProcessAction::Call(name.value)))
}
