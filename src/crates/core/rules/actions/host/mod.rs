//! Faults of a node's host. They compile to a [`HostFault`], which `raftq-host` carries out.

/// Defines the keys of a map, and a function for its schema. Each key has its type and its
/// description for editors.
macro_rules! fields {
    ($keys:ident, $schema:ident: $($key:literal: $type:ty = $about:literal),+ $(,)?) => {
        pub(in crate::rules) const $keys: &[&str] = &[$($key),+];

        pub(in crate::rules) fn $schema(all: &mut schemars::SchemaGenerator) -> schemars::Schema {
            schemars::json_schema!({
                "type": "object",
                "additionalProperties": false,
                "minProperties": 1,
                "properties": {
                    $($key: { "description": $about, "allOf": [all.subschema_for::<$type>()] }),+
                },
            })
        }
    };
}

pub(super) mod clock;
pub(super) mod command;
pub(super) mod disk;
pub(super) mod pressure;

use crate::rules::amounts::percent;
use crate::rules::fields::Reader;
use crate::rules::scalar::show;
use crate::yaml::diagnostic::Diagnostic;
use crate::yaml::document::Node;
use raftq_common::host_fault::HostFault;
use std::time::Duration;

/// The settings of a fault, for people.
pub(in crate::rules) fn shown(fault: &HostFault) -> Option<String> {
    Some(match fault {
        HostFault::PowerFailure { torn } => torn.then(|| "torn".into())?,
        HostFault::Full => "full".into(),
        HostFault::Io(fault) => disk::io_shown(fault),
        HostFault::Damage(damage) => disk::damage_shown(damage),
        HostFault::Clock(skew) => clock::shown(skew),
        HostFault::CpuShare(share) => percent(*share),
        HostFault::CpuPauses { pause, every } => {
            format!("pause {} every {}", show((*pause).into()), show((*every).into()))
        }
        HostFault::Memory(bytes) => format!("{:.1} MB", *bytes as f64 / 1e6),
        HostFault::Files(most) => most.to_string(),
        HostFault::Command(script) => command::shown(script),
    })
}

/// Reports an error.
fn refuse<T>(reader: &mut Reader<'_>, node: &Node, why: &str, help: &str) -> Option<T> {
    reader.report(Diagnostic::error(why).at(node.span).help(help));
    None
}

/// Reads a time of at least a millisecond.
fn period(reader: &mut Reader<'_>, node: &Node) -> Option<Duration> {
    let time = Duration::from(reader.duration(node)?.value);
    if time < Duration::from_millis(1) {
        return refuse(reader, node, "this is too short", "write at least 1ms");
    }
    Some(time)
}
