//! A compiled rule, with its entry in the rule file, for checks that compare rules.

use super::file::RuleEntry;
use super::reach::Reach;
use super::table::Rule;

/// A compiled rule, with its entry in the rule file.
pub(super) struct Compiled<'f> {
    pub(super) entry: &'f RuleEntry,
    pub(super) reach: Reach,
    pub(super) rule: Rule,
}
