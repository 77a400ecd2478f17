//! What a fault may destroy in a running cluster, as far as its adapter knows.

use super::{CALL, Following};
use crate::adapter::file::RestartRisk;
use crate::adapter::steps::StatusWatch;
use crate::adapter::{Adapter, NodePlace};
use crate::system::Response;

/// Lasting harm that the restart of a node does.
#[derive(Debug, Clone)]
pub struct Harm {
    /// What it is, for the user.
    pub why: String,
    /// Whether raftq only assumes it, because it cannot ask the node.
    pub is_assumed: bool,
}

impl Adapter {
    /// Why a node would not come back by itself after a restart.
    #[must_use]
    pub fn stays_down(&self, node: Option<&NodePlace>) -> Option<Harm> {
        self.harm(self.inner.file.running.stays_down.as_ref()?, node)
    }

    /// What a node would lose in a restart.
    #[must_use]
    pub fn loses_data(&self, node: Option<&NodePlace>) -> Option<Harm> {
        self.harm(self.inner.file.running.loses_data.as_ref()?, node)
    }

    /// Whether no data expires by a node's clock.
    #[must_use]
    pub fn survives_clocks(&self) -> bool {
        self.inner.file.running.survives_clocks
    }

    fn harm(&self, risk: &RestartRisk, node: Option<&NodePlace>) -> Option<Harm> {
        let asked = risk.unless.as_ref().zip(node).and_then(|(request, node)| {
            let nodes = std::slice::from_ref(node);
            let mut watch = Following::new(self, nodes, 0, StatusWatch::new).ok()?;
            watch.current().and_then(|it| it.request(request, CALL)).ok()
        });
        match asked {
            Some((Response::Done, _)) => None,
            None if risk.unless.is_some() => {
                let why = format!("raftq cannot ask it, and assumes that {}", risk.because);
                Some(Harm { why, is_assumed: true })
            }
            _ => Some(Harm { why: risk.because.clone(), is_assumed: false }),
        }
    }
}
