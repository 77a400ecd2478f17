//! The evidence that a node has data where faults and restarts do not treat it as a real host
//! would. The node's helper follows its files; the rest needs no root.
//!
//! ```text
//! open_files         what it has open for writing outside its data directory
//! fresh_directories  what a restart loses in its `private_tmp` or `image`
//! node_mounts        what it has mounted
//! ```

mod fresh_directories;
mod node_mounts;
mod open_files;

use crate::Result;
use crate::adapter::Adapter;
use crate::helper::Helper;
use fresh_directories::FreshDirectories;
use nix::sys::signal::Signal;
use node_mounts::NodeMounts;
use raftq_common::clock::{now_ns, since_1970};
use raftq_common::not_data::NotData;
use raftq_common::text::quoted_paths;
use raftq_core::rules::host_faults::{Observed, Request, Watch, WrittenFiles};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// It continues "the wipe".
const NOT_PLANNED: &str = "may not have reached all its data: raftq follows a node's other files \
    only if the scenario has such a rule from the start, for example with `at: switch`";

const CRASHES: [Signal; 5] =
    [Signal::SIGSEGV, Signal::SIGBUS, Signal::SIGILL, Signal::SIGFPE, Signal::SIGTRAP];

#[derive(Debug)]
pub(super) struct OutsideData {
    adapter: Adapter,
    data: PathBuf,
    watching: Watching,
    /// The response to [`Request::TraceFiles`].
    tracing: Option<Observed>,
    /// The signal with which the kernel has ended it for an error, while it was traced.
    traced_crash: Option<Signal>,
    /// Earlier files are not of this run.
    created: SystemTime,
    /// Those of the beginning of the load.
    open_files: Option<WrittenFiles>,
    fresh: Option<FreshDirectories>,
    /// What a restart has lost of those.
    lost: Option<String>,
    mounts: NodeMounts,
    has_run: bool,
    losses: Losses,
}

#[derive(Debug, Default)]
struct Losses {
    is_wiped: bool,
    has_lost_power: bool,
}

/// Whether a node's helper looks for data outside its data directory.
#[derive(Debug, PartialEq, Eq)]
enum Watching {
    NotAsked,
    Active,
    Failed,
}

impl OutsideData {
    pub(super) fn new(adapter: &Adapter, data: &Path) -> Self {
        Self {
            adapter: adapter.clone(),
            data: data.into(),
            watching: Watching::NotAsked,
            tracing: None,
            traced_crash: None,
            // The times of files lag behind the clock.
            created: UNIX_EPOCH + Duration::from(since_1970() + now_ns())
                - Duration::from_millis(50),
            open_files: None,
            fresh: None,
            lost: None,
            mounts: NodeMounts::new(data, NotData::listing(adapter.not_data())),
            has_run: false,
            losses: Losses::default(),
        }
    }

    /// What the helper has to watch before the node starts. Pass its responses to `set_watch`.
    pub(super) fn watch(&self) -> Option<Watch> {
        let plan = self.adapter.disk();
        let is_due = self.watching == Watching::NotAsked
            && (plan.is_some() || self.adapter.watches_files())
            && !self.not_data().has_all();
        is_due.then(|| Watch {
            data: self.data.clone(),
            not_data: self.adapter.not_data().to_vec(),
            is_known_inside: self.adapter.keeps_data_inside(),
            is_start_synced: plan.is_some_and(|plan| plan.sync_after_start),
        })
    }

    /// Whether the helper has to trace the node, too. A disk that hangs would hold the tracer.
    pub(super) fn needs_tracing(&self, watched: &Observed) -> bool {
        *watched != Observed::DONE
            && !self.adapter.keeps_data_inside()
            && self.adapter.disk().is_none()
    }

    pub(super) fn set_watch(&mut self, watched: &Observed, traced: Option<Observed>) {
        self.tracing = traced;
        let has_failed = matches!(watched, Observed::Missed(_));
        self.watching = if has_failed { Watching::Failed } else { Watching::Active };
    }

    /// Then the node has to run among the helper's mounts.
    pub(super) fn is_watched(&self) -> bool {
        self.watching == Watching::Active
    }

    pub(super) fn is_traced(&self) -> bool {
        self.tracing == Some(Observed::DONE)
    }

    /// See [`Request::SetStopped`].
    pub(super) fn set_stopped(&self, is_stopped: bool, helper: Option<&mut Helper>) -> Result<()> {
        let helper = helper.filter(|_| self.is_traced());
        helper.map_or(Ok(()), |it| it.ask(&Request::SetStopped(is_stopped)).map(drop))
    }

    /// The node has ended by itself. The tracer learns of a failed call only while the node exists,
    /// and holds it back in `exit` and `abort` for that. Nothing holds a crash back.
    pub(super) fn note_exit(&mut self, status: ExitStatus) {
        let crash = CRASHES.into_iter().find(|it| status.signal() == Some(*it as i32));
        self.traced_crash = self.traced_crash.or(crash).filter(|_| self.is_traced());
    }

    /// The node is about to start among the mounts of the process `host`.
    pub(super) fn start(&mut self, host: u32) {
        self.has_run = true;
        let earlier = self.fresh.take();
        let vanished = self.mounts.start(host);
        self.lost = self.lost.take().or_else(|| earlier?.stored()).or(vanished);
    }

