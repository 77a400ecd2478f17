//! Faults of a node's host: power, disk, clock and resources. Rules compile to these values, and a
//! helper process of the node (`src/crates/host`) gets them as [`Request`]s, one JSON line each.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::Duration;

/// 100 %, for all shares here.
pub const WHOLE: i64 = 1 << 32;

/// A fault of a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HostFault {
    /// The disk loses what was not synced.
    PowerFailure {
        /// Whether a part of that is kept.
        torn: bool,
    },
    /// The disk has no free space.
    Full,
    /// Some operations of the disk are disturbed.
    Io(IoFault),
    /// Stored data is changed.
    Damage(Damage),
    /// Clocks are wrong.
    Clock(Skew),
    /// The node gets this share of one processor.
    CpuShare(u64),
    /// The node stands still again and again.
    CpuPauses {
        /// How long.
        pause: Duration,
        /// The time from one pause to the next.
        every: Duration,
    },
    /// The most bytes of memory.
    Memory(u64),
    /// The most open files.
    Files(u64),
    /// A program of the user.
    Command(Script),
}

impl HostFault {
    /// Whether the node needs a disk of its own for it.
    #[must_use]
    pub fn needs_disk(&self) -> bool {
        matches!(self, Self::PowerFailure { .. } | Self::Full | Self::Io(_) | Self::Damage(_))
    }

    /// Whether a correct node may exit because of it.
    #[must_use]
    pub fn may_be_fatal(&self) -> bool {
        match self {
            Self::Io(fault) => matches!(fault.effect, Effect::Error(_)),
            Self::Full | Self::Damage(_) | Self::Memory(_) | Self::Files(_) | Self::Command(_) => {
                true
            }
            Self::PowerFailure { .. }
            | Self::Clock(_)
            | Self::CpuShare(_)
            | Self::CpuPauses { .. } => false,
        }
    }
}

/// An operation on a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Reading what is not in the page cache.
    Read,
    /// Changing a file or a folder.
    Write,
    /// `fsync` and its relatives.
    Sync,
}

/// What happens to some operations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IoFault {
    /// The operations.
    pub of: Vec<Operation>,
    /// A pattern for their files; `None`: all.
    pub files: Option<String>,
    /// What happens to them.
    pub effect: Effect,
}

/// What happens to an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Effect {
    /// It waits until the fault ends.
    Hang,
    /// It takes longer.
    Slow {
        /// The mean delay.
        by: Duration,
        /// How much shorter or longer a delay may be.
        jitter: Duration,
        /// Bytes per second of all operations together.
        rate: Option<u64>,
    },
    /// It fails with EIO, if it is one of the first so many.
    Error(u64),
}

/// A change of stored data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damage {
    /// What is done to each file.
    pub how: Harm,
    /// A pattern for the files; `None`: all.
    pub files: Option<String>,
    /// How many bits, pages or bytes; `None`: one bit or page, or a drawn number of bytes.
    pub count: Option<u64>,
}

/// What is done to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Harm {
    /// Bits are flipped.
    Flip,
    /// Pages get random bytes.
    Overwrite,
    /// Its end is cut off.
    Truncate,
}

/// How wrong clocks are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Skew {
    /// Whether the wall clock is meant, and whether the monotonic one is.
    pub clocks: [bool; 2],
    /// Nanoseconds that are added.
    pub jump: i64,
    /// The share by which they run faster.
    pub drift: i64,
    /// Nanoseconds that are added and taken back by turns, and the time between two steps.
    pub strobe: Option<(i64, Duration)>,
}

/// Programs with their arguments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Script {
    /// The fault.
    pub run: Vec<String>,
    /// What ends it.
    pub undo: Option<Vec<String>>,
    /// How long each may take.
    pub timeout: Duration,
}

/// Where a node keeps its data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum FileSystem {
    /// An ext4 of its own, on which a power failure loses names whose directory was not synced.
    #[default]
    Own,
    /// An ext4 of its own, which saves names as ext4 does.
    Ext4,
    /// An XFS of its own.
    Xfs,
}

/// The disk of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskPlan {
    /// Its file system.
    pub kind: FileSystem,
    /// Whether it has the layer that [`HostFault::Io`] and [`HostFault::PowerFailure`] need.
    pub layer: bool,
}

/// One activation of a fault on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activation {
    /// The name of its rule.
    pub rule: String,
    /// The fault.
    pub fault: HostFault,
    /// The seed of its random decisions.
    pub seed: u64,
    /// Whether it is fine if it affects nothing.
    pub optional: bool,
}

/// What a helper is asked to do. It answers with a [`Response`].
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// Mount an empty disk at this folder, in place of a former one.
    Format(PathBuf, DiskPlan),
    /// Write these files to the disk, before the node starts.
    Write(Vec<(PathBuf, String)>),
    /// These are the node's processes now. Active faults apply to them.
    Adopt(Vec<u32>),
    /// The node was sent SIGKILL, or has exited: nothing may wait for its disk any more. The remark
    /// is about the OOM killer.
    Release,
    /// Begin a fault.
    Begin(Activation),
    /// End the fault of this rule. It fails if the fault has not reached the node, or did not last.
    /// For a rule that has ended, it fails if a wait was left uncorrected since then: the monotonic
    /// clock stays wrong.
    End(String),
}

/// A remark on what was done, or why it was not.
pub type Response = Result<Option<String>, String>;
