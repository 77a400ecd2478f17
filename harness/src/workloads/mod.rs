//! The workloads: what clients do, and how their history is judged.
//!
//! Each directory is one workload, with its generator, its requests, the format of its history and
//! its checker. To add one, implement [`Workload`] in a new directory, and list it in [`ALL`].
//!
//! ```text
//! workload    the trait, and the facts that scenarios, hunts and reports need
//! generator   the random choices of one client; keys: the keys that all clients share
//! requests    from the responses of a system to the result of an operation
//! ```

pub mod append;
pub mod counter;
pub mod files;
mod generator;
pub mod ids;
mod keys;
pub mod lock;
pub mod queue;
pub mod register;
mod requests;
pub mod set;
#[cfg(test)]
pub(crate) mod tests;
pub mod txn;
pub mod watch;
mod workload;

use crate::check::{Budget, Judgement, Verdict, Watch, bank};
use crate::history::{self, Calls};
use crate::{Error, Result};
use raftq_common::keyword::Keyword;
use std::ops::ControlFlow;
use std::path::Path;

pub use generator::{Call, Choices, Generator, Mix, Settings};
pub use keys::{Keys, Skew};
pub use requests::Outcome;
pub use workload::{Description, Durability, Setting, Unit, Workload};

/// Every workload. A hunt tries them in this order.
pub const ALL: &[&dyn Workload] = &[
    &register::Register,
    &set::Set,
    &txn::Txn,
    &watch::Watch,
    &lock::Lock,
    &queue::Queue,
    &append::Append,
    &counter::Counter,
    &files::Files,
    &ids::Ids,
];

/// The workload with this name.
pub fn named(name: Keyword) -> Result<&'static dyn Workload> {
    ALL.iter().copied().find(|workload| workload.name() == name).ok_or_else(|| {
        let known: Vec<String> = ALL.iter().map(|workload| workload.name().to_string()).collect();
        Error::new(format!("unknown workload `{name}`; known are {}", known.join(", ")))
    })
}

/// Reads a history. The path `-` means standard input. Errors contain the file and the line.
pub fn read_history(path: &Path) -> Result<Calls> {
    history::read(path, |name| Ok(named(name).map_err(|e| e.to_string())?.description().format))
}

/// Judges the history in a file.
pub fn judge(path: &Path, budget: Budget) -> Result<Judgement> {
    judge_watched(path, budget, &mut |_| ControlFlow::Continue(()))
}

/// Judges the history in a file and reports progress. If `watch` stops a check, its verdict is
/// undecided.
pub fn judge_watched(path: &Path, budget: Budget, watch: Watch<'_>) -> Result<Judgement> {
    judge_calls(&read_history(path)?, budget, watch)
}

/// Judges a history. Returns an error for an operation that makes no sense in it.
pub fn judge_calls(calls: &Calls, budget: Budget, watch: Watch<'_>) -> Result<Judgement> {
    let mut judgement = match calls.header.workload {
        history::shape::BANK => bank::judge(calls),
        name => named(name)?.check(calls, budget, watch)?,
    };
    let has_evidence = judgement.ledger().passed > 0
        && calls.calls.iter().any(|call| call.kind == history::Kind::Ok);
    let unsure = calls.unsure.as_deref();
    let unsure = unsure.or((!has_evidence).then_some("no operation could be judged"));
    for check in &mut judgement.checks {
        let doubt = calls.header.doubts.get(check.name.word()).map(|why| crate::text::shown(why));
        check.verdict = match (&check.verdict, doubt, unsure) {
            (Verdict::Violated { evidence }, Some(why), _) => {
                Verdict::undecided(format!("{why}. That may explain this: {evidence}"))
            }
            (Verdict::Holds, Some(why), _) => Verdict::undecided(why),
            (Verdict::Holds, None, Some(why)) => Verdict::undecided(why),
            _ => continue,
        };
    }
    Ok(judgement)
}
