//! Registers that are written once, and read only at the end.
//!
//! Where reads may be stale, they do not show a lost write, and the next write to its key hides it
//! from the final reads. Runs on such a system get this load in addition.

use super::{DESCRIPTION, Register};
use crate::Result;
use crate::check::{Budget, Judgement, Watch};
use crate::history::Calls;
use crate::history::Function::{Read, Write};
use crate::system::{Operation, Session};
use crate::workloads::{Call, Choices, Description, Generator, Keys, Mix, Outcome, Workload};
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The most keys of a client. Then it writes its oldest ones again.
const KEYS_MAX: u64 = 10_000;

/// Writes each key once. Its history is one of `register`.
#[derive(Debug)]
pub struct WrittenOnce;

const ONCE: Description = Description { key_prefix: 'o', mix: &[(Write, 1)], ..DESCRIPTION };

impl Workload for WrittenOnce {
    fn description(&self) -> &'static Description {
        &ONCE
    }

    fn operations(&self, mix: &Mix) -> Vec<Operation> {
        Register.operations(mix)
    }

    fn generator(&self) -> Box<dyn Generator> {
        Box::new(Self)
    }

    fn request(&self, session: &mut dyn Session, call: &Call, limit: Duration) -> Outcome {
        Register.request(session, call, limit)
    }

    fn final_calls(&self, keys: &Keys) -> Vec<Call> {
        acknowledged(keys).iter().map(|key| Call::without_value(Read, key.clone())).collect()
    }

    fn check(&self, calls: &Calls, budget: Budget, watch: Watch<'_>) -> Result<Judgement> {
        Register.check(calls, budget, watch)
    }
}

impl Generator for WrittenOnce {
    fn call(&mut self, choices: &mut Choices<'_>) -> Call {
        let (client, serial) = (choices.client, choices.serial());
        let key = format!("{}{client}.{}", ONCE.key_prefix, serial % KEYS_MAX);
        Call { f: Write, key, value: format!("c{client}.{serial}").into() }
    }

    fn answered(&mut self, keys: &Keys, call: &Call, _: &Value, done: bool) {
        acknowledged(keys).extend(done.then(|| call.key.clone()));
    }
}

fn acknowledged(keys: &Keys) -> MutexGuard<'_, BTreeSet<String>> {
    keys.shared::<Mutex<BTreeSet<String>>>().lock().unwrap_or_else(PoisonError::into_inner)
}
