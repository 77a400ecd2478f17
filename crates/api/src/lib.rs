//! What a running raftq and its clients share. `docs/openapi.yaml` describes the API.
//!
//! ```text
//! snapshot.rs   the document that the live view shows
//! client.rs     finds a running raftq, and sends requests to its control socket
//! ```

pub mod client;
pub mod snapshot;

use serde::{Deserialize, Serialize};

/// The content type of rule files.
pub const YAML: &str = "application/yaml";

/// The content type of everything else.
pub const JSON: &str = "application/json";

/// The state that a rule is switched to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum To {
    /// Active from now on.
    On,
    /// Not active.
    Off,
    /// As the rule file specifies.
    Auto,
}

impl To {
    /// The word for it in requests and responses.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::On => "on",
            Self::Off => "off",
            Self::Auto => "auto",
        }
    }
}
