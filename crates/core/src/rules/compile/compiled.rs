//! A compiled rule, with its entry in the rule file, for checks that compare rules.

use crate::rules::file::RuleEntry;
use crate::rules::model::links::Reach;
use crate::rules::table::Rule;

/// A compiled rule, with its entry in the rule file.
pub(crate) struct Compiled<'f> {
    pub(crate) entry: &'f RuleEntry,
    pub(crate) reach: Reach,
    pub(crate) rule: Rule,
}
