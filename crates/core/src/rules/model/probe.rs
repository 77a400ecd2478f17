//! The user's probe: a request that shows whether the application works.

use crate::time::Nanos;

/// What is called.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProbeTarget {
    /// A GET request, which succeeds with a status of 2xx.
    Url(String),
    /// A line for `sh -c`, which succeeds with exit code 0.
    Command(String),
}

/// A probe, and the limit that applies to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    /// What is called.
    pub target: ProbeTarget,
    /// The time after which a request has failed.
    pub timeout: Nanos,
    /// The pause between a response and the next request.
    pub every: Nanos,
    /// The longest time for which the application may be down.
    pub max_downtime: Option<Nanos>,
}

impl ProbeTarget {
    /// A URL if the text begins like one, and else a command. An empty command is rejected, since
    /// it would always succeed.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let text = text.trim();
        match text.split_once("://").map(|(scheme, _)| scheme.to_ascii_lowercase()).as_deref() {
            Some("http" | "https") => Ok(Self::Url(text.to_owned())),
            _ if text.is_empty() => Err("the probe is empty"),
            _ => Ok(Self::Command(text.to_owned())),
        }
    }
}

impl Probe {
    /// A probe with the default times, and without a limit.
    #[must_use]
    pub const fn new(target: ProbeTarget) -> Self {
        let (timeout, every) = (Nanos::from_secs(5), Nanos::from_millis(100));
        Self { target, timeout, every, max_downtime: None }
    }
}
