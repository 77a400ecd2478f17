//! The settings of disks, clocks and commands that a node's helper process understands.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// 100 %, for all shares here.
pub const WHOLE: i64 = 1 << 32;

/// An operation on a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Reading what is not in the page cache.
    Read,
    /// Changing a file or a directory.
    Write,
    /// `fsync` and its relatives.
    Sync,
    /// Renaming a file or a directory, which is also a write.
    Rename,
    /// Creating a name, which is also a write.
    Create,
    /// Removing a name, which is also a write.
    Remove,
    /// Setting the size of a file, which is also a write.
    Truncate,
}

impl Operation {
    /// Its word in rules and in output.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Sync => "sync",
            Self::Rename => "rename",
            Self::Create => "create",
            Self::Remove => "remove",
            Self::Truncate => "truncate",
        }
    }

    /// Whether it changes a file or a directory.
    #[must_use]
    pub const fn is_write(self) -> bool {
        !matches!(self, Self::Read | Self::Sync)
    }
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
    /// The share of them that it happens to, of 2^32; `None`: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chance: Option<u64>,
}

/// What happens to an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Effect {
    /// It waits until the fault ends.
    Hang,
    /// The first N operations pass. After them all writes and syncs wait, of any file.
    HangAfter(u64),
    /// One operation waits until the fault ends, and all others pass.
    Hold {
        /// Which one, from 1.
        nth: u64,
        /// Whether it is carried out first.
        is_after: bool,
    },
    /// An operation waits at each file point, until the node has been ended there once.
    HoldEach {
        /// The points that pass, such as `before sync wal/*`.
        except: Vec<String>,
    },
    /// It takes longer.
    Slow {
        /// The mean delay.
        by: Duration,
        /// How much shorter or longer a delay may be.
        jitter: Duration,
        /// Bytes per second of all operations together.
        rate: Option<u64>,
    },
    /// The first N operations fail with EIO.
    Error(u64),
    /// It passes, and is listed when the fault ends.
    Trace,
}

/// A change of stored data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damage {
    /// What is done to each file.
    pub how: FileDamage,
    /// A pattern for the files; `None`: all.
    pub files: Option<String>,
    /// How many bits, pages or bytes; `None`: one bit or page, or a drawn number of bytes.
    pub count: Option<u64>,
}

/// What is done to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileDamage {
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
#[serde(rename_all = "snake_case")]
pub enum FileSystem {
    /// An ext4 of its own, on which a power failure loses names whose directory was not synced.
    #[default]
    Own,
    /// An ext4 of its own, which saves names as ext4 does, but has the option `noauto_da_alloc`.
    Ext4,
    /// An ext4 of its own, with the default options.
    Ext4Defaults,
    /// An XFS of its own.
    Xfs,
}

/// The disk of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskPlan {
    /// Its file system.
    pub kind: FileSystem,
    /// Whether it has the FUSE layer.
    pub layer: bool,
    /// Whether it is synced once its node has started for the first time.
    pub sync_after_start: bool,
}
