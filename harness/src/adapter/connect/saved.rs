//! The login that a system's own client has saved, such as `~/.vault-token`.
//!
//! It may belong to another cluster than the one that raftq has found. So it is used only if the
//! user asks for it, and a refused login says how.

use super::Settings;
use super::fields::SavedLoginFields;
use crate::adapter::secret::read_file;
use crate::adapter::trust::{Trust, sudo_user};
use crate::text::shown;
use crate::{Error, Result};
use serde_json::Value;
use std::path::PathBuf;

/// The selected file, which need not exist.
pub(super) struct SavedLogin<'f> {
    fields: &'f SavedLoginFields,
    home: PathBuf,
    pub(super) path: PathBuf,
    /// Whether a variable has selected it.
    pub(super) is_named: bool,
}

impl<'f> SavedLogin<'f> {
    pub(super) fn find(
        fields: &'f SavedLoginFields,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Option<Self> {
        let of_caller = variable("SUDO_USER").and_then(|_| sudo_user()).map(|it| it.home);
        let home = of_caller.or_else(|| variable("HOME").map(Into::into))?;
        let named = fields.name_variable.as_deref().and_then(&variable).filter(|it| !it.is_empty());
        let selected = || read_file(&home.join(fields.name_file.as_ref()?)).ok();
        let name = named.clone().or_else(selected).unwrap_or("*".into());
        let path = home.join(fields.file.replace('*', name.trim()));
        Some(Self { fields, home, path, is_named: named.is_some() })
    }

    /// Errors quote nothing of the file.
    pub(super) fn read(&self) -> Result<Settings> {
        let wrong = |why: String| Error::input(format!("the saved login: {}", shown(&why)));
        let name = self.path.display().to_string();
        Trust::of_process().check(&self.home, &self.path).map_err(wrong)?;
        if self.fields.keys.is_empty() {
            return Settings::of([("token_file".into(), name)], &self.home);
        }
        let text = read_file(&self.path).map_err(|e| wrong(e.message))?;
        let all: Value =
            serde_json::from_str(&text).map_err(|_| wrong(format!("{name} is not JSON")))?;
        let setting = |(key, setting): (&String, &String)| {
            let value = all[key].as_str().filter(|it| !it.is_empty())?;
            let in_home = value.strip_prefix("~/").filter(|it| self.home.join(it).exists());
            Some((setting.clone(), in_home.unwrap_or(value).to_owned()))
        };
        Settings::of(self.fields.keys.iter().filter_map(setting), &self.home)
    }
}
