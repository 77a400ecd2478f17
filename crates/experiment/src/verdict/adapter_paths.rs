//! The paths of an adapter that were never found: each is a gap, and may explain a violation.

use raftq_common::check::CheckName;
use raftq_harness::adapter::NotFound;
use raftq_results::gap::Gap;
use raftq_results::obligations::{Declared, Obligations};
use raftq_results::run_record::Checked;
use raftq_results::verdicts::CheckVerdict;

/// The gaps of a run or a session. `span` is as in [`Gap::new`].
#[must_use]
pub fn gaps(paths: &[NotFound], span: (f64, f64)) -> Vec<Gap> {
    let mut all = Obligations::default();
    for NotFound { path, cause, .. } in paths {
        let declared = Declared::AdapterPath(path.clone());
        all.declare(declared.clone());
        all.observe(&declared, Err(cause.clone()));
    }
    all.into_gaps(span)
}

/// Makes the violations undecided that a mistake in the adapter may have caused.
pub(super) fn doubt(paths: &[NotFound], checked: &mut [Checked]) {
    for one in checked.iter_mut().filter(|one| one.verdict() == CheckVerdict::Violated) {
        let explaining = paths.iter().find(|path| match one.check {
            CheckName::Invariants => false,
            check if check.is_about_time() || check == CheckName::Processes => path.explains.nodes,
            _ => path.explains.data,
        });
        if let Some(NotFound { cause, .. }) = explaining {
            (one.ledger, one.doubt) = (one.ledger.doubted(), Some(cause.clone()));
            one.detail = format!("{cause}. That may explain this: {}", one.detail);
        }
    }
}
