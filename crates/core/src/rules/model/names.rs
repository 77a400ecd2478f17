//! Which names rules, nodes and groups may have.

/// The name of the clients of an experiment in rules, and in the table.
pub const CLIENTS: &str = "clients";

/// Words that cannot name a node or group: they have a meaning of their own, now or later.
pub(crate) const RESERVED: &[&str] = &[
    "any",
    "rest",
    "leader",
    "followers",
    "candidate",
    "candidates",
    "current",
    "minority",
    "majority",
    "random",
    CLIENTS,
];

/// The longest name of a rule, node or group.
pub(crate) const NAME_MAX: usize = 64;

/// Why a text cannot name a node or group.
pub(crate) fn unfit_name(name: &str) -> Option<&'static str> {
    let fits = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.');
    if name.is_empty() {
        Some("it is empty")
    } else if name.len() > NAME_MAX {
        Some("it is too long")
    } else if !name.chars().all(fits) {
        Some("it has characters other than letters and digits")
    } else if RESERVED.contains(&name) {
        Some("this word has a meaning in rules")
    } else {
        None
    }
}