    /// This process has the node's mounts, and has run none of its programs yet.
    pub(super) fn adopt(&mut self, pid: u32) {
        self.fresh = Some(FreshDirectories::of(pid, self.adapter.fresh_places(), self.not_data()));
        self.mounts.adopt(pid);
    }

    /// Call it before these processes end: they may have namespaces of their own.
    pub(super) fn search_mounts(&mut self, pids: &[u32]) {
        self.mounts.search(pids);
    }

    /// The node's processes have ended.
    pub(super) fn release(&mut self) {
        self.mounts.release();
    }

    pub(super) fn begin_load(&mut self, pids: &[u32], helper: Option<&mut Helper>) -> Result<()> {
        self.mounts.search(pids);
        if self.open_files.is_none() && !pids.is_empty() {
            self.open_files = Some(open_files::of(pids, self.not_data()));
        }
        self.tell(helper, &Request::BeginLoad)
    }

    pub(super) fn lose_power(&mut self) {
        self.losses.has_lost_power = true;
    }

    pub(super) fn wipe(&mut self, helper: Option<&mut Helper>) -> Result<()> {
        // `add` also wipes a node that has never run.
        self.losses.is_wiped |= self.has_run;
        // A new machine has none of these, either.
        self.fresh = None;
        self.tell(helper, &Request::Wipe)
    }

    /// What a power failure has not reached, besides the files that the helper reports.
    pub(super) fn missed_by_power_failure(&self) -> Option<String> {
        let missed = self.mounts.in_data().filter(|_| self.losses.has_lost_power)?;
        Some(format!("did not reach {missed}"))
    }

    /// See [`super::NodeAction::ReportOtherFiles`].
    pub(super) fn report(
        &mut self,
        pids: &[u32],
        mut helper: Option<&mut Helper>,
    ) -> Result<Observed> {
        if self.losses.is_wiped
            && let Some(what) = self.doubt_of_wipe(helper.as_deref_mut())?
        {
            return Ok(Observed::Missed(format!("had a wipe that {what}")));
        }
        let is_older = |path: &PathBuf| {
            path.metadata().and_then(|it| it.created()).is_ok_and(|at| at < self.created)
        };
        let WrittenFiles { data, older, unseen, .. } = self.written_files(pids, helper)?;
        let older = quoted_paths(&data.into_iter().filter(is_older).chain(older).collect());
        let older = older.map(|it| format!("has started with {it} from before this run"));
        let lost = self.lost.as_ref().map(|it| {
            format!("lost {it} at a restart, like all files in its `private_tmp` or `image`")
        });
        let mounted = self.mounts.in_data().filter(|_| self.adapter.disk().is_some());
        let mounted = mounted.map(|what| format!("may have lost {what}, which is not on its disk"));
        let unseen = self.tracing.clone().and_then(Observed::remark).or(unseen);
        let unseen = unseen.filter(|_| !self.adapter.keeps_data_inside()).map(|why| {
            format!(
                "may have used a file of another node or of an earlier run: raftq could not follow \
                 all its files ({why}; `not_data: [\"*\"]` says that it has no data elsewhere)"
            )
        });
        let crashed = self.traced_crash.map(|signal| {
            format!(
                "may have got {signal} after a call that failed while it was waiting for raftq, \
                 which happens only without root and fanotify (`not_data: [\"*\"]` turns that off)"
            )
        });
        Ok(Observed::Done(older.or(lost).or(mounted).or(unseen).or(crashed)))
    }

    /// What the node has written outside its data directory, as far as raftq has seen it.
    pub(super) fn written_files(
        &self,
        pids: &[u32],
        helper: Option<&mut Helper>,
    ) -> Result<WrittenFiles> {
        let mut all = open_files::of(pids, self.not_data());
        all.extend(self.open_files.clone().unwrap_or_default());
        if let Some(helper) = helper.filter(|_| self.watching != Watching::NotAsked)
            && let Observed::Files(written) = helper.ask(&Request::ReportFiles)?
        {
            all.extend(written);
        }
        Ok(all)
    }

    /// Why a wipe may have left data, if so. It continues "the wipe".
    fn doubt_of_wipe(&self, helper: Option<&mut Helper>) -> Result<Option<String>> {
        let observed = match helper.filter(|_| self.watching != Watching::NotAsked) {
            Some(helper) => helper.ask(&Request::ReportWipes)?,
            None => Observed::Done(Some(NOT_PLANNED.into())),
        };
        let open = self.open_files.as_ref().and_then(|files| quoted_paths(&files.data));
        let kept = self.mounts.in_data().or(open);
        Ok(match observed {
            Observed::Missed(what) => Some(what),
            other => (kept.map(|paths| format!("did not reach {paths}")))
                .or(other.remark().filter(|_| !self.adapter.keeps_data_inside())),
        })
    }

    fn tell(&self, helper: Option<&mut Helper>, request: &Request) -> Result<()> {
        helper.filter(|_| self.is_watched()).map_or(Ok(()), |it| it.ask(request).map(drop))
    }

    fn not_data(&self) -> NotData {
        NotData::new(self.adapter.not_data(), &self.data)
    }
}
