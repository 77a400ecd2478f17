//! Asks a node of a running cluster about that cluster: its voters, its health, its free space.

use super::Following;
use crate::Result;
use crate::adapter::file::{ConfigurationFields, FreeSpaceFields, MembersFields};
use crate::adapter::request::RequestSpec;
use crate::adapter::response::text_of;
use crate::adapter::session::NodeSession;
use crate::adapter::template::Templates;
use crate::adapter::texts::{Expression, Template};
use crate::adapter::url::Endpoint;
use crate::adapter::{Adapter, NodePlace};
use crate::system::{Failure, Response};
use minijinja::{Value, context};
use std::time::Duration;

/// The most members that a list may have.
const LISTED_MAX: usize = 1_024;

/// The most problems, and the most groups, that are read from one node.
const LINES_MAX: usize = 65_536;

/// The time for a failover of a system whose adapter states none.
pub const FAILOVER_WITHIN: Duration = Duration::from_secs(30);

/// An entry in the cluster's own list of members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedMember {
    /// Its name in the system under test.
    pub name: String,
    /// Its id, as its node reports it.
    pub id: Option<String>,
    /// The host and the port at which its peers reach it.
    pub peer: Option<(String, u16)>,
    /// Whether it has a vote.
    pub votes: bool,
    /// Whether the leader hears from it, as far as the list shows that.
    pub is_healthy: bool,
}

/// What a node says about the health of its cluster.
#[derive(Debug, Clone, Default)]
pub struct HealthReport {
    /// What it finds wrong.
    pub problems: Vec<String>,
    /// The Raft groups that it is in, if the system has many.
    pub groups: Vec<String>,
    /// Those that it leads.
    pub led_groups: Vec<String>,
}

/// A connection to one node for such questions.
pub struct Inspector(Following<NodeSession>);

impl Adapter {
    /// Creates that connection to node `i`.
    pub fn inspector(&self, nodes: &[NodePlace], i: usize) -> Result<Inspector> {
        Following::new(self, nodes, i, NodeSession::new).map(Inspector)
    }

    /// Whether the cluster's own list of members can be read.
    #[must_use]
    pub fn lists_members(&self) -> bool {
        self.configuration().is_some()
    }

    /// Whether every node has to give that list. Only a leader need answer `running.configuration`.
    #[must_use]
    pub fn each_node_lists_members(&self) -> bool {
        self.inner.file.members.is_some() && self.inner.file.running.configuration.is_none()
    }

    /// Whether it has a request that needs a quorum.
    #[must_use]
    pub fn asks_for_quorum(&self) -> bool {
        self.inner.file.running.quorum.is_some()
    }

    /// Whether the nodes can be asked what they find wrong.
    #[must_use]
    pub fn asks_for_health(&self) -> bool {
        self.inner.file.running.health.is_some()
    }

    /// The longest time without a commit in a failover.
    #[must_use]
    pub fn failover_within(&self) -> Duration {
        self.inner.file.running.failover_within.map_or(FAILOVER_WITHIN, |it| it.0)
    }

    /// The time within which a new leader may give a learner its vote, if it does that by itself.
    #[must_use]
    pub fn promotes_within(&self) -> Option<Duration> {
        self.inner.file.running.promotes_within.map(|it| it.0)
    }

    /// What a partition can do to the data of clients.
    #[must_use]
    pub fn lasting_effects(&self) -> Option<&str> {
        self.inner.file.running.lasting_effects.as_deref()
    }

    fn configuration(&self) -> Option<ConfigurationFields> {
        let file = &self.inner.file;
        file.running.configuration.clone().or_else(|| file.members.clone().map(Into::into))
    }
}

impl From<MembersFields> for ConfigurationFields {
    fn from(MembersFields { ask, list, name, id, peer, votes, .. }: MembersFields) -> Self {
        Self { ask, list, name, id, peer: Some(peer), votes, healthy: None }
    }
}

impl Inspector {
    /// The members that the node lists. At least one of them votes.
    pub fn members(&mut self, limit: Duration) -> Result<Vec<ListedMember>, String> {
        let all = self.member_list(limit)?;
        if all.iter().any(|member| member.votes) {
            Ok(all)
        } else {
            Err("it lists no voter".into())
        }
    }

    /// The node's list of members, even if it is empty.
    pub fn member_list(&mut self, limit: Duration) -> Result<Vec<ListedMember>, String> {
        let fields = self.0.adapter.configuration().ok_or("the adapter has no `members`")?;
        let (fields, response) = match self.ask(&fields.ask, limit) {
            Ok(response) => (fields, response),
            Err(why) => self.public_members(limit).ok_or(why)?,
        };
        let list = self.evaluate(&fields.list, &response)?;
        if list.len() > Some(LISTED_MAX) {
            return Err(format!("it lists more than {LISTED_MAX} members"));
        }
        let read = |member| self.member(&fields, &context! { member, ..response.clone() });
        list.try_iter().into_iter().flatten().map(read).collect()
    }

