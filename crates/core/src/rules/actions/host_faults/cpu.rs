//! `cpu`: the node gets a share of a CPU, or is frozen periodically.

use super::{
    Context, Fault, HostFault, Impact, Limit, Needs, NodeHost, Observed, Properties, Remark,
    is_period, period, refuse,
};
use crate::rules::actions::{Grammar, ValueForm, WithoutValue, Written, is_short};
use crate::rules::model::format::percent;
use crate::rules::values::Chance;
use crate::rules::values::scalar::show;
use crate::time::Nanos;
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use raftq_common::Result;
use raftq_common::host_fault::WHOLE;
use schemars::json_schema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "cpu",
    alone: WithoutValue::Needs("cpu: 10%"),
    value: Some(ValueForm {
        about: "Limits the node to this share of one CPU (at least 1%), or pauses it regularly.",
        read,
        schema: |all| json_schema!({ "anyOf": [all.subschema_for::<Chance>(), schema(all)] }),
        keys: &[PAUSES],
    }),
};

/// The node gets less CPU time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cpu {
    /// This share of one CPU.
    Share(u64),
    /// It is frozen for the first duration in each period of the second.
    Pauses(Duration, Duration),
}

/// Linux grants no smaller share.
const SHARE_MIN: u64 = WHOLE.cast_unsigned() / 100;

fields!(PAUSES, schema:
    "pause": Nanos = "How long the node does not run.",
    "every": Nanos = "The time from one pause to the next.",
);

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    if is_short(node) {
        let share = reader.chance(node)?.value.0;
        if share < SHARE_MIN {
            return refuse(reader, node, "Linux grants no share below 1%", "write `do: pause`");
        }
        return Some(Written::Host(HostFault::Cpu(Cpu::Share(share))));
    }
    let object = reader.object(node, "`cpu`", PAUSES)?;
    let help = "write { pause: 20ms, every: 100ms }, or a share such as 10%";
    let [pause, every] = ["pause", "every"].map(|key| {
        reader.require(&object, key, "`cpu`", help);
        reader.field(&object, key, period)
    });
    let (pause, every) = pause.zip(every)?;
    if pause >= every {
        return refuse(reader, node, "the node would never run between these pauses", help);
    }
    Some(Written::Host(HostFault::Cpu(Cpu::Pauses(pause, every))))
}

impl Fault for Cpu {
    fn is_valid(&self) -> bool {
        match *self {
            Self::Share(share) => share >= SHARE_MIN,
            Self::Pauses(pause, every) => is_period(pause) && is_period(every) && pause < every,
        }
    }

    fn properties(&self) -> Properties {
        let slower = match *self {
            Self::Share(_) => Nanos::MAX,
            Self::Pauses(pause, _) => pause.into(),
        };
        Properties { needs: Needs::Nothing, may_be_fatal: false, impact: Impact::Slow(slower) }
    }

    fn shown(&self) -> Option<String> {
        Some(match *self {
            Self::Share(share) => percent(share),
            Self::Pauses(pause, every) => {
                format!("pause {} every {}", show(pause.into()), show(every.into()))
            }
        })
    }

    fn inject(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Remark> {
        let limit = match *self {
            Self::Share(share) => Limit::CpuShare(share),
            Self::Pauses(pause, every) => Limit::Freeze(pause, every),
        };
        host.limit(context.rule, limit).map(|()| None)
    }

    fn heal(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Observed> {
        host.lift(context.rule)
    }
}
