//! Calls about the cluster itself: add and remove members, transfer leadership, force snapshots.
//! The section `admin` of an adapter defines which of them the system supports, and `calls` has
//! further ones.

use super::file::{Admin, AdminRequest, AskedNode};
use super::session::NodeSession;
use super::{Adapter, NodePlace, about};
use crate::system::{Failure, Response};
use crate::{Error, Result};
use minijinja::{Value, context};
use raftq_common::keyword::Keyword;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The node that receives a request, and the node that it is about. Nodes are counted from 0.
#[derive(Debug, Clone, Copy)]
pub struct Subject<'s> {
    /// The node that receives the request.
    pub asked: usize,
    /// The node that the request is about.
    pub target: usize,
    /// The ID of `target` as a member, as it last reported it.
    pub member: Option<&'s str>,
}

/// How a node finds its cluster when it is started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Joining {
    /// The nodes that belong to the cluster, this one included, counted from 0.
    pub members: Vec<usize>,
    /// Whether the node was added to a running cluster.
    pub joined: bool,
    /// Whether it runs the release to which the cluster is upgraded.
    pub upgraded: bool,
}

impl Joining {
    /// A new cluster of this size.
    #[must_use]
    pub fn new(nodes: usize) -> Self {
        Self { members: (0..nodes).collect(), joined: false, upgraded: false }
    }
}

impl Adapter {
    fn admin_request(&self, what: Admin) -> Option<&AdminRequest> {
        self.inner.file.admin_requests().find(|it| it.0 == what).map(|it| it.1)
    }

    /// The names of its `calls`.
    pub fn calls(&self) -> impl Iterator<Item = Keyword> {
        self.inner.file.calls.keys().copied()
    }

    /// Whether the adapter defines this request.
    #[must_use]
    pub fn offers(&self, what: Admin) -> bool {
        self.admin_request(what).is_some()
    }

    /// Whether the request goes to the node that it is about, instead of the leader.
    #[must_use]
    pub fn asks_target(&self, what: Admin) -> bool {
        self.admin_request(what).is_some_and(|call| call.at == AskedNode::Target)
    }

    /// Whether the system removes only a node that does not run.
    #[must_use]
    pub fn stops_before_removal(&self) -> bool {
        self.admin_request(Admin::Remove).is_some_and(|call| call.stop_first)
    }

    /// Whether this request adds only a node that runs already.
    #[must_use]
    pub fn starts_before(&self, what: Admin) -> bool {
        self.admin_request(what).is_some_and(|call| call.start_first)
    }

    /// How long a node cannot be added again after this request.
    #[must_use]
    pub fn again_after(&self, what: Admin) -> Duration {
        let time = self.admin_request(what).and_then(|call| call.again_after.as_ref());
        time.map_or(Duration::ZERO, |time| time.0)
    }

    /// Makes such a request once. Returns an error if the adapter does not define the request, or
    /// if it cannot be made.
    pub fn administer(
        &self,
        what: Admin,
        nodes: &[NodePlace],
        subject: Subject<'_>,
        limit: Duration,
    ) -> Result<Result<Response, Failure>> {
        let call = self.admin_request(what);
        let call = call.ok_or_else(|| Error::new(not_offered(self.name(), what)))?;
        let mut session =
            NodeSession::new(self, nodes, subject.asked)?.about(target(nodes, subject));
        // For drivers, which do not use templates.
        let name = ("target", nodes[subject.target].name.as_str().into());
        let member = subject.member.map(|member| ("member", member.into()));
        let arguments: Vec<_> = std::iter::once(name).chain(member).collect();
        let request = what.place().join(".");
        Ok(session.asked(&request, &call.ask, &call.answers, &arguments, limit).map(|it| it.0))
    }
}

/// The error message for a request that the adapter does not define.
fn not_offered(adapter: &str, what: Admin) -> String {
    format!("the adapter {adapter} does not offer `{what}`")
}

/// The node that a request is about, with its ID if it has reported one. A template that uses an
/// unknown ID is an error.
fn target(nodes: &[NodePlace], subject: Subject<'_>) -> Value {
    let target = about(nodes, subject.target);
    match subject.member {
        Some(member) => context! { member, ..target },
        None => target,
    }
}
