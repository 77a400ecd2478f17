//! Where the nodes of a cluster have kept their data.

use super::{Cluster, DiskUse, NodeAction};
use crate::Result;
use raftq_common::text::quoted_paths;
use raftq_core::rules::host_faults::{Observed, WrittenFiles};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

impl Cluster {
    /// What the nodes have written outside their disks so far is no data of the load.
    pub fn begin_load(&self) -> Result<()> {
        (0..self.size()).try_for_each(|i| self.node(i).begin_load())
    }

    /// How node `i` has used its disk from the last call until a power failure, if one came.
    /// Fails if the helper that serves the disk has ended.
    pub fn disk_use(&self, i: usize) -> Result<Option<DiskUse>> {
        self.node(i).disk_use()
    }

    /// Says which two nodes write to the same files, if any do: on real hosts each has its own. Or
    /// else, which node has read a file that looks like data of an earlier run.
    pub fn shared_files(&self) -> Result<Option<String>> {
        let of_node = |i| {
            let observed = self.node(i).ask_about_files(&NodeAction::ListOtherFiles)?;
            Ok(if let Observed::Files(files) = observed { files } else { WrittenFiles::default() })
        };
        let files = (0..self.size()).map(of_node).collect::<Result<Vec<_>>>()?;
        let mut pairs = (0..self.size()).flat_map(|second| (0..second).map(move |i| (i, second)));
        let shared = pairs.find_map(|(first, second)| {
            let (one, other) = (&files[first], &files[second]);
            let paths = quoted_paths(&(&(&one.data & &other.all) | &(&one.all & &other.data)))?;
            Some(format!("{} and {} both write to {paths}", self.name(first), self.name(second)))
        });
        let left_over = || {
            (0..self.size()).find_map(|i| {
                let paths = quoted_paths(&left_over(&files, i, self.name(i)))?;
                Some(format!(
                    "{} has read {paths}, which may be of another run or node",
                    self.name(i)
                ))
            })
        };
        let is_on_one_host = self.holds.is_some();
        Ok(shared.filter(|_| is_on_one_host).or_else(left_over))
    }

    /// See [`NodeAction::ReportOtherFiles`].
    pub fn other_files(&self, i: usize) -> Result<Observed> {
        self.node(i).ask_about_files(&NodeAction::ReportOtherFiles)
    }
}

/// The files that node `i` has found, and whose like another node has written, or, if the path has
/// the node's name, has not found. Programs and settings are there for each node.
fn left_over(files: &[WrittenFiles], i: usize, name: &str) -> BTreeSet<PathBuf> {
    let others = || files.iter().enumerate().filter(|(j, _)| *j != i).map(|(_, it)| it);
    let kinds =
        |paths: &BTreeSet<PathBuf>| -> BTreeSet<_> { paths.iter().map(|it| kind(it)).collect() };
    let written: BTreeSet<String> = others().flat_map(|it| kinds(&it.data)).collect();
    let found: Vec<_> = others().map(|it| kinds(&it.found)).collect();
    let is_left_over = |path: &&PathBuf| {
        let (kind, text) = (kind(path), path.to_string_lossy());
        let is_named = text.split(|c: char| !c.is_alphanumeric()).any(|word| word == name);
        written.contains(&kind) || is_named && found.iter().any(|it| !it.contains(&kind))
    };
    files[i].found.iter().filter(is_left_over).cloned().collect()
}

/// The paths of two nodes differ in numbers: those of their names, addresses and ports.
fn kind(path: &Path) -> String {
    path.to_string_lossy().replace(|c: char| c.is_ascii_digit(), "")
}
