//! What is done after the start of a node: the `steps` of an adapter, and then its `prepare`.
//!
//! The thread that queries a node's state does it, and the node has no state until it is done. So
//! whatever waits for a leader also waits for the steps. A cluster that raftq did not start gets
//! none of them, but an experiment there makes those of `running.store.setup`.

use super::file::{Occasion, PlainRequest, Step};
use super::session::NodeSession;
use super::{Adapter, NodePlace, Watch};
use crate::Result;
use crate::clock::Deadline;
use crate::system::{Failure, NodeStatus, Response};
use minijinja::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How far the steps of a cluster are.
#[derive(Debug, Default)]
pub(super) struct Progress(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    kept: BTreeMap<String, Value>,
    /// The same for templates, or none.
    as_value: Option<Value>,
    /// The steps for the whole cluster that are done.
    done: BTreeSet<usize>,
    nodes: BTreeMap<usize, Starts>,
    /// What has failed at the last attempt, for each node that waits for it.
    awaited: BTreeMap<usize, String>,
}

/// How often a node was started, and how often without data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Starts {
    all: u32,
    empty: u32,
    joined: bool,
}

impl Progress {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The values that steps have kept.
    pub(super) fn kept(&self) -> Value {
        self.state().as_value.clone().unwrap_or_else(|| minijinja::context! {})
    }
}

impl Adapter {
    /// Forgets the steps of an earlier cluster.
    pub(crate) fn begin_cluster(&self) {
        *self.inner.progress.state() = State::default();
    }

    /// The step, or `prepare`, that has not succeeded for node `i`.
    pub(crate) fn awaited_step(&self, i: usize) -> Option<String> {
        self.inner.progress.state().awaited.get(&i).cloned()
    }

    /// Makes the steps of node `i` begin again, since it was started.
    pub(crate) fn node_started(&self, i: usize, is_empty: bool, joined: bool) {
        let mut state = self.inner.progress.state();
        let starts = state.nodes.entry(i).or_default();
        *starts = Starts { all: starts.all + 1, empty: starts.empty + u32::from(is_empty), joined };
    }
}

/// Queries the state of a node, after its steps.
#[derive(Debug)]
pub(super) struct StatusWatch {
    session: NodeSession,
    node: usize,
    is_ours: bool,
    has_prefix: bool,
    is_prepared: bool,
    /// For each step, the starts of the node at which it was done last.
    done: Vec<Starts>,
}

impl StatusWatch {
    pub(super) fn new(adapter: &Adapter, nodes: &[NodePlace], node: usize) -> Result<Self> {
        Ok(Self {
            session: NodeSession::new(adapter, nodes, node)?,
            node,
            is_ours: nodes[node].is_ours(),
            has_prefix: !adapter.prefix.is_empty(),
            is_prepared: false,
            done: vec![Starts::default(); adapter.inner.file.steps.len()],
        })
    }

    /// Makes a request. Returns its meaning, and the fields of its response.
    pub(super) fn request(
        &mut self,
        request: &PlainRequest,
        limit: Duration,
    ) -> Result<(Response, Value), Failure> {
        self.session.asked("steps", &request.ask, &request.answers, &[], limit)
    }

    /// The error for the user, if the node did not accept raftq for the last request.
    pub(super) fn take_refusal(&mut self) -> Option<crate::Error> {
        self.session.refusal.take()
    }

    /// Makes a request that has to be `done`. Returns the fields of its response.
    fn attempt(&mut self, request: &PlainRequest, limit: Duration) -> Result<Value, String> {
        match self.request(request, limit) {
            Ok((Response::Done, fields)) => Ok(fields),
            Ok((other, _)) => Err(format!(": it is not `done`, but {other:?}")),
            Err(Failure::NotDone(why) | Failure::Unknown(why)) => {
                Err(format!(" (an attempt may take {limit:?}): {why}"))
            }
        }
    }

