//! Faults of a node's host: power, disk, clock and resources.
//!
//! Each is one file with its grammar, its description and what it does to a [`NodeHost`]. To add
//! one, implement [`Fault`] in a new file, and list it in `host_faults!` below. If it needs a new
//! method of [`NodeHost`], implement that in `crates/host/src/helper.rs`.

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

mod clock;
pub(super) mod command;
mod cpu;
mod disk;
mod fault;
mod files;
mod memory;
pub mod power_failure;
mod request;

use super::Grammar;
use crate::yaml::diagnostic::Diagnostic;
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use raftq_common::Result;
use raftq_common::host_fault::{Damage, IoFault, Script, Skew};
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub use fault::{Context, Fault, Impact, Needs, Observed, Properties, Remark, WrittenFiles};
pub use request::{Activation, Notice, Request, Response, Watch};

/// Defines [`HostFault`], [`HostAction`] and the list of grammars.
macro_rules! host_faults {
    ($($variant:ident($type:ty) = $name:literal $(, $grammar:path)?;)+) => {
        /// A fault of a host, with its settings.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum HostFault {
            $(#[doc = concat!("`", $name, "`.")] $variant($type),)+
        }

        /// A fault of a host, without its settings.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
        pub enum HostAction {
            $(#[doc = concat!("`", $name, "`.")] $variant,)+
        }

        pub(super) const GRAMMARS: &[Grammar] = &[$($($grammar,)?)+];

        impl HostFault {
            /// Which fault it is.
            #[must_use]
            pub fn action(&self) -> HostAction {
                match self { $(Self::$variant(_) => HostAction::$variant,)+ }
            }

            /// Its description and its effect.
            #[must_use]
            pub fn get(&self) -> &dyn Fault {
                match self { $(Self::$variant(fault) => fault,)+ }
            }
        }

        impl HostAction {
            /// All of them.
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            /// Its name in rule files and events.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)+ }
            }

            /// Whether it lasts until its rule ends.
            #[must_use]
            pub fn lasts(self) -> bool {
                match self { $(Self::$variant => <$type>::lasts(),)+ }
            }
        }
    };
}

host_faults! {
    PowerFailure(power_failure::PowerFailure) = "power_failure", power_failure::GRAMMAR;
    Disk(disk::DiskFault) = "disk", disk::GRAMMAR;
    Damage(Damage) = "damage";
    Clock(Skew) = "clock", clock::GRAMMAR;
    Cpu(cpu::Cpu) = "cpu", cpu::GRAMMAR;
    Memory(memory::Memory) = "memory", memory::GRAMMAR;
    Files(files::Files) = "files", files::GRAMMAR;
    Command(Script) = "command", command::GRAMMAR;
}

/// What faults can do to the host of one node. The node's helper process implements it.
pub trait NodeHost {
    /// Drops what was not synced to the disk, except for parts that `torn` chooses as a seed.
    fn lose_power(&mut self, torn: Option<u64>, journal_commit: bool) -> Result<Remark>;

    /// Why the disk has no FUSE layer; `None` if it has one.
    fn why_no_layer(&mut self) -> Result<Option<&'static str>>;

    /// Changes stored files. `None` if no file matches.
    fn damage(&mut self, damage: &Damage, seed: u64) -> Result<Remark>;

    /// Disturbs operations of the disk until the rule ends.
    fn disturb_io(&mut self, rule: &str, fault: &IoFault, seed: u64) -> Result<()>;

    /// Ends that. It has missed if no operation was disturbed.
    fn heal_io(&mut self, rule: &str) -> Result<Observed>;

    /// Makes clocks wrong until the rule ends.
    fn skew_clocks(&mut self, rule: &str, skew: Skew) -> Result<()>;

    /// Ends that.
    fn heal_clocks(&mut self, rule: &str) -> Result<Observed>;

    /// Runs a command in the node's namespaces.
    fn run(&mut self, rule: &str, script: &Script) -> Result<Remark>;

    /// Runs the `undo` of that command.
    fn undo(&mut self, rule: &str) -> Result<Remark>;

    /// Sets a limit until the rule ends, also for processes of the node that start later.
    fn limit(&mut self, rule: &str, limit: Limit) -> Result<()>;

    /// Ends that. Fails if another program has undone the limit.
    fn lift(&mut self, rule: &str) -> Result<Observed>;
}

/// A limit of a node's resources. Of several of one kind the lowest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// The disk has no free space.
    DiskFull,
    /// A share of one CPU, where 2^32 is all of it.
    CpuShare(u64),
    /// The node is frozen for the first duration in each period of the second.
    Freeze(Duration, Duration),
    /// Bytes of memory.
    Memory(u64),
    /// Open files.
    Files(u64),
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

/// Whether [`period`] could have read this time.
fn is_period(time: Duration) -> bool {
    (Duration::from_millis(1)..=Duration::from_hours(20 * 366 * 24)).contains(&time)
}
