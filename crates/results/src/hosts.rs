//! The hosts of a run whose nodes were on several.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt::{self, Write as _};

/// One host of a fleet.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct HostOutcome {
    /// The name of the host.
    pub name: String,
    /// The nodes on it.
    pub nodes: Vec<String>,
    /// The largest error of a time that was taken there, in nanoseconds.
    pub clock_error_ns: u64,
    /// The longest time from a change of the rules until it was in force there, in nanoseconds.
    /// Missing if the rules never changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adopted_within_ns: Option<u64>,
    /// When and why the host was lost, if it was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost: Option<String>,
}

impl fmt::Display for HostOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |ns: u64| ns as f64 / 1e6;
        let (nodes, error) = (self.nodes.join(", "), ms(self.clock_error_ns));
        write!(f, "{} ({nodes}): times ±{error:.1} ms", self.name)?;
        if let Some(within) = self.adopted_within_ns {
            write!(f, ", new rules in force within {:.1} ms", ms(within))?;
        }
        f.write_str(if self.lost.is_some() { ", lost" } else { "" })
    }
}

/// A paragraph about these hosts; empty if there are none.
#[must_use]
pub fn text(hosts: &[HostOutcome]) -> String {
    let mut text = String::from(if hosts.is_empty() { "" } else { "\nHosts:\n" });
    for host in hosts {
        let _ = writeln!(text, "  {host}");
    }
    text
}
