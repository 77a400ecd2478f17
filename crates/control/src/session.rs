//! The directory of an attached session, which `raftq --rules FILE --out DIR` writes.
//!
//! It is like the directory of a run, but without clients' histories.

use raftq_common::clock;
use raftq_core::rules::{Inputs, Table};
use raftq_nemesis::discovered::Found;
use raftq_nemesis::foreign::logs::NodeLogs;
use raftq_results::directory::{EVENTS, LOGS, PCAP, RunDirectory, WIRE};
use raftq_results::junit::{self, Made};
use raftq_results::outcome::Outcome;
use raftq_results::recorder::Recorder;
use raftq_results::sampler::{Sampler, Watched};
use raftq_results::session_summary::SessionSummary;
use raftq_results::timeline::Timeline;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// A session that is being recorded.
#[derive(Debug)]
pub struct Session {
    directory: RunDirectory,
    rules: String,
    adapter: Option<String>,
    recorder: Arc<Recorder>,
    found: Option<Arc<Found>>,
    sampler: Option<Sampler>,
    logs: NodeLogs,
    wire: Option<PathBuf>,
    pcap: PathBuf,
}

impl Session {
    /// Starts recording into this directory, which is empty or does not exist yet. Copies the input
    /// files into it.
    pub fn open(
        directory: &Path,
        inputs: &Inputs,
        table: &Table,
        adapter: Option<&str>,
        found: Option<&Arc<Found>>,
    ) -> io::Result<Self> {
        let directory = RunDirectory::make(directory)?;
        let filled = fill(&directory, inputs, table, found);
        let (recorder, sampler) = filled.inspect_err(|_| directory.abandon())?;
        let stem = Path::new(inputs.rules.name()).file_stem();
        Ok(Self {
            rules: stem.map_or(String::new(), |stem| stem.to_string_lossy().into_owned()),
            adapter: adapter.map(str::to_owned),
            found: found.map(Arc::clone),
            sampler,
            logs: NodeLogs::default(),
            wire: table.protocol.map(|_| directory.path().join(WIRE)),
            pcap: directory.path().join(PCAP),
            recorder,
            directory,
        })
    }

    /// The same session, which copies these logs when it ends.
    #[must_use]
    pub fn with_logs(self, logs: NodeLogs) -> Self {
        Self { logs, ..self }
    }

    /// Records the session's events.
    #[must_use]
    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Where messages on the wire are recorded, if they can be read.
    #[must_use]
    pub fn wire(&self) -> Option<&Path> {
        self.wire.as_deref()
    }

    /// Where packets are captured.
    #[must_use]
    pub fn pcap(&self) -> &Path {
        &self.pcap
    }

    /// Ends the session and writes its summary. The error reports what is incomplete.
    pub fn close(self, mut outcome: Outcome) -> (Outcome, Result<PathBuf, String>) {
        let Self { directory, rules, adapter, recorder, found, sampler, logs, .. } = self;
        let directory = directory.path().to_owned();
        drop(sampler);
        let hide = |line: &str| found.as_ref().map_or(line.to_owned(), |it| it.hide_secrets(line));
        outcome.warnings.extend(logs.save(&directory, recorder.epoch(), hide).err());
        let erased = found.map_or(Ok(()), |found| found.erase_secrets(&directory));
        outcome.warnings.extend(recorder.missing());
        let summary = SessionSummary::new(&rules, adapter, recorder.timeline(), outcome);
        let written = summary.write(&directory).map_err(|e| e.to_string());
        let Timeline { started, length_ns, .. } = &summary.timeline;
        let made = Made { began: started.clone(), took: Duration::from_nanos(*length_ns) };
        let suite = junit::attached(&rules, &summary.network, &made);
        let written = written.and(junit::write(&directory, suite)).and(erased);
        let whole = if recorder.has_failed() {
            Err(format!("{} could not be written", recorder.path().display()))
        } else {
            written
        };
        (summary.network, whole.map(|()| directory))
    }

    /// Removes what was written, because raftq was never attached.
    pub fn abandon(self) {
        drop(self.sampler);
        self.directory.abandon();
    }
}

/// Copies the input files, and starts recording.
fn fill(
    directory: &RunDirectory,
    inputs: &Inputs,
    table: &Table,
    found: Option<&Arc<Found>>,
) -> io::Result<(Arc<Recorder>, Option<Sampler>)> {
    let epoch = clock::now_ns();
    directory.write("rules.yaml", inputs.rules.text())?;
    if let Some(cluster) = &inputs.cluster {
        directory.write("cluster.yaml", cluster.text())?;
    }
    directory.write("seed", &format!("{}\n", table.seed))?;
    for name in [EVENTS, LOGS, WIRE, PCAP] {
        directory.fills(name);
    }
    let recorder = Arc::new(Recorder::create(directory.path(), epoch)?);
    let sampler = found.map(|found| {
        let asked = Arc::clone(found);
        let watched = Watched {
            nodes: table.members().iter().map(|node| node.name.clone()).collect(),
            logs: Vec::new(),
            view: Some(Box::new(move |i| asked.view(i))),
        };
        Sampler::start(directory.path(), watched, &recorder)
    });
    Ok((recorder, sampler.transpose()?))
}
