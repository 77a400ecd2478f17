//! Requests to a running cluster: each has the user's credentials, and raftq logs in when a node
//! asks for that. A password is sent only after that.

use super::Inner;
use super::connect::{Connection, LoginFields, NoToken, Refusal};
use super::following::Following;
use super::request::RequestSpec;
use super::response::{RawResponse, text_of};
use super::session::{Issuers, NodeSession};
use super::texts::{Expression, Template};
use super::transport::{self, Arguments, Call, Destination};
use crate::Result;
use crate::clock::Deadline;
use crate::error::Context as _;
use crate::system::Failure;
use minijinja::{Value, context};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use ureq::http::{HeaderMap, HeaderName, HeaderValue};

/// The time limit of a login. Servers make the check of a password slow on purpose.
const LOGIN_MAX: Duration = Duration::from_secs(10);

impl NodeSession {
    /// Makes a request and returns the raw response. If the node does not accept raftq, that is a
    /// failure, and `refusal` has the error for the user.
    pub(super) fn ask(
        &mut self,
        ask: &RequestSpec,
        arguments: &Arguments<'_>,
        fields: &Value,
        limit: Duration,
    ) -> Result<RawResponse, Failure> {
        let Some(connection) = self.node.connection.clone() else {
            return self.send(ask, arguments, fields, limit);
        };
        (self.refusal, self.was_denied) = (None, false);
        let deadline = Deadline::after(limit);
        let send = |session: &mut Self, token: Option<&str>, limit| {
            let raw = session.send(ask, arguments, &connection.add_to(token, fields), limit);
            if let Some(refusal) =
                session.transports.get_mut(&ask.way()).and_then(|it| it.refusal())
            {
                session.refuse(&refusal);
            }
            raw
        };
        let token = connection.tokens.of(&self.node.name);
        let mut raw = send(self, token.as_deref(), limit)?;
        let adapter = Arc::clone(&self.adapter);
        if let Some(login) = &connection.fields.login
            && adapter.is_error(&login.when, &raw)
        {
            self.was_denied = true;
            if connection.settings.get("user").and(connection.settings.get("password")).is_none() {
                let refusal = Refusal::Login { response: raw.shown(), hint: String::new() };
                return Err(Failure::NotDone(self.refuse(&refusal)));
            }
            let (node, own, fields) =
                (self.node.clone(), login.clone(), connection.add_to(None, fields));
            let issuers = self.issuers.clone();
            let log_in = move || log_in(&node, &own, &fields, issuers.as_deref());
            let token =
                connection.tokens.renew(&self.node.name, token.as_deref(), deadline, &log_in);
            let token = token.map_err(|why| match why {
                NoToken::Refused(refusal) => Failure::NotDone(self.refuse(&refusal)),
                NoToken::Failed(why) => Failure::NotDone(format!("the login has failed: {why}")),
            })?;
            raw = send(self, Some(&token), deadline.left().max(Duration::from_millis(1)))?;
            if adapter.is_error(&login.when, &raw) {
                return Err(Failure::NotDone(raw.shown()));
            }
        }
        connection.was_answered.fetch_or(raw.is_success, Ordering::Relaxed);
        let denial = adapter.denial(&raw);
        self.was_denied = denial.is_some();
        // A node that forwards a request may have tried it twice.
        denial.map_or(Ok(raw), |it| Err(Failure::Unknown(self.refuse(&it))))
    }

    /// Keeps the error for a refusal, and returns its message.
    pub(super) fn refuse(&mut self, refusal: &Refusal) -> String {
        let explain = |it: &Arc<Connection>| it.explain(&self.node.name, refusal);
        let Some(mut error) = self.node.connection.as_ref().map(explain) else {
            return String::new();
        };
        error.message = self.adapter.secrets.hide(&error.message);
        self.refusal.insert(error).message.clone()
    }
}

