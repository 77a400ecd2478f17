//! What every workload provides.

use super::generator::{Call, Generator, Mix};
use super::keys::Keys;
use super::requests::Outcome;
use crate::Result;
use crate::check::{Budget, Judgement, Watch, call_text};
use crate::history::shape::Format;
use crate::history::{self, Calls, Function, Kind};
use crate::system::{Extra, Operation, Session};
use raftq_common::check::CheckName;
use raftq_common::keyword::Keyword;
use std::time::Duration;

/// What clients do, and how their history is judged.
///
/// This workload mostly reads. It takes its requests and its checker from `register`;
/// [`Model`](crate::check::Model) shows how to judge other objects.
///
/// ```
/// use raftq_harness::Result;
/// use raftq_harness::check::{Budget, Judgement, Watch};
/// use raftq_harness::history::Calls;
/// use raftq_harness::history::Function::{Read, Write};
/// use raftq_harness::history::shape::Format;
/// use raftq_harness::system::{Operation, Session};
/// use raftq_harness::workloads::register::Register;
/// use raftq_harness::workloads::{Call, Choices, Description, Generator, Mix, Outcome, Workload};
/// use raftq_harness::workloads::{Keys, Settings, Skew};
/// use std::time::Duration;
///
/// #[derive(Debug)]
/// struct Cache;
///
/// const DESCRIPTION: Description = Description {
///     name: "cache",
///     key_prefix: 'h',
///     format: Format {
///         functions: &[Read, Write],
///         with_result: &[Read],
///         expected: |line| line.value_of(Write),
///     },
///     mix: &[(Read, 9), (Write, 1)],
///     ..Description::USUAL
/// };
///
/// impl Workload for Cache {
///     fn description(&self) -> &'static Description {
///         &DESCRIPTION
///     }
///
///     fn operations(&self, _: &Mix) -> Vec<Operation> {
///         vec![Operation::Read, Operation::Write]
///     }
///
///     fn generator(&self) -> Box<dyn Generator> {
///         Box::new(|choices: &mut Choices<'_>| choices.call_with_value_for(Write))
///     }
///
///     fn request(&self, session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
///         Register.request(session, call, limit)
///     }
///
///     fn check(&self, calls: &Calls, budget: Budget, watch: Watch<'_>) -> Result<Judgement> {
///         Register.check(calls, budget, watch)
///     }
/// }
///
/// let (keys, settings) = (Keys::new("h", 3, Skew(0.0), 100), Settings::new());
/// let mut choices = Choices::new(DESCRIPTION.mix, &keys, &settings, 7, 0);
/// let call = Cache.generator().call(&mut choices);
/// // By default, the final reads cover every key that was used.
/// assert_eq!(Cache.final_calls(&keys), [Call::without_value(Read, call.key)]);
/// ```
pub trait Workload: std::fmt::Debug + Sync {
    /// Its name, its history format and other facts.
    fn description(&self) -> &'static Description;

    /// The `operations` that an adapter needs for these weights.
    fn operations(&self, _mix: &Mix) -> Vec<Operation> {
        Vec::new()
    }

    /// The `extras` that an adapter needs for these weights.
    fn extras(&self, _mix: &Mix) -> Vec<Extra> {
        Vec::new()
    }

