//! Clients whose connections begin on the hosts of the fleet.
//!
//! An agent makes each call. Its times are taken here, before the request goes to the agent and
//! after the response has come. So the history has one clock, and each interval in it contains the
//! real one. It is wider by a round trip to the agent, which is as much as times from that host's
//! clock would have to be widened (`clock_offset.rs`).

use super::link::Link;
use crate::messages::{Called, RequestBody, Step};
use raftq_harness::adapter::Adapter;
use raftq_harness::clients::Sessions;
use raftq_harness::cluster::Cluster;
use raftq_harness::system::{Failure, Promise, Request, Response, Session};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// How long the way to an agent and back may take.
const WAY: Duration = Duration::from_secs(1);

/// Opens each connection on the next host.
pub(super) fn sessions(links: Vec<Link>, cluster: &Cluster) -> Sessions {
    let (adapter, places) = (cluster.adapter().clone(), cluster.places().to_vec());
    let opened = AtomicUsize::new(0);
    Arc::new(move |node| {
        let number = opened.fetch_add(1, Ordering::Relaxed);
        let link = links[number % links.len()].clone();
        let (adapter, name) = (adapter.clone(), places[node].name.clone());
        Ok(Box::new(RemoteSession {
            link,
            adapter,
            name,
            number: number as u64,
            node,
            promise: None,
        }))
    })
}

struct RemoteSession {
    link: Link,
    adapter: Adapter,
    /// The name of the node.
    name: String,
    number: u64,
    node: usize,
    promise: Option<Promise>,
}

impl Session for RemoteSession {
    fn call(&mut self, request: &Request, limit: Duration) -> Result<Response, Failure> {
        self.promise = None;
        if self.link.is_lost() {
            return Err(Failure::NotDone(format!("{} was lost", self.link.host)));
        }
        self.adapter.check_up(&self.name)?;
        let call =
            Step::Call { session: self.number, node: self.node, request: request.clone(), limit };
        let called = self.link.ask::<Called>(RequestBody::Experiment(call), limit + WAY);
        let (result, promise) = called.map_err(|e| Failure::Unknown(e.message))?;
        self.promise = promise;
        result
    }

    fn promise(&self) -> Option<Promise> {
        self.promise
    }
}

impl Drop for RemoteSession {
    fn drop(&mut self) {
        self.link.send(RequestBody::Experiment(Step::Close(self.number)));
    }
}
