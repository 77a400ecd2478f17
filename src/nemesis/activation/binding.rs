//! Rules that depend on roles: parks them, picks their random nodes, and describes their links.

use crate::packet::LinkId;
use crate::rules::Table;
use crate::rules::table::Window;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The table with every rule that depends on roles parked: it is never active.
#[must_use]
pub fn parked(mut table: Table) -> Table {
    for rule in table.rules.iter_mut().filter(|rule| rule.words.is_some()) {
        rule.window = Window::NEVER;
    }
    table
}

/// The number that selects among nodes when a rule becomes active for the `n`-th time.
#[must_use]
pub fn choice(rule: &str, seed: u64, n: u64) -> u64 {
    xxh3_64_with_seed(rule.as_bytes(), seed ^ n)
}

/// What a rule was bound to, for people; `by` states how the leader is known.
#[must_use]
pub fn shown(who: &[String], by: &str) -> String {
    match who {
        [] => format!("has no links: both sides are the same node{by}"),
        who => format!("bound: {}{by}", who.join(", ")),
    }
}

/// The links of a rule, for people.
#[must_use]
pub fn who(names: &[String], links: &[LinkId]) -> Vec<String> {
    let name = |link: &LinkId| {
        let (from, to) = link.ends(names.len());
        format!("{}>{}", names[usize::from(from.0)], names[usize::from(to.0)])
    };
    links.iter().map(name).collect()
}