    /// The same workload with requests that are made for it. It replaces this one for an adapter
    /// that has its `extras`.
    fn native(&self) -> Option<&'static dyn Workload> {
        None
    }

    /// Creates the generator of one client.
    fn generator(&self) -> Box<dyn Generator>;

    /// Sends the requests of one operation. Returns after about `limit` at the latest.
    fn request(&self, session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome;

    /// The operations that read the final state, after all faults are healed.
    fn final_calls(&self, keys: &Keys) -> Vec<Call> {
        keys.used().into_iter().map(|key| Call::without_value(Function::Read, key)).collect()
    }

    /// An operation of the history as text, with its response or as unknown.
    fn describe(&self, call: &history::Call, answered: bool) -> String {
        call_text(call, answered)
    }

    /// Judges a history. Returns an error for an operation that makes no sense in it.
    fn check(&self, calls: &Calls, budget: Budget, watch: Watch<'_>) -> Result<Judgement>;
}

impl dyn Workload {
    /// Its name in scenarios and histories.
    #[must_use]
    pub fn name(&self) -> Keyword {
        Keyword::new(self.description().name)
    }

    /// Its native form, if `has` all extras of that; or else itself.
    pub fn for_extras(&'static self, has: impl Fn(Extra) -> bool) -> &'static Self {
        self.native().filter(|it| it.extras(&[]).into_iter().all(has)).unwrap_or(self)
    }

    /// Makes one operation. Returns after about `limit` at the latest.
    pub fn perform(&self, session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
        let outcome = self.request(session, call, limit);
        let promise = session.promise().filter(|_| outcome.kind == Kind::Ok);
        Outcome { promise, ..outcome }
    }
}

/// The facts about a workload. Start from [`Description::USUAL`].
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub struct Description {
    /// Its name in scenarios and histories.
    pub name: &'static str,
    /// The letter with which its keys begin. No other workload has it.
    pub key_prefix: char,
    /// The lines of its history.
    pub format: Format,
    /// The functions that a scenario's `mix` may have, with their default weights.
    pub mix: &'static Mix,
    /// Its own keys in a scenario's `load`.
    pub settings: &'static [Setting],
    /// The settings with the number of further clients that only observe, and with how long each of
    /// their operations lasts.
    pub observers: Option<(&'static Setting, &'static Setting)>,
    /// Whether a scenario can have only one load of it, since its clients would see those of
    /// another.
    pub is_exclusive: bool,
    /// Its main check.
    pub check: CheckName,
    /// What the report advises if that check is violated.
    pub advice: &'static str,
    /// How lost writes are found.
    pub durability: Durability,
    /// Whether its check assumes that the monotonic clocks of nodes do not run fast.
    pub needs_true_clocks: bool,
    /// Whether the adapter's `isolation` applies to it.
    pub has_transactions: bool,
    /// The extras with which `replicas` reads its keys from each node; none if only a digest can
    /// compare them.
    pub local_reads: &'static [Extra],
    /// Whether a hunt without a scenario chooses it.
    pub is_hunted: bool,
    /// The weights that a hunt prefers, if the adapter has what they need.
    pub hunt_mix: &'static Mix,
}

impl Description {
    /// What most workloads have. `name`, `key_prefix`, `format` and `mix` have to be set.
    pub const USUAL: Self = Self {
        name: "",
        key_prefix: '?',
        format: Format { functions: &[], with_result: &[], expected: |_| None },
        mix: &[],
        settings: &[],
        observers: None,
        is_exclusive: false,
        check: CheckName::Linearizable,
        advice: "See the contradiction below; zoom to its operations, and check who led and what \
                 was cut just before.",
        durability: Durability::FinalReads,
        needs_true_clocks: false,
        has_transactions: false,
        local_reads: &[],
        is_hunted: true,
        hunt_mix: &[],
    };
}

/// How the lost writes of a workload are found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// Its checker also makes the check `durable`.
    FinalReads,
    /// Its main check finds them.
    MainCheck,
    /// It has no data that could be lost.
    NoData,
}

/// A key in a scenario's `load` that only one workload has.
#[derive(Debug, PartialEq, Eq)]
pub struct Setting {
    /// The key.
    pub key: &'static str,
    /// What it sets, as a sentence for editors and `docs/keys.md`.
    pub about: &'static str,
    /// The kind of its value.
    pub unit: Unit,
    /// Its value if the scenario has none.
    pub default: u64,
}

/// The kind of a setting's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// A number from 1 to this.
    Count(u64),
    /// A duration, in nanoseconds.
    Duration,
}
