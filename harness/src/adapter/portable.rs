//! An adapter on its way to another host.

use super::{Adapter, ChosenSettings};
use crate::Result;
use raftq_common::host_fault::DiskPlan;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// An adapter as it is sent to another host. That host finds programs, secrets and certificates
/// itself.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Portable {
    pub(super) name: String,
    pub(super) text: String,
    pub(super) origin: PathBuf,
    pub(super) variants: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) program: Option<String>,
    pub(super) extra: Vec<String>,
    #[serde(default)]
    pub(super) settings: ChosenSettings,
    pub(super) disk: Option<DiskPlan>,
    #[serde(default)]
    pub(super) watches_files: bool,
    pub(super) upgrade: Option<String>,
}

impl Portable {
    /// Loads the adapter on this host.
    pub fn load(&self) -> Result<Adapter> {
        let variants: Vec<&str> = self.variants.iter().map(String::as_str).collect();
        let adapter = Adapter::read(&self.text, &self.origin, &self.name, &variants)?;
        let adapter = adapter.with_program(self.program.as_deref())?;
        let adapter = adapter.with_upgrade(self.upgrade.as_deref())?;
        Ok(Adapter {
            disk: self.disk,
            watches_files: self.watches_files,
            ..adapter.with_extra(&self.extra).with_settings(&self.settings)?
        })
    }
}

impl Adapter {
    /// The adapter, to be sent to another host.
    #[must_use]
    pub fn portable(&self) -> Portable {
        let upgrade = self.upgrade.as_ref().and_then(|it| it.source.variants.last().cloned());
        Portable {
            upgrade,
            extra: self.extra.clone(),
            settings: self.settings.clone(),
            disk: self.disk,
            watches_files: self.watches_files,
            ..self.inner.source.clone()
        }
    }
}
