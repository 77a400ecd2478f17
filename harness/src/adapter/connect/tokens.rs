//! The token that each node has given for a login. A node may forget it, as etcd does in a restart.
//!
//! A login may take longer than the request that needs it, so it has a thread of its own. All
//! sessions with a node wait for the same one.

use super::refusal::Refusal;
use crate::clock::{Deadline, now, since};
use crate::process::leave_signals_to_others;
use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// After this time another login begins, also if the last one still waits for a lost leader.
const AGAIN: Duration = Duration::from_secs(1);

/// Why a login gave no token.
#[derive(Debug, Clone)]
pub(in crate::adapter) enum NoToken {
    Refused(Refusal),
    Failed(String),
}

/// The logins at all nodes, by their names.
#[derive(Default)]
pub(in crate::adapter) struct Tokens {
    nodes: Mutex<BTreeMap<String, Login>>,
    changed: Condvar,
}

#[derive(Default)]
struct Login {
    token: Option<String>,
    /// When the last attempt began, unless one has succeeded since.
    began: Option<Duration>,
    /// How that attempt ended.
    failure: Option<NoToken>,
}

impl Tokens {
    fn nodes(&self) -> MutexGuard<'_, BTreeMap<String, Login>> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(in crate::adapter) fn of(&self, node: &str) -> Option<String> {
        self.nodes().get(node)?.token.clone()
    }

    /// Waits for another token than the `stale` one.
    pub(in crate::adapter) fn renew(
        self: &Arc<Self>,
        node: &str,
        stale: Option<&str>,
        deadline: Deadline,
        attempt: &(impl FnOnce() -> Result<String, NoToken> + Clone + Send + 'static),
    ) -> Result<String, NoToken> {
        let mut nodes = self.nodes();
        loop {
            let login = nodes.entry(node.to_owned()).or_default();
            if let Some(token) = login.token.as_deref().filter(|it| Some(*it) != stale) {
                return Ok(token.to_owned());
            }
            if login.began.is_none_or(|began| since(began) >= AGAIN) {
                (login.began, login.failure) = (Some(now()), None);
                let (tokens, node, attempt) = (Arc::clone(self), node.to_owned(), attempt.clone());
                let work = move || {
                    leave_signals_to_others();
                    tokens.record(node, attempt());
                };
                let thread = std::thread::Builder::new().name("login".into()).spawn(work);
                thread.map_err(|e| NoToken::Failed(e.to_string()))?;
            }
            if let Some(failure) = &login.failure {
                return Err(failure.clone());
            }
            if deadline.passed() {
                return Err(NoToken::Failed("timeout".into()));
            }
            let woken = self.changed.wait_timeout(nodes, deadline.left().min(AGAIN));
            nodes = woken.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    fn record(&self, node: String, result: Result<String, NoToken>) {
        let mut nodes = self.nodes();
        let login = nodes.entry(node).or_default();
        match result {
            Ok(token) => *login = Login { token: Some(token), ..Login::default() },
            Err(failure) => login.failure = Some(failure),
        }
        self.changed.notify_all();
    }
}
