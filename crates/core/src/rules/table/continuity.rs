//! How a rule of a new table continues one of the table in force.

use crate::time::Nanos;
use serde::{Deserialize, Serialize};

/// What the controller adds to a compiled rule. By default the rule continues the one that has its
/// name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Continuity {
    /// It continues the rule with this id, whatever its name is.
    pub id: Option<u32>,
    /// With another generation it keeps its counters, but its activation ends, and it forgets its
    /// events and that it has triggered a fault.
    pub generation: u32,
    /// Its window begins when the first table with this number of an activation comes into force.
    /// So a table that is late does not shorten the activation.
    pub starts_on_adoption: Option<u32>,
    /// Activations of its window that end by this time are left out.
    pub skips_until: Nanos,
}
