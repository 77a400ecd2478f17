//! The commands of clients, and their effect on the keys.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

pub(crate) type Keys = BTreeMap<String, String>;

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "lowercase")]
pub(crate) enum Command {
    Read { key: String },
    List { key: String },
    Write { key: String, value: String },
    Create { key: String, value: String },
    Cas { key: String, value: String, expect: Option<String> },
    Remove { key: String, expect: Option<String> },
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Reply {
    done: bool,
    /// The value of the key before the command ran.
    value: Option<String>,
    keys: Vec<Pair>,
}

#[derive(Serialize, Deserialize)]
struct Pair {
    key: String,
    value: String,
}

impl Command {
    pub(crate) fn run(self, keys: &mut Keys) -> Reply {
        let (done, key, new) = match self {
            Self::Read { key } => {
                return Reply { done: true, value: keys.get(&key).cloned(), keys: Vec::new() };
            }
            Self::List { key: prefix } => {
                let found = keys.range(prefix.clone()..).take_while(|p| p.0.starts_with(&prefix));
                let pairs = found.map(|(k, v)| Pair { key: k.clone(), value: v.clone() });
                return Reply { done: true, value: None, keys: pairs.collect() };
            }
            Self::Write { key, value } => (true, key, Some(value)),
            Self::Create { key, value } => (!keys.contains_key(&key), key, Some(value)),
            Self::Cas { key, value, expect } => {
                (keys.get(&key) == expect.as_ref(), key, Some(value))
            }
            Self::Remove { key, expect } => {
                (keys.get(&key).is_some_and(|old| expect.is_none_or(|e| e == *old)), key, None)
            }
        };
        let value = match (done, new) {
            (false, _) => keys.get(&key).cloned(),
            (true, Some(new)) => keys.insert(key, new),
            (true, None) => keys.remove(&key),
        };
        Reply { done, value, keys: Vec::new() }
    }
}
