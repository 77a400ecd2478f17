//! The steps from one `heal` to the next, with what they aim at.

use crate::fault::Fault;
use crate::pairs::attempt::Attempt;
use crate::script::Script;
use crate::step::Step;
use std::collections::BTreeSet;

pub(crate) struct Episode {
    /// Its moves or pairs.
    pub(crate) names: Vec<String>,
    /// The goals that its time counts for. An opening has none.
    pub(crate) goals: Vec<String>,
    /// The faults that it needs.
    pub(crate) faults: BTreeSet<Fault>,
    pub(crate) steps: Vec<Step>,
    /// What shows that each pair was reached. A move is reached if all its waits end in time.
    pub(crate) pairs: Vec<Attempt>,
}

impl Episode {
    /// `None` if the cluster does not allow the script.
    pub(crate) fn of(script: Script<'_>, names: Vec<String>) -> Option<Self> {
        let (faults, goals, pairs) = (script.used.clone(), Vec::new(), Vec::new());
        Some(Self { names, goals, faults, steps: script.finish()?, pairs })
    }
}
