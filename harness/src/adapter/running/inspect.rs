//! Asks a node of a running cluster who votes, and how much space it has left.

use super::Following;
use crate::Result;
use crate::adapter::file::{ConfigurationFields, MembersFields};
use crate::adapter::request::RequestSpec;
use crate::adapter::response::text_of;
use crate::adapter::session::NodeSession;
use crate::adapter::texts::Expression;
use crate::adapter::url::Endpoint;
use crate::adapter::{Adapter, NodePlace};
use crate::system::Failure;
use minijinja::{Value, context};
use std::time::Duration;

/// The most members that a list may have.
const LISTED_MAX: usize = 1_024;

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

    /// The bytes that the node can still store. `None` if the adapter cannot read them.
    pub fn free_space(&mut self, limit: Duration) -> Result<Option<u64>, String> {
        let Some(fields) = self.0.adapter.inner.file.running.free_space.clone() else {
            return Ok(None);
        };
        let response = self.ask(&fields.ask, limit)?;
        let bytes = i64::try_from(self.evaluate(&fields.bytes, &response)?);
        let bytes = bytes.map_err(|_| "`running.free_space.bytes` is no whole number")?;
        Ok(Some(bytes.try_into().unwrap_or(0)))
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
