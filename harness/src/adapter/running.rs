//! An adapter for a cluster that raftq did not start: its clients follow nodes to new addresses,
//! and keep to keys under a prefix, which are removed afterwards.

mod inspect;
mod risks;
mod store;

pub use inspect::{FAILOVER_WITHIN, HealthReport, Inspector, ListedMember};
pub use risks::Harm;

use super::following::Following;
use super::{Adapter, NodePlace};
use crate::clock::{Deadline, interrupted, pause};
use crate::system::{Extra, Failure, Operation, Promise, Request, Response, Session};
use crate::{Error, Result};
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

/// The extras that concern nothing but their keys. The others compact or hash the whole store, use
/// ids or a queue of their own, or count on being its only writer.
const OWN_KEYS_ONLY: [Extra; 3] = [Extra::Txn, Extra::LocalRead, Extra::LocalList];

/// The time limit of one request while keys are removed, and the pause after a failure.
const CALL: Duration = Duration::from_secs(3);
const STEP: Duration = Duration::from_millis(100);

/// How many keys are removed at a time.
const AT_ONCE: usize = 16;

/// The characters of raftq's keys, and the longest prefix by which a listing is split.
const ALPHABET: &str = "0123456789abcdefghijklmnopqrstuvwxyz/.-_";
const SPLIT_MAX: usize = 48;

/// A prefix that no key has.
const UNUSED: &str = "unused/";

/// The longest name of a directory that is listed.
const DIRECTORY_MAX: usize = 256;

/// Whether to make no further request.
type GivesUp<'a> = &'a (dyn Fn() -> bool + Sync);

/// Whether a key may be removed, by its whole name.
type IsOwn<'a> = &'a (dyn Fn(&str) -> bool + Sync);

impl Adapter {
    /// The same without calls that change the cluster itself, or data of others.
    pub fn for_running_cluster(&self) -> Result<Self> {
        let needed = [Operation::Write, Operation::List, Operation::Remove];
        if let Some(missing) = needed.iter().find(|it| !self.promises().contains_key(it)) {
            return Err(Error::input(format!(
                "the adapter {} has no `{}`; in a running cluster raftq needs `write`, `list` and \
                 `remove`, to remove its keys afterwards; `raftq cut` and `raftq --rules` \
                 write none",
                self.name(),
                missing.word()
            )));
        }
        let mut adapter = self.again();
        let file = &mut Arc::get_mut(&mut adapter.inner).expect("it is new").file;
        file.extras.retain(|extra, _| OWN_KEYS_ONLY.contains(extra));
        file.admin.clear();
        file.calls.clear();
        Ok(adapter)
    }

    /// Puts this before every key that clients use. They see their keys without it.
    #[must_use]
    pub fn with_prefix(self, prefix: &str) -> Self {
        Self { prefix: prefix.to_owned(), ..self }
    }

    /// The node with this name has another address from now on, or none that is known.
    pub fn move_node(&self, name: &str, address: Option<IpAddr>) {
        let mut moved = self.inner.moved.lock().unwrap_or_else(PoisonError::into_inner);
        moved.insert(name.to_owned(), address);
    }

    /// The last address that was given to [`Adapter::move_node`].
    #[must_use]
    pub fn address_of(&self, name: &str) -> Option<IpAddr> {
        *self.inner.moved.lock().unwrap_or_else(PoisonError::into_inner).get(name)?
    }

    /// Shows that a key can be written under the prefix, and will be found again.
    pub fn check_prefix(&self, nodes: &[NodePlace], limit: Duration) -> Result<()> {
        let (key, deadline) = ("first/key".to_owned(), Deadline::after(limit));
        let write = Request::Write { key: key.clone(), value: "1".into() };
        let mut caller = Caller::new(self, nodes, limit, &interrupted);
        caller.call(&write)?;
        while !caller.keys("", Caller::call)?.contains(&key) {
            if deadline.passed() {
                let _ = caller.attempt(&Request::Remove { key });
                return Err(Error::new(format!(
                    "`list` of `{0}` does not return `{0}first/key`, so raftq could not find its \
                     keys again to remove them; if `write` is wrong, it has written another key",
                    self.prefix
                )));
            }
            pause(STEP);
        }
        Ok(())
    }

