//! What every fault of a host defines.

use super::NodeHost;
use crate::time::Nanos;
use raftq_common::disk_report::DiskReport;
use raftq_common::{Error, Result};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// What was done, if there is more to say than that it was done.
pub type Remark = Option<String>;

/// Files that a node has written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenFiles {
    /// With the logs.
    pub all: BTreeSet<PathBuf>,
    /// Those on which it may depend.
    pub data: BTreeSet<PathBuf>,
    /// Those that it has found and opened, without the files of the system.
    pub found: BTreeSet<PathBuf>,
    /// Those that it has found and used, and that are gone, replaced, or left by an earlier run.
    pub older: BTreeSet<PathBuf>,
    /// Why it may have written others.
    pub unseen: Option<String>,
}

impl WrittenFiles {
    /// Adds one. JSON has only paths that are text.
    pub fn add(&mut self, path: &Path, is_log: bool) {
        let path = PathBuf::from(path.to_string_lossy().as_ref());
        self.data.extend((!is_log).then(|| path.clone()));
        self.all.insert(path);
    }

    /// Adds those of another source.
    pub fn extend(&mut self, other: Self) {
        self.all.extend(other.all);
        self.data.extend(other.data);
        self.found.extend(other.found);
        self.older.extend(other.older);
        self.unseen = self.unseen.take().or(other.unseen);
    }
}

/// What was observed of an action on a node that has not failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Observed {
    /// Why the fault that has now ended had no effect, or did not last. Its rule has to be
    /// optional for that.
    Missed(String),
    /// The operations that a fault of the disk has met.
    Disk(DiskReport),
    /// The files outside its data directory that a node has written.
    Files(WrittenFiles),
    /// The node is on its way back. The action has to be repeated until it is.
    NotBack,
    /// It had its effect.
    #[serde(untagged)]
    Done(Remark),
}

impl Observed {
    /// It had its effect, and there is no more to say.
    pub const DONE: Self = Self::Done(None);

    /// Its text, for people.
    #[must_use]
    pub fn remark(self) -> Remark {
        match self {
            Self::Missed(why) => Some(why),
            Self::Disk(report) => Some(report.to_string()),
            Self::NotBack => Some("it does not listen at its peer port again".into()),
            Self::Files(_) => None,
            Self::Done(remark) => remark,
        }
    }
}

/// A fault of a host.
///
/// This fault limits a node to 64 MiB. `Recorder` is a [`NodeHost`] that only stores its limit.
///
/// ```
/// use raftq_common::Result;
/// use raftq_core::rules::host_faults::{Context, Fault, Impact, Needs, Properties, Remark};
/// use raftq_core::rules::host_faults::{Limit, NodeHost, Observed};
/// # use raftq_common::host_fault::{Damage, IoFault, Script, Skew};
/// # struct Recorder(Option<Limit>);
/// # impl NodeHost for Recorder {
/// #     fn limit(&mut self, _: &str, limit: Limit) -> Result<()> { self.0 = Some(limit); Ok(()) }
/// #     fn lift(&mut self, _: &str) -> Result<Observed> {
/// #         self.0 = None;
/// #         Ok(Observed::DONE)
/// #     }
/// #     fn lose_power(&mut self, _: Option<u64>, _: bool) -> Result<Remark> { unreachable!() }
/// #     fn why_no_layer(&mut self) -> Result<Option<&'static str>> { unreachable!() }
/// #     fn damage(&mut self, _: &Damage, _: u64) -> Result<Remark> { unreachable!() }
/// #     fn disturb_io(&mut self, _: &str, _: &IoFault, _: u64) -> Result<()> { unreachable!() }
/// #     fn heal_io(&mut self, _: &str) -> Result<Observed> { unreachable!() }
/// #     fn skew_clocks(&mut self, _: &str, _: Skew) -> Result<()> { unreachable!() }
/// #     fn heal_clocks(&mut self, _: &str) -> Result<Observed> { unreachable!() }
/// #     fn run(&mut self, _: &str, _: &Script) -> Result<Remark> { unreachable!() }
/// #     fn undo(&mut self, _: &str) -> Result<Remark> { unreachable!() }
/// # }
///
/// struct LowMemory;
///
/// impl Fault for LowMemory {
///     fn properties(&self) -> Properties {
///         Properties { needs: Needs::Nothing, may_be_fatal: true, impact: Impact::Doubtful }
///     }
///
///     fn shown(&self) -> Option<String> {
///         None
///     }
///
///     fn inject(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Remark> {
///         host.limit(context.rule, Limit::Memory(64 << 20)).map(|()| None)
///     }
///
///     fn heal(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Observed> {
///         host.lift(context.rule)
///     }
/// }
///
/// let (mut host, context) = (Recorder(None), Context { rule: "low", seed: 1, optional: false });
/// LowMemory.inject(&mut host, context)?;
/// assert_eq!(host.0, Some(Limit::Memory(64 << 20)));
/// LowMemory.heal(&mut host, context)?;
/// assert_eq!(host.0, None);
/// # Ok::<(), raftq_common::Error>(())
/// ```
pub trait Fault {
    /// Whether it lasts until its rule ends. Otherwise it is done once, and takes no `for`.
    #[must_use]
    fn lasts() -> bool
    where
        Self: Sized,
    {
        true
    }

    /// What the rest of raftq has to know about it.
    fn properties(&self) -> Properties;

    /// Its settings as text.
    fn shown(&self) -> Option<String>;

    /// Whether a rule file could have these settings. An agent checks what it receives.
    fn is_valid(&self) -> bool {
        true
    }

    /// Begins it. An error makes the run undecided.
    fn inject(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Remark>;

    /// Ends it, also after an injection that failed. Returns whether it has reached the node.
    fn heal(&self, host: &mut dyn NodeHost, context: Context<'_>) -> Result<Observed>;
}

/// What raftq has to know about a fault. A new fault has to decide on each of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Properties {
    /// What the node has to be started with.
    pub needs: Needs,
    /// Whether a correct node may exit because of it. Then `processes` excuses the exit.
    pub may_be_fatal: bool,
    /// What `progress` may expect of the node.
    pub impact: Impact,
}

/// What a fault needs from the start of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// Nothing, so it also works on a cluster that raftq did not start.
    Nothing,
    /// A disk of its own.
    Disk,
    /// Such a disk with the FUSE layer.
    Layer,
}

/// What a fault means for a node's part in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Impact {
    /// The node cannot take part: it is down or paused, or its disk hangs.
    Out,
    /// The node may be slower by up to this time, and may stay the leader.
    Slow(Nanos),
    /// The node may or may not work.
    Doubtful,
}

/// The activation that a fault belongs to.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// The name of its rule.
    pub rule: &'a str,
    /// The seed of its random decisions.
    pub seed: u64,
    /// Whether it is fine if it affects nothing.
    pub optional: bool,
}

impl Context<'_> {
    /// Fails with `nothing` unless something was `done`: such a fault has tested nothing.
    pub fn acted(self, done: Remark, nothing: &str) -> Result<Remark> {
        match done {
            None if !self.optional => {
                Err(Error::new(format!("{nothing}; `optional: true` allows that")))
            }
            done => Ok(done.or_else(|| Some(nothing.to_owned()))),
        }
    }
}
