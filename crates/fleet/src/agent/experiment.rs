//! The node and the clients that an experiment has on this host.

use super::{answer, invalid, left, part};
use crate::messages::{Called, Step, error};
use crate::{lock, validate};
use raftq_bus::Reply;
use raftq_common::Error;
use raftq_harness::adapter::{Adapter, NodePlace};
use raftq_harness::cluster::{LocalNode, Machine, NodeAction};
use raftq_harness::system::Session;
use std::collections::hash_map::{Entry, HashMap};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// A client's connection to a node.
type Connection = Arc<Mutex<Box<dyn Session>>>;

pub(super) struct Experiment {
    adapter: Adapter,
    places: Vec<NodePlace>,
    /// That of this host's node.
    own: NodePlace,
    /// `None` after the end.
    node: Mutex<Option<LocalNode>>,
    log: PathBuf,
    sessions: Mutex<HashMap<u64, Connection>>,
}

impl Experiment {
    pub(super) fn new(
        adapter: Adapter,
        places: Vec<NodePlace>,
        node: usize,
        directory: &Path,
    ) -> Self {
        let own = places[node].clone();
        let (mut node, log) = (LocalNode::new(&adapter, &places, node), directory.join("node.log"));
        node.log_to(log.clone());
        Self { adapter, places, own, node: Mutex::new(Some(node)), log, sessions: Mutex::default() }
    }

    pub(super) fn step(&self, step: Step, reply: Option<Reply>) -> Result<(), Error> {
        let nodes = match &step {
            Step::Path(joining) | Step::Act(NodeAction::Start(joining)) => {
                joining.members.as_slice()
            }
            Step::Call { node, .. } => std::slice::from_ref(node),
            _ => &[],
        };
        validate::must(nodes.iter().all(|i| *i < self.places.len()), "a node").map_err(invalid)?;
        match step {
            Step::Path(joining) => {
                let hint = "to test a cluster that runs there already, add --attach instead";
                let path = self.node(|node| {
                    node.path(&joining)
                        .map_err(|missing| Error::with_hint(missing.to_string(), hint))
                });
                answer(reply, &path);
            }
            Step::Program => answer(reply, &self.node(|node| node.program())),
            Step::Act(action) => {
                if let NodeAction::Start(_) = action {
                    self.own.check_unbound()?;
                }
                answer(reply, &self.node(|node| Ok((node.act(&action)?, node.ended()))));
            }
            Step::Log(from) => {
                // First, so that the log of a node that has exited is complete.
                let ended = self.node(|node| Ok(node.ended()))?;
                answer(reply, &Ok((part(&self.log, from)?, ended)));
            }
            Step::Call { session, node, request, limit } => {
                let session = self.session(session, node)?;
                let mut session = lock(&session);
                let called: Called = (session.call(&request, limit), session.promise());
                answer(reply, &Ok(called));
            }
            Step::Close(session) => {
                let closed = lock(&self.sessions).remove(&session);
                // Without the lock, because a driver may take its time to end.
                drop(closed);
            }
        }
        Ok(())
    }

    /// Kills the node, and closes all connections.
    pub(super) fn end(&self) {
        lock(&self.node).take();
        lock(&self.sessions).clear();
    }

    fn node<T>(
        &self,
        work: impl FnOnce(&mut LocalNode) -> raftq_common::Result<T>,
    ) -> Result<T, Error> {
        work(lock(&self.node).as_mut().ok_or_else(left)?).map_err(error)
    }

    fn session(&self, number: u64, node: usize) -> Result<Connection, Error> {
        Ok(match lock(&self.sessions).entry(number) {
            Entry::Occupied(open) => Arc::clone(open.get()),
            Entry::Vacant(place) => {
                let session = self.adapter.session(&self.places, node).map_err(error)?;
                Arc::clone(place.insert(Arc::new(Mutex::new(session))))
            }
        })
    }
}
