//! Copies what the nodes of a running cluster have logged into the directory of a run, in the same
//! form as the logs of nodes that raftq starts: `nodes/NAME.log`, and the index `logs.jsonl`.

use super::runtimes;
use super::site::Site;
use raftq_common::clock::Deadline;
use raftq_common::time::Nanos;
use raftq_core::rules::table::Node;
use raftq_discover::logs::{Line, LogSource, Logged};
use raftq_discover::pinned;
use raftq_kernel::net::container::{self, Container, Runtime};
use raftq_kernel::net::topology;
use raftq_kernel::systemd::service_in;
use raftq_results::directory::LOGS;
use raftq_results::directory::{NODES, is_plain};
use raftq_results::sampler::LogSize;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;
use std::time::Duration;

/// How long the runtimes may take for the logs of all nodes.
const READING_MAX: Duration = Duration::from_secs(5);

/// Lines within this time share an entry of the index.
const RESOLUTION: Nanos = Nanos::from_millis(1);

/// The nodes whose logs a runtime has, by name.
#[derive(Debug, Default)]
pub struct NodeLogs(Vec<(String, LogSource)>);

impl NodeLogs {
    /// Finds out where the logs are. The nodes have to run: at the end some may not.
    #[must_use]
    pub fn find(nodes: &[Node], is_remote: bool) -> Self {
        let sources: Vec<Option<LogSource>> = if is_remote {
            // Of other hosts, only Kubernetes returns logs.
            nodes.iter().map(|node| of_pod(node.container()?.to_owned())).collect()
        } else {
            on_this_host(nodes)
        };
        // A unit or a container with several nodes may have anything else, too.
        let is_own =
            |it: &&LogSource| sources.iter().flatten().filter(|one| one == it).count() == 1;
        let named = nodes.iter().zip(&sources).filter(|(node, _)| is_plain(&node.name));
        let own = named.filter_map(|(node, source)| {
            Some((node.name.clone(), source.as_ref().filter(is_own)?.clone()))
        });
        Self(own.collect())
    }

    /// Writes the logs of a run that began at `epoch`. `hide` removes secrets from a line. A log
    /// that is incomplete says so itself.
    pub fn save(
        &self,
        directory: &Path,
        epoch: Nanos,
        hide: impl Fn(&str) -> String,
    ) -> Result<(), String> {
        if self.0.is_empty() {
            return Ok(());
        }
        let deadline = Deadline::after(READING_MAX);
        let all: Vec<Logged> = std::thread::scope(|scope| {
            let threads =
                self.0.iter().map(|(_, it)| scope.spawn(move || it.read(epoch, deadline)));
            let threads: Vec<_> = threads.collect();
            threads.into_iter().map(|thread| thread.join().unwrap_or_default()).collect()
        });
        let write = || {
            fs::create_dir_all(directory.join(NODES))?;
            let mut index = String::new();
            for ((name, _), Logged { mut lines, missing }) in self.0.iter().zip(all) {
                let end = lines.last().map_or(epoch, |(at, _)| *at);
                lines.extend(missing.map(|why| (end, format!("--- raftq: no further log: {why}"))));
                let log = indexed(name, &lines, epoch, &hide, &mut index);
                replace(&directory.join(NODES).join(format!("{name}.log")), &log)?;
            }
            replace(&directory.join(LOGS), &index)
        };
        write().map_err(|e| format!("the logs of the nodes cannot be written ({e})"))
    }
}

/// Returns the text of a log, and adds its sizes to the index.
fn indexed(
    node: &str,
    lines: &[Line],
    epoch: Nanos,
    hide: impl Fn(&str) -> String,
    index: &mut String,
) -> String {
    let mut log = String::new();
    for together in lines.chunk_by(|one, next| one.0.0 / RESOLUTION.0 == next.0.0 / RESOLUTION.0) {
        log.extend(together.iter().map(|(_, line)| hide(line) + "\n"));
        let (run_ns, bytes) = (together[0].0.saturating_sub(epoch).0, log.len() as u64);
        let size = LogSize { run_ns, node: node.to_owned(), bytes, is_last: false };
        index.extend([serde_json::to_string(&size).unwrap_or_default().as_str(), "\n"]);
    }
    log
}

/// Writes a new file, and never through a link of that name.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    let _ = fs::remove_file(path);
    File::create_new(path)?.write_all(text.as_bytes())
}

fn on_this_host(nodes: &[Node]) -> Vec<Option<LogSource>> {
    let needs_processes = nodes.iter().any(|node| node.container().is_none());
    let plan = needs_processes.then(|| topology::plan(nodes).ok()).flatten();
    let site = plan.map(|plan| Site { nodes: nodes.to_vec(), plan, homes: BTreeMap::new() });
    let of_node = |(i, node): (usize, &Node)| match node.container() {
        Some(_) => runtimes::running(node).and_then(of_container),
        None => of_process(*site.as_ref()?.pids(i).first()?),
    };
    nodes.iter().enumerate().map(of_node).collect()
}

fn of_container(Container { name, id, runtime, .. }: Container) -> Option<LogSource> {
    match runtime {
        Runtime::Client(client) => Some(LogSource::Container { client, id, name }),
        Runtime::Kubernetes => of_pod(name),
    }
}

/// Unless kubectl has found the nodes, its context may be another cluster.
fn of_pod(name: String) -> Option<LogSource> {
    pinned::has_context().then_some(LogSource::Pod(name))
}

fn of_process(pid: u32) -> Option<LogSource> {
    let cgroups = |pid: u32| fs::read_to_string(format!("/proc/{pid}/cgroup")).ok();
    let (theirs, own) = (cgroups(pid)?, cgroups(std::process::id())?);
    // What raftq runs in itself, such as a CI job, is not the node's.
    if theirs == own {
        return None;
    }
    let container = container::id_of(pid)
        .and_then(|id| Container::all().into_iter().find(|container| container.id == id));
    let unit = service_in(&theirs).filter(|unit| Some(*unit) != service_in(&own));
    container.and_then(of_container).or_else(|| Some(LogSource::Unit(unit?.to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_has_no_secret_and_its_index_has_the_times() {
        let line = |us: u64, text: &str| (Nanos(us * 1_000), text.to_owned());
        let lines = [line(5_000, "a"), line(5_900, "token sesame"), line(9_000, "c")];
        let (hide, mut index) = (|line: &str| line.replace("sesame", "***"), String::new());
        let log = indexed("n1", &lines, Nanos::from_millis(1), hide, &mut index);
        assert_eq!(log, "a\ntoken ***\nc\n");
        let sizes = index.lines().map(|it| serde_json::from_str::<LogSize>(it).expect("a size"));
        let sizes: Vec<_> = sizes.map(|size| (size.run_ns, size.bytes)).collect();
        assert_eq!(sizes, [(4_000_000, 12), (8_000_000, 14)]);
    }
}
