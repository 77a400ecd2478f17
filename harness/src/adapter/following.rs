//! Connections that follow their node to a new address.

use super::{Adapter, NodePlace, Watch};
use crate::Result;
use crate::system::{Failure, NodeStatus};
use std::sync::PoisonError;
use std::time::Duration;

type Open<T> = fn(&Adapter, &[NodePlace], usize) -> Result<T>;

/// A connection that is opened again when its node has another address.
pub(super) struct Following<T> {
    pub(super) adapter: Adapter,
    nodes: Vec<NodePlace>,
    node: usize,
    open: Open<T>,
    pub(super) connection: T,
}

impl<T> Following<T> {
    pub(super) fn new(
        adapter: &Adapter,
        nodes: &[NodePlace],
        node: usize,
        open: Open<T>,
    ) -> Result<Self> {
        let connection = open(adapter, nodes, node)?;
        Ok(Self { adapter: adapter.clone(), nodes: nodes.to_vec(), node, open, connection })
    }

    /// Fails while the address is not known: another program may have the former one.
    pub(super) fn current(&mut self) -> Result<&mut T, Failure> {
        let moved = self.adapter.inner.moved.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let own = &self.nodes[self.node];
        match moved.get(&own.name) {
            Some(None) => return Err(Failure::NotDone("the node is down".into())),
            Some(Some(address)) if *address != own.address => {
                let mut nodes = self.nodes.clone();
                for node in &mut nodes {
                    node.address = moved.get(&node.name).copied().flatten().unwrap_or(node.address);
                }
                let opened = (self.open)(&self.adapter, &nodes, self.node);
                self.connection = opened.map_err(|e| Failure::NotDone(e.to_string()))?;
                self.nodes = nodes;
            }
            _ => {}
        }
        Ok(&mut self.connection)
    }
}

impl<T: Watch> Watch for Following<T> {
    fn status(&mut self, limit: Duration) -> Result<NodeStatus, Failure> {
        self.current()?.status(limit)
    }

    fn takes_write(&mut self, limit: Duration) -> Result<(bool, String), Failure> {
        self.current()?.takes_write(limit)
    }
}
