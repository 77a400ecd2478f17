//! Converts calls to operations on one object, with numbers as values.
//!
//! Calls that certainly had no effect are left out, and so are reads without a response. An unknown
//! operation has no end: it may take effect at any time after it began, or never.

use super::Check;
use super::state::{Action, State, Val};
use crate::history::{Call, Calls, Function, Kind};
use crate::system::{Operation as Asked, Promise};
use crate::text::shown;
use crate::{Error, Result, parallel};
use rustc_hash::FxHashMap;
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::slice::Chunks;

/// What the operations of a workload mean for its objects.
///
/// With this model of a counter, the search finds that a read of 4 cannot follow an addition of 2:
///
/// ```
/// use raftq_harness::check::{self, Action, Budget, Check, Model, Object, State, Val, Values};
/// use raftq_harness::history::{Call, Function};
/// use raftq_harness::workloads::read_history;
/// use std::ops::ControlFlow::Continue;
///
/// struct Sum;
///
/// impl Model<'_> for Sum {
///     fn initial(&self, _: Val) -> State {
///         State::Sum(0)
///     }
///
///     fn nouns(&self) -> (&'static str, &'static str) {
///         ("key", "the counter")
///     }
///
///     fn action(&mut self, call: &Call, _: &mut Values) -> Result<Action, String> {
///         Ok(match call.f {
///             Function::Add => Action::Add(call.asked.as_i64().ok_or("not a number")?),
///             _ => Action::ReadSum(call.answer.as_i64().ok_or("not a number")?),
///         })
///     }
///
///     fn direct_check(&self, _: &[Object<'_>]) -> Option<Check> {
///         None
///     }
/// }
///
/// let file = "tests/histories/a-sum-is-more-than-was-added-violates-counter.jsonl";
/// let calls = read_history(file.as_ref())?;
/// let judgement = check::judge(&calls, &mut Sum, Budget::default(), &mut |_| Continue(()))?;
/// assert_eq!(judgement.checks[0].verdict.to_string(), "violated");
/// # Ok::<(), raftq_harness::Error>(())
/// ```
pub trait Model<'c> {
    /// The state of an object before the first operation. `value` is the initial value of
    /// registers.
    fn initial(&self, value: Val) -> State;

    /// The object that an operation belongs to.
    fn object_of(&self, call: &'c Call) -> &'c str {
        &call.key
    }

    /// What an object with a name is called, and the only one of a history.
    fn nouns(&self) -> (&'static str, &'static str);

    /// The request that a read makes. Promises refer to requests.
    fn read_by(&self, f: Function) -> Asked {
        if f == Function::List { Asked::List } else { Asked::Read }
    }

    /// Converts an operation that may have had an effect, or shows the state. The error says what
    /// is wrong with the operation.
    fn action(&mut self, call: &'c Call, values: &mut Values) -> Result<Action, String>;

    /// The check that needs no search.
    fn direct_check(&self, objects: &[Object<'_>]) -> Option<Check>;
}

/// One operation.
#[derive(Debug, Clone)]
pub(crate) struct Operation<'c> {
    /// What the operation did or observed.
    pub(crate) action: Action,
    /// When it began.
    pub(crate) begin: u64,
    /// When it was answered. `None` if its result is unknown.
    pub(crate) end: Option<u64>,
    /// Whether the system promises that it takes effect between `begin` and `end`.
    pub(crate) judged: bool,
    /// The original call.
    pub(crate) call: &'c Call,
}

/// One object of a history. Objects are checked separately, because nothing is promised across
/// them.
#[derive(Debug, Clone)]
pub struct Object<'c> {
    /// The name for the user, such as `key r3.0`.
    pub(crate) name: String,
    /// The initial state.
    pub(crate) initial: State,
    /// The operations, in order of their beginning.
    pub(crate) operations: Vec<Operation<'c>>,
}

impl<'c> Object<'c> {
    /// The operations for which linearizability is promised.
    pub(crate) fn judged(&self) -> Vec<&Operation<'c>> {
        self.operations.iter().filter(|operation| operation.judged).collect()
    }
}

/// The objects in groups that are worth a thread's while. `None` if one thread is faster.
pub(super) fn batches<'o, 'c>(objects: &'o [Object<'c>]) -> Option<Chunks<'o, Object<'c>>> {
    const OPERATIONS: usize = 1_000;
    let operations: usize = objects.iter().map(|object| object.operations.len()).sum();
    let is_worth_it = objects.len() > 1 && operations > 2 * OPERATIONS && parallel::cores() > 1;
    is_worth_it.then(|| objects.chunks((OPERATIONS * objects.len() / operations).max(1)))
}