    /// The bytes that the node can still store, by each limit that the adapter can read.
    pub fn free_space(&mut self, limit: Duration) -> Vec<Result<u64, String>> {
        let adapter = self.0.adapter.clone();
        let running = &adapter.inner.file.running;
        let all = [&running.free_space, &running.store.free_space].into_iter().flatten();
        all.map(|fields| self.space(fields, limit)).collect()
    }

    fn space(&mut self, fields: &FreeSpaceFields, limit: Duration) -> Result<u64, String> {
        let response = self.ask(&fields.ask, limit)?;
        let bytes = i64::try_from(self.evaluate(&fields.bytes, &response)?);
        let bytes = bytes.map_err(|_| "`bytes` of `free_space` is no whole number")?;
        Ok(bytes.try_into().unwrap_or(0))
    }

    /// Succeeds if a quorum confirms the leader.
    pub fn confirm_quorum(&mut self, limit: Duration) -> Result<(), String> {
        let adapter = self.0.adapter.clone();
        let request = adapter.inner.file.running.quorum.as_ref().ok_or("no `running.quorum`")?;
        let response = self.0.current().and_then(|session| {
            let fields = session.fields(&[]);
            let raw = session.ask(&request.ask, &[], &fields, limit)?;
            let name = "running.quorum";
            let meaning = raw.interpret(name, &request.answers, &fields, &adapter.inner.templates);
            meaning.map(|it| it.answer).map_err(|unusable| raw.failure(unusable))
        });
        match response.map_err(|failure| self.reason(failure))? {
            Response::Done => Ok(()),
            _ => Err("it is refused".into()),
        }
    }

    /// What the node says about the health of its cluster.
    pub fn health(&mut self, limit: Duration) -> Result<HealthReport, String> {
        let adapter = self.0.adapter.clone();
        let fields = adapter.inner.file.running.health.as_ref().ok_or("no `running.health`")?;
        let response = self.ask(&fields.ask, limit)?;
        let lines = |template: Option<&Template>| {
            let lines = template.map(|it| Templates::lines(&it.0, &response)).transpose();
            let lines = lines.map_err(|e| e.message)?.into_iter().flatten().take(LINES_MAX);
            Ok::<_, String>(lines.map(|it| adapter.secrets().hide(&it)).collect())
        };
        Ok(HealthReport {
            problems: lines(Some(&fields.problems))?,
            groups: lines(fields.groups.as_ref())?,
            led_groups: lines(fields.led_groups.as_ref())?,
        })
    }

    /// Whether the last request has failed because raftq may not make it.
    #[must_use]
    pub fn was_denied(&self) -> bool {
        self.0.connection.was_denied
    }

    fn public_members(&mut self, limit: Duration) -> Option<(ConfigurationFields, Value)> {
        let adapter = self.0.adapter.clone();
        let session = self.0.current().ok()?;
        let known = session.fields(&[]);
        let (public, raw) = session.public_members(&adapter, &known, limit)?;
        Some((public.clone().into(), raw.context(&known)))
    }

    fn member(
        &self,
        fields: &ConfigurationFields,
        context: &Value,
    ) -> Result<ListedMember, String> {
        let value = |it: Option<&Expression>| it.map(|it| self.evaluate(it, context)).transpose();
        let text = |it| Ok::<_, String>(value(it)?.as_ref().and_then(text_of));
        let first =
            |it: Value| if it.as_str().is_some() { Some(it) } else { it.get_item_by_index(0).ok() };
        let url = value(fields.peer.as_ref())?.and_then(first).as_ref().and_then(text_of);
        let peer = url.as_deref().and_then(|url| {
            let at = Endpoint::parse(url).ok()?;
            let (host, port) = at.host_and_port();
            Some((host.to_owned(), port))
        });
        let id = text(fields.id.as_ref())?;
        let name = text(Some(&fields.name))?.filter(|name| !name.is_empty()).or(url);
        let votes = value(fields.votes.as_ref())?.is_none_or(|it| it.is_true());
        let is_healthy = value(fields.healthy.as_ref())?.is_none_or(|it| it.is_true());
        Ok(ListedMember { name: name.ok_or("a member has no name")?, id, peer, votes, is_healthy })
    }

    /// Returns the fields of a successful response.
    fn ask(&mut self, request: &RequestSpec, limit: Duration) -> Result<Value, String> {
        let response = self.0.current().and_then(|session| {
            let fields = session.fields(&[]);
            let raw = session.ask(request, &[], &fields, limit)?;
            if raw.is_success { Ok(raw.context(&fields)) } else { Err(raw.unknown()) }
        });
        response.map_err(|failure| self.reason(failure))
    }

    /// A field may be missing in every response, as `isLearner` is, so lookups are not recorded.
    fn evaluate(&self, expression: &Expression, context: &Value) -> Result<Value, String> {
        let (value, _) = self.0.adapter.inner.templates.evaluate_part(&expression.0, context);
        value.map_err(|failure| self.reason(failure))
    }

    fn reason(&self, (Failure::NotDone(why) | Failure::Unknown(why)): Failure) -> String {
        self.0.adapter.secrets().hide(&why)
    }
}
