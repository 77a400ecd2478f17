//! `cpu`, `memory` and `files`: the node gets less of them.

use super::{period, refuse};
use crate::rules::actions::{Alone, Grammar, ValueForm, Written, is_short};
use crate::rules::fields::Reader;
use crate::rules::values::{Chance, Size};
use crate::time::Nanos;
use crate::yaml::document::Node;
use raftq_common::host_fault::{HostFault, WHOLE};
use schemars::{SchemaGenerator, json_schema};

pub(in crate::rules::actions) const CPU: Grammar = Grammar {
    word: "cpu",
    alone: Alone::Needs("cpu: 10%"),
    value: Some(ValueForm {
        read: cpu,
        schema: |all| json_schema!({ "anyOf": [all.subschema_for::<Chance>(), schema(all)] }),
        keys: &[PAUSES],
    }),
};

pub(in crate::rules::actions) const MEMORY: Grammar = Grammar {
    word: "memory",
    alone: Alone::Needs("memory: 64MB"),
    value: Some(ValueForm {
        read: memory,
        schema: SchemaGenerator::subschema_for::<Size>,
        keys: &[],
    }),
};

pub(in crate::rules::actions) const FILES: Grammar = Grammar {
    word: "files",
    alone: Alone::Needs("files: 32"),
    value: Some(ValueForm {
        read: |reader, node| {
            Some(Written::Host(HostFault::Files(reader.count(node)?.value.into())))
        },
        schema: SchemaGenerator::subschema_for::<u32>,
        keys: &[],
    }),
};

fields!(PAUSES, schema:
    "pause": Nanos = "How long the node does not run.",
    "every": Nanos = "The time from one pause to the next.",
);

fn cpu(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    if is_short(node) {
        let share = reader.chance(node)?.value.0;
        if share < WHOLE.cast_unsigned() / 100 {
            return refuse(reader, node, "Linux grants no share below 1%", "write `do: pause`");
        }
        return Some(Written::Host(HostFault::CpuShare(share)));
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
    Some(Written::Host(HostFault::CpuPauses { pause, every }))
}

fn memory(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    match reader.size(node)?.value.0 {
        ..100_000 => {
            refuse(reader, node, "no program fits into so few bytes", "write a unit: 64MB")
        }
        bytes => Some(Written::Host(HostFault::Memory(bytes))),
    }
}
