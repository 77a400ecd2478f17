//! Ends a run quickly after Ctrl-C.

use crate::judge::NotJudged;
use raftq_common::Error;
use raftq_common::clock::interrupted;
use raftq_harness::cluster::Cluster;
use std::sync::Arc;

/// After an interruption, kills the cluster's processes before anything waits for its clients: an
/// operation without a response would take until its timeout. Only for nodes that raftq started.
pub(super) struct AbortCallsOnDrop(pub(super) Arc<Cluster>);

impl Drop for AbortCallsOnDrop {
    fn drop(&mut self) {
        if interrupted() {
            self.0.kill_own();
        }
    }
}

impl From<NotJudged> for Error {
    fn from(why: NotJudged) -> Self {
        match why {
            NotJudged::Input(error) => error,
            NotJudged::Interrupted => Self::interruption("interrupted"),
            NotJudged::Failed(why) => Self::new(why),
        }
    }
}