    fn step(&mut self, n: usize, step: &Step) -> Result<(), String> {
        let adapter = Arc::clone(&self.session.adapter);
        let state = adapter.progress.state();
        let starts = state.nodes.get(&self.node).copied().unwrap_or_default();
        let is_done = match step.run {
            Occasion::Once => state.done.contains(&n),
            Occasion::FirstStart => self.done[n].empty == starts.empty,
            Occasion::EachStart => self.done[n].all == starts.all,
        };
        drop(state);
        match (starts.all, is_done) {
            (0, _) => return Err(": the node was not started".into()),
            (_, true) => return Ok(()),
            _ if step.run == Occasion::Once && self.node > 0 => {
                return Err(" through the first node".into());
            }
            _ => {}
        }
        self.perform(step, starts.joined)?;
        self.done[n] = starts;
        adapter.progress.state().done.insert(n);
        Ok(())
    }

    /// Makes one attempt at a step, if its condition holds, and keeps its values.
    pub(super) fn perform(&mut self, step: &Step, joined: bool) -> Result<(), String> {
        let adapter = Arc::clone(&self.session.adapter);
        let evaluate = |text: &str, fields: &Value| {
            let value = adapter.templates.evaluate(text, fields);
            value.map_err(|(Failure::NotDone(why) | Failure::Unknown(why))| format!(": {why}"))
        };
        let fields = minijinja::context! { joined, ..self.session.fields(&[]) };
        let holds = step.condition.as_ref().map(|it| evaluate(&it.0, &fields)).transpose()?;
        let mut kept = BTreeMap::new();
        if holds.is_none_or(|it| it.is_true()) {
            let response = self.attempt(&step.request, step.timeout.0)?;
            for (name, expression) in &step.keep {
                let value = evaluate(&expression.0, &response)?;
                if value.is_undefined() || value.is_none() {
                    let text = response.get_attr("text").unwrap_or_default().to_string();
                    let text = super::response::excerpt(&text);
                    return Err(format!(": its response has no `{}`: {text}", expression.0));
                }
                kept.insert(name.clone(), value);
            }
        }
        let mut state = adapter.progress.state();
        state.kept.extend(kept);
        state.as_value = Some(Value::from(state.kept.clone()));
        Ok(())
    }

    /// Makes what is still to be done. The error says what has not succeeded.
    fn catch_up(&mut self, limit: Duration) -> Result<(), String> {
        let adapter = Arc::clone(&self.session.adapter);
        let (progress, node) = (&adapter.progress, self.node);
        let failed = |what: &str, why: String| {
            progress.state().awaited.insert(node, what.into());
            format!("{what} has not succeeded{why}")
        };
        for (n, step) in adapter.file.steps.iter().enumerate() {
            self.step(n, step).map_err(|why| failed(&format!("the step `{}`", step.name), why))?;
        }
        if let Some(prepare) = adapter.file.prepare.as_ref().filter(|_| !self.is_prepared) {
            self.attempt(prepare, limit).map_err(|why| failed("`prepare`", why))?;
            self.is_prepared = true;
            // The driver is not needed any more, unless `status` uses it too.
            self.session.transports.clear();
        }
        progress.state().awaited.remove(&node);
        Ok(())
    }
}

impl Watch for StatusWatch {
    fn status(&mut self, limit: Duration) -> Result<NodeStatus, Failure> {
        let deadline = Deadline::after(limit);
        let done = if self.is_ours { self.catch_up(limit) } else { Ok(()) };
        let adapter = Arc::clone(&self.session.adapter);
        let Some(fields) = adapter.file.status_of(self.is_ours, self.has_prefix) else {
            return done.map(|()| NodeStatus::default()).map_err(Failure::Unknown);
        };
        let status = done.map_err(Failure::Unknown).and_then(|()| {
            self.session.status(fields, deadline.left().max(Duration::from_millis(1)))
        });
        let status = status.map_err(|failure| self.session.hidden(failure));
        let paths = &self.session.adapter.templates.paths;
        paths.attempted("status", status.as_ref().map(|_| &Response::Done));
        status
    }

    fn takes_write(&mut self, limit: Duration) -> Result<(bool, String), Failure> {
        if !self.is_ours {
            return Ok((false, "raftq does not write to a running cluster for that".into()));
        }
        self.session.takes_write(limit)
    }
}
