//! What a node reports about itself, or shows by taking a write.

use super::Adapter;
use super::file::StatusFields;
use super::request::Way;
use super::response::{NOT_JSON, OUTCOME, RawResponse, Unusable, text_of};
use super::session::NodeSession;
use super::texts::Expression;
use crate::system::{Failure, NodeStatus, Operation, Request, Response};
use minijinja::Value;
use std::sync::Arc;
use std::time::Duration;

/// The key that is written to find the leader. Its value is always the same.
const KEY: &str = "probe/leader";

/// The time limit of such a write. Some leaders commit only with their next heartbeats.
const WRITE_TIMEOUT: Duration = Duration::from_millis(2_500);

/// How raftq finds out which node leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderSource {
    /// The nodes report it.
    Status,
    /// The messages between them show it.
    Wire,
    /// It is the node that takes writes.
    Writes,
}

impl StatusFields {
    /// Whether it shows that a node leads.
    pub(super) fn shows_leader(&self) -> bool {
        self.leads.is_some() || self.leader.is_some() && self.member.is_some()
    }
}

impl Adapter {
    /// The best source that the adapter has.
    #[must_use]
    pub fn leader_source(&self) -> Option<LeaderSource> {
        let reported = self.inner.file.status.as_ref().filter(|it| it.shows_leader());
        (reported.map(|_| LeaderSource::Status))
            .or(self.protocol.map(|_| LeaderSource::Wire))
            .or(self.has_write().then_some(LeaderSource::Writes))
    }

    /// Whether nodes report which leader they follow.
    #[must_use]
    pub fn reports_followed(&self) -> bool {
        self.inner.file.status.as_ref().is_some_and(|it| it.leader.is_some())
    }

    /// Whether it has the operation `write`.
    #[must_use]
    pub fn has_write(&self) -> bool {
        self.inner.file.operations.contains_key(&Operation::Write)
    }

    /// How long it may take to find out whether a node leads.
    #[must_use]
    pub fn status_timeout(&self) -> Duration {
        let file = &self.inner.file;
        let all = [&file.status, &file.running.status, &file.running.store.status];
        let own = all.into_iter().flatten().map(|it| it.timeout.0).max().unwrap_or_default();
        if self.leader_source() == Some(LeaderSource::Status) {
            own
        } else {
            own.max(WRITE_TIMEOUT)
        }
    }
}

impl NodeSession {
    /// A denied request is not repeated while the public one works: it would fill the node's log.
    pub(super) fn status(
        &mut self,
        status: &StatusFields,
        limit: Duration,
    ) -> Result<NodeStatus, Failure> {
        if self.uses_public_status {
            return self.public_status(limit);
        }
        match self.read_status(status, limit) {
            Err(denial) if self.was_denied => self.public_status(limit).or(Err(denial)),
            result => result,
        }
    }

    pub(super) fn public_status(&mut self, limit: Duration) -> Result<NodeStatus, Failure> {
        let adapter = Arc::clone(&self.adapter);
        let Some(public) = &adapter.file.running.public_status else {
            return Err(Failure::NotDone("the adapter has no `running.public_status`".into()));
        };
        let status = self.read_status(public, limit);
        self.uses_public_status = status.is_ok();
        status
    }

    fn read_status(
        &mut self,
        status: &StatusFields,
        limit: Duration,
    ) -> Result<NodeStatus, Failure> {
        let fields = self.fields(&[]);
        let raw = self.ask(&status.ask, &[], &fields, limit)?;
        let context = raw.context(&fields);
        self.check_status(status, &raw, &context)?;
        let value = |expression: &Option<Expression>| {
            let templates = &self.adapter.templates;
            expression.as_ref().map(|it| templates.evaluate(&it.0, &context)).transpose()
        };
        let text = |expression| Ok::<_, Failure>(value(expression)?.as_ref().and_then(text_of));
        let (leader, member) = (text(&status.leader)?, text(&status.member)?);
        let follows_itself = leader.is_some() && leader == member;
        // Systems omit an index of 0, and a missing one only hides a lag.
        let index = status.index.as_ref().and_then(|it| {
            text_of(&self.adapter.templates.evaluate_part(&it.0, &context).0.ok()?)?.parse().ok()
        });
        Ok(NodeStatus {
            index,
            leads: value(&status.leads)?.map_or(follows_itself, |it| it.is_true()),
            leader,
            member,
            term: text(&status.term)?.and_then(|term| term.parse().ok()),
            response: self.adapter.secrets.hide(&raw.shown()),
        })
    }

    /// A response that reports an error is a status if it has what the adapter looks at.
    fn check_status(
        &self,
        status: &StatusFields,
        raw: &RawResponse,
        context: &Value,
    ) -> Result<(), Failure> {
        let Some(first) = status.leads.as_ref().or(status.leader.as_ref()) else {
            return if raw.is_success { Ok(()) } else { Err(raw.unknown()) };
        };
        let (_, evaluation) = self.adapter.templates.evaluate_part(&first.0, context);
        let lacks_body = raw.body.is_none() && evaluation.uses(&["body"]);
        let has_all = !lacks_body && evaluation.lookups.iter().all(|it| it.is_found);
        // The output of a program that has failed may not be from the node.
        let is_meant = evaluation.uses(&OUTCOME) || (has_all && status.ask.way() == Way::Http);
        match raw.is_success {
            true if lacks_body => Err(raw.failure(Unusable::Unfit(Some(NOT_JSON.into())))),
            false if !is_meant => Err(raw.unknown()),
            _ => Ok(()),
        }
    }

    pub(super) fn takes_write(&mut self, limit: Duration) -> Result<(bool, String), Failure> {
        let write = Request::Write { key: KEY.into(), value: "1".into() };
        match self.request(&write, limit).map_err(|failure| self.hidden(failure)) {
            Ok(it) => Ok((it.answer == Response::Done, format!("a write: {:?}", it.answer))),
            Err(failure) if !self.was_sent => Err(failure),
            Err(Failure::NotDone(why) | Failure::Unknown(why)) => {
                Ok((false, format!("a write: {why}")))
            }
        }
    }
}
