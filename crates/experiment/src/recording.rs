//! The files that a run writes in addition to its histories.

use super::Experiment;
use crate::verdict::Summary;
use raftq_common::Error;
use raftq_core::rules::Table;
use raftq_harness::cluster::{Cluster, Panic};
use raftq_nemesis::foreign::logs::NodeLogs;
use raftq_results::directory::EVENTS;
use raftq_results::directory::{NODES, RECIPE, RunDirectory, SEED};
use raftq_results::outcome::Outcome;
use raftq_results::recorder::Recorder;
use raftq_results::sampler::{Sampler, Watched};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

impl Experiment {
    /// Whether no node was started yet. Then the directory for their logs is removed.
    pub(super) fn has_no_logs(&self) -> bool {
        let nodes = self.directory.join(NODES);
        fs::remove_dir(&nodes).is_ok() || !nodes.exists()
    }

    /// Starts the sampler, and finds the logs that runtimes keep if the cluster runs already.
    pub(super) fn observe_nodes(
        &self,
        cluster: &Arc<Cluster>,
        table: &Table,
        recorder: &Arc<Recorder>,
    ) -> Result<(Sampler, NodeLogs), Error> {
        let find = |_| NodeLogs::find(table.members(), self.fleet.is_some());
        let logs = self.running.as_ref().map_or_default(find);
        Ok((sample(&self.directory, cluster, recorder)?, logs))
    }

    /// Copies those logs into the directory, and returns the panic of each node.
    pub(super) fn read_logs(
        &self,
        logs: &NodeLogs,
        cluster: &Cluster,
        epoch: Duration,
        outcome: &mut Outcome,
    ) -> Vec<Panic> {
        let hide = |line: &str| self.adapter.secrets().hide(line);
        outcome.warnings.extend(logs.save(&self.directory, epoch.into(), hide).err());
        (0..cluster.size()).filter_map(|node| cluster.first_panic(node)).collect()
    }

    /// Removes secrets from the directory, and returns the result or an error.
    pub(super) fn without_secrets(&self, result: Result<Summary, Error>) -> Result<Summary, Error> {
        if !self.directory.exists() {
            return result;
        }
        match (result, self.adapter.erase_secrets(&self.directory)) {
            (result, Ok(())) => result,
            (Err(first), Err(e)) => Err(Error::new(format!("{first}; {e}"))),
            (Ok(_), Err(e)) => Err(e),
        }
    }

    /// Creates the directory, with everything that is needed to repeat the run.
    pub(super) fn make_directory(&self) -> Result<RunDirectory, Error> {
        let failed = |e: io::Error| {
            Error::new(format!("the run directory {}: {e}", self.directory.display()))
        };
        let directory = RunDirectory::make(&self.directory).map_err(failed)?;
        let written = self.fill(&directory).map_err(failed);
        if written.is_err() {
            directory.abandon();
        }
        written.map(|()| directory)
    }

    fn fill(&self, directory: &RunDirectory) -> io::Result<()> {
        directory.write(SEED, &format!("{}\n", self.scenario.seed))?;
        for (name, text) in self.scenario.texts() {
            directory.write(name, &text)?;
        }
        directory.write(RECIPE, &self.recipe.text())?;
        let rehearsal = self.scenario.rehearse(self.adapter.protocol());
        for table in rehearsal.iter().flat_map(|rehearsal| &rehearsal.table.distributions) {
            if let Some(name) = table.file_name() {
                directory.write(name, &table.text())?;
            }
        }
        Ok(())
    }
}

/// Opens the record of events for a run that began at `epoch`.
pub(super) fn open(directory: &RunDirectory, epoch: Duration) -> Result<Arc<Recorder>, Error> {
    directory.fills(EVENTS);
    let path = directory.path();
    let recorder = Recorder::create(path, epoch.into());
    recorder.map(Arc::new).map_err(|e| Error::new(format!("cannot write {}: {e}", path.display())))
}

/// Starts the thread that regularly reads the nodes' roles and the sizes of their logs.
fn sample(
    directory: &Path,
    cluster: &Arc<Cluster>,
    recorder: &Arc<Recorder>,
) -> Result<Sampler, Error> {
    let asked = Arc::clone(cluster);
    let watched = Watched {
        nodes: (0..cluster.size()).map(|i| cluster.name(i).to_owned()).collect(),
        logs: (0..cluster.size()).map(|i| cluster.log(i)).collect(),
        // If followers pass writes on, taking one shows no role.
        view: (!cluster.roles().is_ambiguous())
            .then(|| Box::new(move |i| asked.roles().view(i)) as _),
    };
    Sampler::start(directory, watched, recorder)
        .map_err(|e| Error::new(format!("cannot observe the nodes: {e}")))
}
