//! What raftq works on. Each part is looked up once, so that a `kubectl config use-context` or
//! another cluster at the same URL cannot redirect a raftq that is under way. The runs of a hunt
//! get it in an environment variable, and the removal of keys after a SIGKILL in its record.

use raftq_common::Error;
use raftq_common::text::shown;
use raftq_common::time::Nanos;
use raftq_core::rules::Table;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

const VARIABLE: &str = "RAFTQ_PINNED";

/// Of more rules than this, only the number is said.
const LISTED_MAX: usize = 12;

/// The id of each member, by name, if it has reported one.
pub type Members = BTreeMap<String, Option<String>>;

/// All that was looked up.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Pinned {
    /// The Compose project of the working directory.
    pub(super) project: Option<String>,
    pub(super) context: Option<Context>,
    members: Option<Members>,
}

impl Pinned {
    /// Where the cluster is. Keys are removed there also after its members have changed.
    #[must_use]
    pub fn without_members() -> Self {
        Self { members: None, ..lock().clone() }
    }

    /// Makes it that of this process.
    pub fn restore(&self) {
        lock().clone_from(self);
    }
}

/// A context of kubectl. What it does not have is empty.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Context {
    pub(super) name: String,
    pub(super) server: String,
    pub(super) namespace: String,
}

pub(super) fn lock() -> MutexGuard<'static, Pinned> {
    static PINNED: LazyLock<Mutex<Pinned>> = LazyLock::new(|| {
        let text = std::env::var(VARIABLE).unwrap_or_default();
        Mutex::new(serde_json::from_str(&text).unwrap_or_default())
    });
    PINNED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The environment variable with which another raftq works on the same cluster.
#[must_use]
pub fn variable() -> (String, String) {
    (VARIABLE.into(), serde_json::to_string(&*lock()).unwrap_or_default())
}

/// Whether raftq has found its nodes with kubectl.
#[must_use]
pub fn has_context() -> bool {
    lock().context.is_some()
}

/// The context or the project that raftq has chosen, such as ` in the Compose project shop`.
#[must_use]
pub fn place() -> String {
    let pinned = lock();
    let text = match (pinned.context.as_ref().filter(|it| !it.name.is_empty()), &pinned.project) {
        (Some(context), _) => format!(" in kubectl's context {}", context.name),
        (_, Some(project)) => format!(" in the Compose project {project}"),
        _ => String::new(),
    };
    shown(&text).into_owned()
}

/// What a table will do, to be said before its first fault.
#[must_use]
pub fn plan(table: &Table) -> String {
    let listed = |all: BTreeSet<String>| match all.len() {
        0 => "none".into(),
        1..=LISTED_MAX => Vec::from_iter(all).join(", "),
        count => count.to_string(),
    };
    let rules = table.rules.iter().filter(|it| !it.is_breakpoint());
    let rules = listed(rules.map(|it| format!("`{}`", it.name)).collect());
    let faults = table.faults.iter().filter(|it| it.window.lasts != Some(Nanos::ZERO));
    let faults = listed(faults.map(|it| it.action.name().to_owned()).collect());
    format!("planned{}: rules on packets: {}; faults of nodes: {faults}", place(), shown(&rules))
}

/// Pins the members of the cluster. Fails if it had others before.
pub fn members(now: &Members) -> Result<(), Error> {
    let mut pinned = lock();
    let first = pinned.members.get_or_insert_with(|| now.clone());
    let differs = |name: &&String| match (first.get(*name), now.get(*name)) {
        (Some(Some(one)), Some(Some(other))) => one != other,
        (one, other) => one.is_none() || other.is_none(),
    };
    first.keys().chain(now.keys()).find(differs).map_or(Ok(()), |name| {
        Err(Error::with_hint(
            format!("this is not the cluster that raftq began with: {} has changed", shown(name)),
            "if you mean this one, start raftq again",
        ))
    })
}