/// Splits a history into objects, sorted by name.
pub(crate) fn objects<'c>(calls: &'c Calls, model: &mut dyn Model<'c>) -> Result<Vec<Object<'c>>> {
    let refused = |call: &Call| call.f == Function::Remove && is_refused(call);
    let reports_absence = calls.calls.iter().any(refused);
    let mut values = Values { reports_absence, ..Values::default() };
    let initial = model.initial(values.val(calls.initial.as_ref().unwrap_or(&Value::Null)));
    let (noun, only) = model.nouns();
    let mut objects: BTreeMap<&str, Object<'_>> = BTreeMap::new();
    for call in &calls.calls {
        let reads = matches!(call.f, Function::Read | Function::List);
        let request = if reads { Some(model.read_by(call.f)) } else { conditional(call.f) };
        let promise = call.promise.or_else(|| calls.header.promises.get(&request?).copied());
        let is_empty = match call.kind {
            Kind::Fail => true,
            _ if reads => call.kind != Kind::Ok || promise == Some(Promise::Nothing),
            // A refused change had no effect. Only one with a condition shows the state.
            _ => is_refused(call) && request.is_none(),
        };
        if is_empty {
            continue;
        }
        let action = model.action(call, &mut values);
        let action = action
            .map_err(|e| Error::new(format!("process {} at {}: {e}", call.process, call.begin)))?;
        let name = model.object_of(call);
        let object = objects.entry(name).or_insert_with(|| Object {
            name: if name.is_empty() { only.into() } else { format!("{noun} {}", shown(name)) },
            initial: initial.clone(),
            operations: Vec::new(),
        });
        // Changes are always included, whatever is promised, because reads may depend on them.
        let judged = promise.is_none_or(|p| p == Promise::Linearizable) || !action.only_reads();
        object.operations.push(Operation {
            action,
            begin: call.begin,
            end: if call.kind == Kind::Ok { call.end } else { None },
            judged,
            call,
        });
    }
    Ok(objects.into_values().collect())
}

/// The request of a change that has a condition.
fn conditional(f: Function) -> Option<Asked> {
    use Function::{Add, Append, Cas, List, Make, OfWorkload, Read, Remove, Write};
    match f {
        Cas => Some(Asked::Cas),
        Make => Some(Asked::Create),
        Remove => Some(Asked::Remove),
        Read | List | Write | Append | Add | OfWorkload(_) => None,
    }
}

/// Whether the system responded that the condition of an operation did not hold.
pub(crate) fn is_refused(call: &Call) -> bool {
    call.kind == Kind::Ok && !call.done
}

/// Gives each value of a history a number.
#[derive(Default)]
pub struct Values {
    numbers: FxHashMap<Value, u32>,
    /// The same by their JSON, for the elements of recent reads.
    recent: FxHashMap<Box<str>, u32>,
    reports_absence: bool,
}

impl Values {
    /// Whether a removal that was not refused may have found nothing: its result is unknown, or the
    /// system never reported an absent value in this history.
    pub(crate) fn may_be_absent(&self, removal: &Call) -> bool {
        removal.kind != Kind::Ok || !self.reports_absence
    }

    /// The elements that a read has returned.
    pub(crate) fn elements(&mut self, read: &Call) -> Result<Vec<u32>, String> {
        if !read.answer.is_parsed()
            && let Ok(list) = serde_json::from_str::<Vec<&RawValue>>(&read.answer.text())
        {
            return Ok(list.iter().map(|element| self.number_of_text(element.get())).collect());
        }
        match &*read.answer {
            Value::Null => Ok(Vec::new()),
            Value::Array(list) => Ok(list.iter().map(|element| self.number(element)).collect()),
            other => Err(format!("{other} is no list")),
        }
    }

    fn number_of_text(&mut self, text: &str) -> u32 {
        const RECENT_MAX: usize = 1 << 15;
        if let Some(known) = self.recent.get(text) {
            return *known;
        }
        let number = self.number(&serde_json::from_str(text).expect("valid JSON"));
        if self.recent.len() == RECENT_MAX {
            self.recent.clear();
        }
        self.recent.insert(text.into(), number);
        number
    }

    /// The number of a value, or `None` for null.
    pub(crate) fn val(&mut self, value: &Value) -> Val {
        (!value.is_null()).then(|| self.number(value))
    }

    pub(crate) fn number(&mut self, value: &Value) -> u32 {
        if let Some(known) = self.numbers.get(value) {
            return *known;
        }
        let next = u32::try_from(self.numbers.len()).expect("fewer than 2^32 values");
        *self.numbers.entry(value.clone()).or_insert(next)
    }
}