    /// Removes the keys under the prefix that are `is_own`, and returns how many there were. Gives
    /// up if the cluster does not respond for as long as `timeout`.
    pub fn remove_keys(
        &self,
        nodes: &[NodePlace],
        timeout: Duration,
        gives_up: GivesUp<'_>,
        is_own: IsOwn<'_>,
    ) -> Result<usize> {
        assert!(!self.prefix.is_empty(), "other keys are the user's");
        let mut caller = Caller { is_own, ..Caller::new(self, nodes, timeout, gives_up) };
        let (mut removed, mut deadline) = (0, None);
        loop {
            // This finds a node that responds, so that a listing fails only because of its size.
            caller.call(&list(UNUSED))?;
            let (count, why) = match caller.keys("", Caller::attempt) {
                Ok(keys) => match caller.remove(&keys)? {
                    0 => return Ok(removed.max(caller.remove(&caller.keys_of_other_nodes())?)),
                    count => (count, format!("{count} keys stay after `remove`")),
                },
                // Not every system lists by a part of a name, and the failure may have passed.
                Err(error) => (caller.remove_in_parts("").unwrap_or(0), error.message),
            };
            removed = removed.max(count);
            if deadline.get_or_insert_with(|| Deadline::after(timeout)).passed() {
                return Err(Error::new(why));
            }
        }
    }
}

/// Repeats requests through one node after the other.
struct Caller<'a> {
    adapter: &'a Adapter,
    nodes: &'a [NodePlace],
    /// How long a request is repeated.
    timeout: Duration,
    gives_up: GivesUp<'a>,
    is_own: IsOwn<'a>,
    node: usize,
    session: Option<Box<dyn Session>>,
}

impl<'a> Caller<'a> {
    fn new(
        adapter: &'a Adapter,
        nodes: &'a [NodePlace],
        timeout: Duration,
        gives_up: GivesUp<'a>,
    ) -> Self {
        Self { adapter, nodes, timeout, gives_up, is_own: &|_| false, node: 0, session: None }
    }

    fn attempt(&mut self, request: &Request) -> Result<Response> {
        if (self.gives_up)() {
            return Err(Error::interruption("raftq had to end"));
        }
        let open = || self.adapter.session(self.nodes, self.node);
        let mut session = self.session.take().map_or_else(open, Ok)?;
        let response = session.call(request, CALL);
        self.session = response.is_ok().then_some(session);
        response.map_err(|(Failure::NotDone(why) | Failure::Unknown(why))| {
            let word = request.operation().map_or("", Operation::word);
            let node = &self.nodes[self.node].name;
            Error::new(format!("`{word}` fails, last through {node}: {why}"))
        })
    }

    fn call(&mut self, request: &Request) -> Result<Response> {
        self.repeat(|caller| caller.attempt(request))
    }

    /// Some systems fail to remove a key that is absent, and a stale listing may still have one.
    fn remove_one(&mut self, key: &str) -> Result<()> {
        self.repeat(|caller| {
            caller.attempt(&Request::Remove { key: key.into() }).map(drop).or_else(|error| {
                let read = caller.attempt(&Request::Read { key: key.into() });
                if matches!(read, Ok(Response::Value(None))) { Ok(()) } else { Err(error) }
            })
        })
    }

    fn repeat<T>(&mut self, attempt: impl Fn(&mut Self) -> Result<T>) -> Result<T> {
        let deadline = Deadline::after(self.timeout);
        loop {
            match attempt(self) {
                Err(error) if !error.is_interruption() && !deadline.passed() => pause(STEP),
                result => return result,
            }
            self.adapter.refusal_of_most().map_or(Ok(()), Err)?;
            self.node = (self.node + 1) % self.nodes.len();
        }
    }

    /// All keys with a prefix. Some systems list only one level, and end directories with a slash.
    fn keys(
        &mut self,
        prefix: &str,
        send: fn(&mut Self, &Request) -> Result<Response>,
    ) -> Result<Vec<String>> {
        let Response::Listing(pairs) = send(self, &list(prefix))? else {
            return Err(Error::new("`list` did not return a listing"));
        };
        let mut all = Vec::new();
        for (key, _) in pairs {
            if key.ends_with('/') && (prefix.len() + 1..=DIRECTORY_MAX).contains(&key.len()) {
                all.extend(self.keys(&key, send)?);
            } else {
                all.push(key);
            }
        }
        all.sort();
        all.dedup();
        Ok(all)
    }