impl Issuers {
    /// The first token or refusal. The order is random, so that a node that is cut off does not
    /// hold up every attempt.
    fn log_in(&self, login: &LoginFields) -> Option<Result<String, NoToken>> {
        let mut others: Vec<usize> = (0..self.nodes.len()).filter(|i| *i != self.own).collect();
        fastrand::shuffle(&mut others);
        let attempt = |i| {
            let mut other = Following::new(&self.adapter, &self.nodes, i, NodeSession::new).ok()?;
            let session = other.current().ok()?;
            let fields = session.node.connection.as_ref()?.add_to(None, &session.fields(&[]));
            Some(log_in(&session.node, login, &fields, None))
        };
        others.into_iter().filter_map(attempt).find(|it| !matches!(it, Err(NoToken::Failed(_))))
    }
}

/// Gets a token from a node, over a connection of its own.
fn log_in(
    node: &Destination,
    login: &LoginFields,
    fields: &Value,
    issuers: Option<&Issuers>,
) -> Result<String, NoToken> {
    let call = Call { node, spec: &login.ask, arguments: &[], fields, limit: LOGIN_MAX };
    let raw = transport::open(login.ask.way(), node).call(&call);
    let raw =
        raw.map_err(|(Failure::NotDone(why) | Failure::Unknown(why))| NoToken::Failed(why))?;
    if login.elsewhere.as_ref().is_some_and(|when| node.adapter.is_error(when, &raw))
        && let Some(result) = issuers.and_then(|it| it.log_in(login))
    {
        return result;
    }
    if let Some(refusal) = node.adapter.denial(&raw) {
        return Err(NoToken::Refused(refusal));
    }
    if !raw.is_success {
        return Err(NoToken::Failed(raw.shown()));
    }
    let token = node.adapter.templates.evaluate_part(&login.token.0, &raw.context(fields)).0;
    // This response may have the token in another field, so it is not shown.
    let missing = || NoToken::Failed(format!("its response has no `{}`", login.token.0));
    let token = token.ok().as_ref().and_then(text_of).ok_or_else(missing)?;
    node.adapter.secrets.add_credential(&token);
    Ok(token)
}

impl Inner {
    /// Whether a response is an error of this kind.
    fn is_error(&self, when: &Expression, raw: &RawResponse) -> bool {
        let holds = || self.templates.evaluate_part(&when.0, &raw.context(&context! {})).0;
        !raw.is_success && holds().is_ok_and(|it| it.is_true())
    }

    /// The refusal that a response is, by the adapter or by its driver.
    fn denial(&self, raw: &RawResponse) -> Option<Refusal> {
        if let Some(denied) = raw.line.as_ref().and_then(|line| line.get("denied")?.as_str()) {
            return Some(Refusal::of_driver(denied, raw.shown()));
        }
        let entry = self.file.connect.denied.iter().find(|it| self.is_error(&it.when, raw))?;
        Some(Refusal::Login { response: raw.shown(), hint: entry.hint.clone() })
    }

    /// The headers of every request, those with credentials, and the request's own. Later ones take
    /// precedence.
    pub(super) fn headers(
        &self,
        own: &BTreeMap<String, Template>,
        fields: &Value,
    ) -> Result<HeaderMap> {
        let is_running = || fields.get_attr("connect").is_ok_and(|it| !it.is_undefined());
        let credentials = self.file.connect.headers.iter().filter(|_| is_running());
        let mut headers = HeaderMap::new();
        for (name, template) in self.file.headers.iter().chain(credentials).chain(own) {
            let may_be_missing = || ["kept.", "connect."].iter().any(|it| template.0.contains(it));
            let text = match self.fill(&template.0, fields) {
                // The request that gets a token cannot send it.
                Err(_) if may_be_missing() && !own.contains_key(name) => continue,
                text => text?,
            };
            let unfit = || format!("invalid value for the header `{name}`");
            let mut value = HeaderValue::from_str(&text).context(unfit)?;
            value.set_sensitive(true);
            headers.insert(HeaderName::from_bytes(name.as_bytes()).context(unfit)?, value);
        }
        Ok(headers)
    }
}
