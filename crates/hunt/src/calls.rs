//! The calls that an adapter lists. Each is a situation, and a fault in the others.

use raftq_common::keyword::Keyword;
use raftq_harness::adapter::{Adapter, Admin};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

const PREFIX: &str = "the call ";

/// The names of the calls, and whether each goes to the node that it is about.
pub(crate) type Calls = BTreeMap<Keyword, bool>;

pub(crate) fn of(adapter: &Adapter) -> Calls {
    adapter.calls().map(|name| (name, adapter.asks_target(Admin::Call(name)))).collect()
}

/// Its name in pairs. Like the other names, that is never freed.
pub(crate) fn label(call: Keyword) -> &'static str {
    static ALL: Mutex<BTreeMap<Keyword, &str>> = Mutex::new(BTreeMap::new());
    let mut all = ALL.lock().unwrap_or_else(PoisonError::into_inner);
    all.entry(call).or_insert_with(|| format!("{PREFIX}{call}").leak())
}

/// The call with this name in pairs.
pub(crate) fn labelled(label: &str) -> Option<Keyword> {
    Keyword::parse(label.strip_prefix(PREFIX)?)
}
