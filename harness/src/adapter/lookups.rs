//! Records which fields an expression looks up, and whether they exist.
//!
//! The values are observed, not the text of the expression. So loops, filters such as `selectattr`
//! and functions are covered, and a branch that was not taken looks up nothing.

use minijinja::Value;
use minijinja::value::{Enumerator, Object, ObjectRepr, ValueKind};
use std::sync::{Arc, Mutex, PoisonError, Weak};

/// How many fields of a map are compared with a name that is missing.
const COMPARED_MAX: usize = 64;

/// In a path, a name that is computed, as in `body[key]`.
const COMPUTED: &str = "*";

/// A field that an expression has looked up.
#[derive(Debug)]
pub(super) struct Lookup {
    /// Its path, such as `body.kvs[].value`.
    pub(super) path: String,
    pub(super) is_found: bool,
    /// If it is missing, the path of a field next to it with nearly its name.
    pub(super) similar: Option<String>,
}

#[derive(Debug)]
struct Log {
    expression: String,
    lookups: Mutex<Vec<Lookup>>,
}

/// Calls `evaluate` with the context of an expression, and also returns what it has looked up.
pub(super) fn observe<T>(
    expression: &str,
    context: &Value,
    evaluate: impl FnOnce(&Value) -> T,
) -> (T, Vec<Lookup>) {
    let log = Arc::new(Log { expression: expression.to_owned(), lookups: Mutex::default() });
    let root = Observed { value: context.clone(), path: String::new(), log: Arc::downgrade(&log) };
    let result = evaluate(&Value::from_object(root));
    let mut lookups = log.lookups.lock().unwrap_or_else(PoisonError::into_inner);
    (result, std::mem::take(&mut *lookups))
}

/// A map or a list that reports lookups until the evaluation ends.
#[derive(Debug)]
struct Observed {
    value: Value,
    path: String,
    log: Weak<Log>,
}

impl Observed {
    fn child(&self, value: Value, path: impl FnOnce() -> String) -> Value {
        if !matches!(value.kind(), ValueKind::Map | ValueKind::Seq) {
            return value;
        }
        Value::from_object(Self { value, path: path(), log: Weak::clone(&self.log) })
    }

    fn path_of(&self, name: &str) -> String {
        if self.path.is_empty() { name.to_owned() } else { [&self.path, ".", name].concat() }
    }

    fn similar(&self, name: &str) -> Option<String> {
        let plain = |name: &str| name.replace(['_', '-'], "").to_lowercase();
        let (wanted, mut keys) = (plain(name), self.value.try_iter().ok()?.take(COMPARED_MAX));
        keys.find_map(|key| {
            let key = key.as_str().filter(|key| *key != name && key.len() <= 2 * name.len())?;
            let typos_max = usize::from(wanted.len() > 2);
            (strsim::osa_distance(&wanted, &plain(key)) <= typos_max).then(|| self.path_of(key))
        })
    }
}

impl Object for Observed {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        if self.value.kind() == ValueKind::Seq { ObjectRepr::Seq } else { ObjectRepr::Map }
    }

    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let value = self.value.get_item(key).ok().filter(|value| !value.is_undefined());
        let Some(log) = self.log.upgrade() else { return value };
        let Some(name) = key.as_str() else {
            return Some(self.child(value?, || format!("{}[]", self.path)));
        };
        let name = if log.expression.contains(name) { name } else { COMPUTED };
        let (path, is_found) = (self.path_of(name), value.is_some());
        let similar = if is_found { None } else { self.similar(name) };
        let mut lookups = log.lookups.lock().unwrap_or_else(PoisonError::into_inner);
        match lookups.iter_mut().find(|known| known.path == path) {
            Some(known) => known.is_found |= is_found,
            None => lookups.push(Lookup { path: path.clone(), is_found, similar }),
        }
        Some(self.child(value?, || path))
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        match self.repr() {
            ObjectRepr::Seq => Enumerator::Seq(self.value.len().unwrap_or_default()),
            _ => Enumerator::Values(self.value.try_iter().into_iter().flatten().collect()),
        }
    }

    fn enumerator_len(self: &Arc<Self>) -> Option<usize> {
        self.value.len()
    }
}
