//! Shares and ranges as text, for the table that `lint` shows.

use super::raft_conditions::Bounds;

/// A share of 2^32 as a percentage.
pub(crate) fn percent(share: u64) -> String {
    let shown = format!("{:.6}", share as f64 * 100.0 / 4_294_967_296.0);
    format!("{}%", shown.trim_end_matches('0').trim_end_matches('.'))
}

/// A range of numbers as text.
pub(crate) fn bounds(bounds: Bounds) -> String {
    match (bounds.least, bounds.most) {
        (least, u64::MAX) => format!("{least} or more"),
        (least, most) if least == most => least.to_string(),
        (0, most) => format!("{most} or less"),
        (least, most) => format!("{least} to {most}"),
    }
}

/// A share of 2^32 as a number from 0 to 1.
pub(crate) fn share(of: u64) -> f64 {
    of as f64 / 4_294_967_296.0
}
