//! A whole table as text: its rules, and then its steps.

use super::matrix::without_steps;
use crate::rules::table::Table;
use crate::rules::table::steps::Steps;

/// The table as text, ending with a newline.
#[must_use]
pub fn matrix(table: &Table) -> String {
    if table.steps.is_empty() {
        return without_steps(table);
    }
    let (rules, faults) = (table.own_rules().to_vec(), table.own_faults().to_vec());
    let own = Table { rules, faults, steps: Steps::default(), ..table.clone() };
    without_steps(&own).replace("\nnothing is disturbed\n", "") + &super::steps::list(table)
}