    /// What the other nodes list, if a listing may be stale: this node may be behind. Each is asked
    /// once, since it may be down, or never learn of a removal.
    fn keys_of_other_nodes(&self) -> Vec<String> {
        if self.adapter.promises().get(&Operation::List) == Some(&Promise::Linearizable) {
            return Vec::new();
        }
        let all: BTreeSet<String> = std::thread::scope(|scope| {
            let threads = (0..self.nodes.len()).filter(|node| *node != self.node).map(|node| {
                let mut caller = Self { node, session: None, ..*self };
                scope.spawn(move || caller.keys("", Self::attempt).unwrap_or_default())
            });
            let threads: Vec<_> = threads.collect();
            threads.into_iter().flat_map(|one| one.join().expect("requests do not panic")).collect()
        });
        all.into_iter().collect()
    }

    /// Returns their number.
    fn remove(&self, keys: &[String]) -> Result<usize> {
        let is_own = |key: &&String| (self.is_own)(&format!("{}{key}", self.adapter.prefix));
        let keys: Vec<String> = keys.iter().filter(is_own).cloned().collect();
        std::thread::scope(|scope| {
            let threads = keys.chunks(keys.len().div_ceil(AT_ONCE).max(1)).map(|part| {
                let mut caller = Self { session: None, ..*self };
                scope.spawn(move || part.iter().try_for_each(|key| caller.remove_one(key)))
            });
            let threads: Vec<_> = threads.collect();
            threads.into_iter().try_for_each(|one| one.join().expect("requests do not panic"))
        })?;
        Ok(keys.len())
    }

    /// Removes keys that are too large or too many for one listing, by their next character. A key
    /// that equals `prefix` stays until the next listing.
    fn remove_in_parts(&mut self, prefix: &str) -> Result<usize> {
        self.call(&list(UNUSED))?;
        let mut count = 0;
        for longer in ALPHABET.chars().map(|next| format!("{prefix}{next}")) {
            count += match self.keys(&longer, Self::attempt) {
                Ok(keys) => self.remove(&keys)?,
                Err(error) if longer.len() >= SPLIT_MAX => return Err(error),
                Err(_) => self.remove_in_parts(&longer)?,
            };
        }
        Ok(count)
    }
}

fn list(prefix: &str) -> Request {
    Request::List { prefix: prefix.to_owned() }
}

/// Opens a connection to one of the nodes.
impl<T: Session> Session for Following<T> {
    fn call(&mut self, request: &Request, limit: Duration) -> Result<Response, Failure> {
        let request = with_prefix(request.clone(), &self.adapter.prefix);
        let response = self.current()?.call(&request, limit)?;
        let Response::Listing(pairs) = response else { return Ok(response) };
        // An adapter that lists more than it was asked for must not lead to the keys of others.
        let own = |(key, value): (String, String)| {
            Some((key.strip_prefix(&self.adapter.prefix)?.to_owned(), value))
        };
        Ok(Response::Listing(pairs.into_iter().filter_map(own).collect()))
    }

    fn promise(&self) -> Option<Promise> {
        self.connection.promise()
    }
}

fn with_prefix(mut request: Request, prefix: &str) -> Request {
    match &mut request {
        Request::Read { key }
        | Request::Write { key, .. }
        | Request::Cas { key, .. }
        | Request::Create { key, .. }
        | Request::Remove { key }
        | Request::List { prefix: key } => key.insert_str(0, prefix),
        Request::Extra(_, arguments) => prefix_keys(arguments, prefix),
    }
    request
}

fn prefix_keys(arguments: &mut Value, prefix: &str) {
    for (name, value) in arguments.as_object_mut().into_iter().flatten() {
        match (name.as_str(), value) {
            ("key" | "prefix", Value::String(key)) => key.insert_str(0, prefix),
            ("steps", Value::Array(steps)) => {
                for step in steps {
                    prefix_keys(step, prefix);
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adapter::Admin;
    use serde_json::json;

    #[test]
    fn every_key_of_a_transaction_gets_the_prefix() {
        let txn = |key: &str| {
            let steps = json!([{ "f": "read", "key": key }, { "key": key, "value": "key" }]);
            Request::Extra(Extra::Txn, json!({ "steps": steps }))
        };
        assert_eq!(with_prefix(txn("a"), "p/"), txn("p/a"));
    }

    #[test]
    fn nothing_is_left_that_changes_the_cluster_or_the_data_of_others() {
        let etcd = Adapter::load("etcd").and_then(|it| it.for_running_cluster()).expect("it fits");
        assert!(etcd.has(Extra::Txn) && !etcd.has(Extra::CompactAt) && !etcd.has(Extra::Revoke));
        assert!(!etcd.offers(Admin::Remove));
        let queue = Adapter::load("rabbitmq").and_then(|it| it.for_running_cluster());
        assert!(queue.expect_err("it cannot clean up").message.contains("has no `list`"));
    }
}
