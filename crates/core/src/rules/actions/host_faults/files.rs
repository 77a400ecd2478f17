//! `files`: the node may have only so many files open.

use super::{
    Context, Fault, HostFault, Impact, Limit, Needs, NodeHost, Observed, Properties, Remark,
};
use crate::rules::actions::{Grammar, ValueForm, WithoutValue, Written};
use raftq_common::Result;
use schemars::SchemaGenerator;
use serde::{Deserialize, Serialize};

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "files",
    alone: WithoutValue::Needs("files: 32"),
    value: Some(ValueForm {
        about: "Sets the node's soft limit on open files. Files that are open stay open.",
        read: |reader, node| {
            Some(Written::Host(HostFault::Files(Files(reader.count(node)?.value.into()))))
        },
        schema: SchemaGenerator::subschema_for::<u32>,
        keys: &[],
    }),
};

/// The most open files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Files(u64);

impl Fault for Files {
    fn properties(&self) -> Properties {
        Properties { needs: Needs::Nothing, may_be_fatal: true, impact: Impact::Doubtful }
    }

    fn shown(&self) -> Option<String> {
        Some(self.0.to_string())
    }

    fn inject(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Remark> {
        host.limit(context.rule, Limit::Files(self.0)).map(|()| None)
    }

    fn heal(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Observed> {
        host.lift(context.rule)
    }
}
