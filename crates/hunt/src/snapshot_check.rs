//! Whether the hunt's way to a snapshot works with an adapter, for `raftq adapter check`.

use crate::runs::Runs;
use crate::situations;
use crate::space::Space;
use raftq_common::Error;
use raftq_core::wire::Kind;
use std::path::Path;

/// Keeps a follower away until it needs a snapshot, and returns whether one was sent. The run is
/// kept in `out`.
pub fn is_sent(adapter: &str, out: &Path) -> Result<bool, Error> {
    let scenario = Space::of_adapter(adapter, &[])?.snapshot_run();
    let scenario = scenario.ok_or_else(|| Error::new("that needs three nodes"))?;
    let mut runs = Runs::new(out, None)?;
    runs.start((), &scenario)?;
    let ((), ended) = runs.wait().ok_or_else(|| Error::interruption("interrupted"))?;
    let timeline = &ended.result.as_ref().map_err(Error::clone)?.timeline;
    let kinds = situations::of(&ended.run(), &scenario, timeline).kinds;
    ended.keep(&out.join("run"))?;
    Ok(kinds.contains(&Kind::Snapshot))
}
