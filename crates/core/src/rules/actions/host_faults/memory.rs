//! `memory`: the node may use only so many bytes.

use super::{
    Context, Fault, HostFault, Impact, Limit, Needs, NodeHost, Observed, Properties, Remark, refuse,
};
use crate::rules::actions::{Grammar, ValueForm, WithoutValue, Written};
use crate::rules::values::Size;
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use raftq_common::Result;
use schemars::SchemaGenerator;
use serde::{Deserialize, Serialize};

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "memory",
    alone: WithoutValue::Needs("memory: 64MB"),
    value: Some(ValueForm {
        about: "Limits the node to this much memory, without swap.",
        read,
        schema: SchemaGenerator::subschema_for::<Size>,
        keys: &[],
    }),
};

/// The most bytes of memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Memory(u64);

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    match reader.size(node)?.value.0 {
        ..100_000 => {
            refuse(reader, node, "no program fits into so few bytes", "write a unit: 64MB")
        }
        bytes => Some(Written::Host(HostFault::Memory(Memory(bytes)))),
    }
}

impl Fault for Memory {
    fn properties(&self) -> Properties {
        Properties { needs: Needs::Nothing, may_be_fatal: true, impact: Impact::Doubtful }
    }

    fn shown(&self) -> Option<String> {
        Some(format!("{:.1} MB", self.0 as f64 / 1e6))
    }

    fn inject(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Remark> {
        host.limit(context.rule, Limit::Memory(self.0)).map(|()| None)
    }

    fn heal(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Observed> {
        host.lift(context.rule)
    }
}
