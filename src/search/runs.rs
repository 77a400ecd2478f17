//! Several runs at a time, each a `raftq run` of its own.

use super::yaml;
use crate::experiment::listening::Listening;
use crate::kernel::signals::Signals;
use crate::results::outcome::{BAD_INPUT, ENVIRONMENT};
use crate::results::verdict_stored::{Finding, Summary};
use crate::results::words::CheckVerdict;
use crate::rules::Report;
use nix::sys::signal::Signal;
use raftq_harness::clock::{interrupted, pause};
use raftq_harness::error::Context;
use raftq_harness::process::{Launch, Process};
use serde_json::Value;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How long a run may take to clean up.
const CLEANING: Duration = Duration::from_secs(30);

/// Why a search cannot go on.
#[derive(Debug)]
pub struct Stop {
    /// The exit code.
    pub code: u8,
    /// In words.
    pub why: String,
}

impl Stop {
    pub(super) fn input(why: impl Into<String>) -> Self {
        Self { code: BAD_INPUT, why: why.into() }
    }
}

impl From<raftq_harness::Error> for Stop {
    fn from(error: raftq_harness::Error) -> Self {
        Self { code: ENVIRONMENT, why: error.to_string() }
    }
}

impl From<Report> for Stop {
    fn from(report: Report) -> Self {
        Self::input(report.render(false))
    }
}

/// Writes a file whole, or not at all.
pub(super) fn write(path: &Path, text: &str) -> Result<(), Stop> {
    let part = path.with_extension("part");
    let written = fs::write(&part, text).and_then(|()| fs::rename(&part, path));
    Ok(written.context(|| format!("cannot write {}", path.display()))?)
}

/// The runs that are under way, each with a `T`. Dropping this ends them.
pub(super) struct Runs<T> {
    folder: PathBuf,
    running: Vec<(T, Process, PathBuf)>,
    started: u64,
    _lock: File,
    _listening: Listening,
}

/// A run that has ended. Dropping this removes its files.
pub(super) struct Ended {
    folder: PathBuf,
    /// Its result, or why it has none.
    pub(super) result: Result<Summary, Stop>,
}

impl<T> Runs<T> {
    /// Takes the folder `out` for this process alone.
    pub(super) fn new(out: &Path) -> Result<Self, Stop> {
        let lock = fs::create_dir_all(out).and_then(|()| File::open(out));
        let lock = lock.context(|| format!("cannot write {}", out.display()))?;
        if lock.try_lock().is_err() {
            return Err(Stop::input(format!(
                "another raftq works in {}; choose a folder with --out",
                out.display()
            )));
        }
        let folder = out.join("running");
        // A killed raftq has left it.
        let _ = fs::remove_dir_all(&folder);
        let signals = Signals::block().context(|| "cannot set up signal handling".into())?;
        let listening = Listening::start(&Arc::new(signals));
        let listening =
            listening.map_err(|_| raftq_harness::Error::new("cannot start a thread"))?;
        Ok(Self { folder, running: Vec::new(), started: 0, _lock: lock, _listening: listening })
    }

    pub(super) fn count(&self) -> usize {
        self.running.len()
    }

    pub(super) fn start(&mut self, tag: T, scenario: &Value) -> Result<(), Stop> {
        self.started += 1;
        let folder = self.folder.join(self.started.to_string());
        fs::create_dir_all(&folder).context(|| format!("cannot write {}", folder.display()))?;
        let file = folder.join("scenario.yaml");
        write(&file, &yaml::text(scenario))?;
        let words = ["run", "--quiet", "--capture=none", "--out"].map(Into::into);
        let process = Process::spawn(Launch {
            name: "raftq run".into(),
            program: std::env::current_exe().context(|| "cannot find raftq itself".into())?,
            args: words.into_iter().chain([folder.join("run").into(), file.into()]).collect(),
            env: Vec::new(),
            netns: None,
            stdout: "/dev/null".into(),
            stderr: folder.join("errors"),
            ended_by: Signal::SIGTERM,
        })?;
        self.running.push((tag, process, folder));
        Ok(())
    }

    /// Waits for the next run to end. `None` if there is none, or after Ctrl-C.
    pub(super) fn wait(&mut self) -> Option<(T, Ended)> {
        while !interrupted() && !self.running.is_empty() {
            if let Some(i) = self.running.iter_mut().position(|run| run.1.ended().is_some()) {
                let (tag, mut process, folder) = self.running.swap_remove(i);
                let is_refused = process.ended().and_then(|it| it.code()) == Some(BAD_INPUT.into());
                let result = Summary::read(&folder.join("run")).map_err(|_| Stop {
                    code: if is_refused { BAD_INPUT } else { ENVIRONMENT },
                    why: process.stderr().trim_start_matches("raftq: ").to_owned(),
                });
                return Some((tag, Ended { folder, result }));
            }
            pause(Duration::from_millis(50));
        }
        None
    }

    /// Ends all runs.
    pub(super) fn cancel(&mut self) {
        for (_, process, _) in &self.running {
            let _ = process.signal(Signal::SIGTERM);
        }
        for (_, mut process, folder) in self.running.drain(..) {
            let _ = process.wait(CLEANING);
            let _ = fs::remove_dir_all(folder);
        }
    }
}

impl<T> Drop for Runs<T> {
    fn drop(&mut self) {
        self.cancel();
        let _ = fs::remove_dir_all(&self.folder);
    }
}

impl Ended {
    /// The folder of the run.
    pub(super) fn run(&self) -> PathBuf {
        self.folder.join("run")
    }

    /// Moves that folder to where it stays.
    pub(super) fn keep(&self, to: &Path) -> Result<(), Stop> {
        let _ = fs::remove_dir_all(to);
        Ok(fs::rename(self.run(), to).context(|| format!("cannot write {}", to.display()))?)
    }
}

impl Drop for Ended {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}

pub(super) fn violated(summary: &Summary) -> impl Iterator<Item = &Finding> {
    summary.findings.iter().filter(|finding| finding.verdict == CheckVerdict::Violated)
}
