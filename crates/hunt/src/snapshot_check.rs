//! Whether the hunt's way to a snapshot works with an adapter, for `raftq adapter check`.

use crate::planner::snapshot_run;
use crate::runs::Runs;
use crate::situations;
use crate::space::Space;
use raftq_common::Error;
use raftq_common::file_operations::FileOperation;
use raftq_common::host_fault::Operation;
use raftq_core::wire::Kind;
use raftq_results::stored_run::StoredRun;
use std::path::Path;

/// What shows a snapshot.
#[derive(Debug)]
pub enum Seen {
    /// It was sent to a follower.
    Message,
    /// A node has made a file with `snap` in its path.
    File(FileOperation),
}

/// Keeps a follower away until it needs a snapshot, and returns what has shown one. The run is
/// kept in `out`.
pub fn run(adapter: &str, program: Option<&str>, out: &Path) -> Result<Option<Seen>, Error> {
    let scenario = snapshot_run(&Space::of_program(adapter, program, &[])?);
    let scenario = scenario.ok_or_else(|| Error::new("that needs three nodes"))?;
    let mut runs = Runs::new(out, None)?;
    runs.start((), &scenario)?;
    let ((), ended) = runs.wait().ok_or_else(|| Error::interruption("interrupted"))?;
    let timeline = &ended.result.as_ref().map_err(Error::clone)?.timeline;
    let kinds = situations::of(&ended.run(), &scenario, timeline).kinds;
    let is_snapshot = |it: &&FileOperation| {
        matches!(it.operation, Operation::Create | Operation::Rename) && it.files.contains("snap")
    };
    let mut facts = StoredRun::at(&ended.run()).facts();
    let file =
        facts.find_map(|event| event.fact.disk()?.traced().iter().find(is_snapshot).cloned());
    ended.keep(&out.join("run"))?;
    Ok(kinds.contains(&Kind::Snapshot).then_some(Seen::Message).or(file.map(Seen::File)))
}
