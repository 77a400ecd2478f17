//! `power_failure`: a crash after which the node's disk has only what was synced.

use super::{Context, Fault, HostFault, Impact, Needs, NodeHost, Observed, Properties, Remark};
use crate::rules::actions::{Grammar, ValueForm, WithoutValue, Written};
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use raftq_common::Result;
use serde::{Deserialize, Serialize};

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "power_failure",
    alone: WithoutValue::Means(
        || Written::Host(HostFault::PowerFailure(PowerFailure::default())),
        "`power_failure`: a crash after which the node's disk has only what was synced.",
    ),
    value: Some(ValueForm {
        about: "Crashes the node, and loses what it has not synced to its disk.",
        read,
        schema,
        keys: &[TORN],
    }),
};

/// The disk loses what was not synced.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PowerFailure {
    /// Whether a part of that is kept.
    pub torn: bool,
    /// Whether the file system writes its journal first.
    #[serde(default)]
    pub journal_commit: bool,
}

fields!(TORN, schema:
    "torn": bool = "Whether a part of the unsynced writes is kept, chosen by the seed.",
    "journal_commit": bool = "Whether the journal is written first, as ext4 does every 5 s.",
);

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    let object = reader.object(node, "`power_failure`", TORN)?;
    let [torn, journal_commit] = ["torn", "journal_commit"]
        .map(|key| reader.field(&object, key, Reader::boolean).is_some_and(|it| it.value));
    Some(Written::Host(HostFault::PowerFailure(PowerFailure { torn, journal_commit })))
}

impl Fault for PowerFailure {
    fn properties(&self) -> Properties {
        Properties { needs: Needs::Layer, may_be_fatal: false, impact: Impact::Out }
    }

    fn shown(&self) -> Option<String> {
        let all = [self.torn.then_some("torn"), self.journal_commit.then_some("journal commit")];
        Some(all.into_iter().flatten().collect::<Vec<_>>().join(", ")).filter(|it| !it.is_empty())
    }

    fn inject(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Remark> {
        let remark = host.lose_power(self.torn.then_some(context.seed), self.journal_commit)?;
        let Some(why) = host.why_no_layer()? else { return Ok(remark) };
        let partly = "only the page cache was lost, no name or direct write";
        let torn = remark.map_or_default(|kept| kept + "; ");
        context.acted(None, &format!("{torn}{partly}: {why}"))
    }

    fn heal(&self, _: &mut dyn NodeHost, _: Context<'_>) -> Result<Observed> {
        Ok(Observed::DONE)
    }
}
