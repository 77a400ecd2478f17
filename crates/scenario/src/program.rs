//! Which adapter and which binary a scenario runs: those of its file, or of the command line.

use crate::Replacements;
use crate::file::ClusterFields;
use raftq_harness::adapter::{keeps_program, of_scenario};
use std::path::{Path, PathBuf};

impl ClusterFields {
    /// The adapter with its variants, and the binary that replaces the adapter's.
    pub(super) fn adapter_and_program(
        &self,
        scenario: &Path,
        replace: &Replacements,
    ) -> (String, Option<String>) {
        let variant = self.variant.as_ref().map_or_default(|variant| format!(":{variant}"));
        let written = self.adapter.value.clone() + &variant;
        let keeps = |used: &str| keeps_program(&of_scenario(&written, scenario), used);
        let own = self.program.as_deref().filter(|_| replace.adapter.as_deref().is_none_or(keeps));
        let program = replace.program.clone().or_else(|| Some(locate(own?, scenario)));
        // The variant belongs to the adapter of the file, not to that of the command line.
        (replace.adapter.clone().unwrap_or(written), program)
    }
}

/// A path starts at the working directory, or else at the scenario's. A plain name is for the PATH.
fn locate(program: &str, scenario: &Path) -> String {
    let both = [PathBuf::from(program), scenario.with_file_name("").join(program)];
    let found = both.into_iter().find(|path| program.contains('/') && path.is_file());
    let found = found.and_then(|path| std::path::absolute(path).ok());
    found.map_or_else(|| program.to_owned(), |path| path.display().to_string())
}
