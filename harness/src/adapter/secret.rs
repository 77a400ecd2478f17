//! Secrets of an adapter, from the environment or a file. Templates can use them, and they are
//! never shown.
//!
//! ```yaml
//! secrets: { token: { env: KVD_TOKEN }, password: { file: password.txt } }
//! headers: { Authorization: "Bearer {{ secret.token }}" }
//! ```
//!
//! Everything that raftq reports about a response goes through [`Secrets::hide`] first, and so do
//! the nodes' logs (`log.rs`). Other files in a run's directory that may contain secrets, such as
//! recorded packets, are overwritten in place at the end of the run ([`Secrets::erase_in`]).

use crate::error::Context;
use crate::{Error, Result, input, text};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, OpenOptions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::Path;
use std::sync::{PoisonError, RwLock};

/// What is shown instead of a secret.
const HIDDEN: &str = "***";

/// The shortest prefix of a secret that is hidden at the end of a truncated text.
const PART: usize = 4;

/// The shortest word of a filled template that is treated as an encoded secret.
const ENCODED: usize = 8;

/// The largest size of a file with a secret.
const SECRET_MAX: u64 = 1 << 20;

/// The most texts that are hidden. Each secret needs up to four.
const FORMS_MAX: usize = 256;

/// How many bytes of a file are searched at a time.
const BLOCK: usize = 1 << 20;

/// Where a secret comes from.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[schemars(extend("oneOf" = [{ "required": ["env"] }, { "required": ["file"] }]))]
pub(super) struct SecretFields {
    /// An environment variable.
    env: Option<String>,
    /// A file, relative to the adapter file. A line break at its end is ignored.
    file: Option<String>,
}

impl SecretFields {
    /// Reads the secret. Errors do not contain it.
    fn read(&self, directory: &Path) -> Result<String> {
        let (value, from) = match (&self.env, &self.file) {
            (Some(name), _) => {
                let value = std::env::var_os(name).ok_or_else(|| {
                    Error::new(format!(
                        "the environment variable {name} is not set; sudo passes it on only with \
                         --preserve-env={name}"
                    ))
                })?;
                let value = value.into_string();
                let not_text = |_| Error::new(format!("the variable {name} is not text"));
                (value.map_err(not_text)?, format!("the environment variable {name}"))
            }
            (None, Some(file)) => return read_file(&directory.join(file)),
            (None, None) => return Err(Error::new("it needs `env` or `file`")),
        };
        if value.trim().is_empty() {
            return Err(Error::new(format!("{from} is empty")));
        }
        Ok(value)
    }
}

/// Reads a file with a secret. A line break at its end is ignored.
pub(super) fn read_file(path: &Path) -> Result<String> {
    let name = || path.display().to_string();
    let value = text::decode(input::read(path, SECRET_MAX).context(name)?).context(name)?;
    if value.trim().is_empty() {
        return Err(Error::new(format!("{} is empty", name())));
    }
    Ok(value.trim_end_matches(['\r', '\n']).to_owned())
}

/// All secrets of an adapter.
#[derive(Default)]
pub struct Secrets {
    values: BTreeMap<String, String>,
    /// Every text that reveals a secret, the longest first.
    forms: RwLock<Vec<String>>,
}

impl Secrets {
    /// Reads all secrets. Returns each error with the name of its secret.
    pub(super) fn read(
        fields: &BTreeMap<String, SecretFields>,
        directory: &Path,
    ) -> Result<Self, Vec<(String, Error)>> {
        let (mut secrets, mut wrong) = (Self::default(), Vec::new());
        for (name, from) in fields {
            match from.read(directory) {
                Ok(value) => {
                    secrets.add(&value);
                    secrets.values.insert(name.clone(), value);
                }
                Err(why) => wrong.push((name.clone(), why)),
            }
        }
        if wrong.is_empty() { Ok(secrets) } else { Err(wrong) }
    }

    /// The secrets by name, for templates.
    pub(super) fn values(&self) -> &BTreeMap<String, String> {
        &self.values
    }

    /// Hides this text and its usual encodings from now on.
    fn add(&self, secret: &str) {
        let json = serde_json::Value::from(secret).to_string();
        let percent = utf8_percent_encode(secret, NON_ALPHANUMERIC).to_string();
        let mut forms = self.forms.write().unwrap_or_else(PoisonError::into_inner);
        for form in [secret, json.trim_matches('"'), &percent, &BASE64_STANDARD.encode(secret)] {
            if !form.is_empty() && forms.len() < FORMS_MAX && !forms.iter().any(|it| it == form) {
                forms.push(form.to_owned());
            }
        }
        forms.sort_by_key(|form| std::cmp::Reverse(form.len()));
    }

    /// Hides a password or a token of a running cluster, unless it is so short that it is in any
    /// text. Peers may exchange only a part of a token, as those of etcd do.
    pub(super) fn add_credential(&self, secret: &str) {
        if secret.len() >= PART {
            self.add(secret);
            secret.split('.').filter(|part| part.len() >= 2 * ENCODED).for_each(|it| self.add(it));
        }
    }

    /// Also hides encoded secrets from a filled template, such as the user and password of
    /// `Authorization: Basic`.
    pub(super) fn learn(&self, template: &str, filled: &str) {
        let has_secret = template.contains("secret") || template.contains("connect.");
        if !has_secret || !template.contains("b64encode") {
            return;
        }
        for word in filled.split_whitespace().filter(|word| word.len() >= ENCODED) {
            if !template.contains(word) && !self.is_in(word) {
                self.add(word);
            }
        }
    }

    /// Whether a text contains a secret.
    pub(super) fn is_in(&self, text: &str) -> bool {
        let forms = self.forms.read().unwrap_or_else(PoisonError::into_inner);
        forms.iter().any(|form| text.contains(form))
    }

    /// Replaces secrets in a text, including the prefix of one at the end of a truncated text.
    #[must_use]
    pub fn hide(&self, text: &str) -> String {
        let forms = self.forms.read().unwrap_or_else(PoisonError::into_inner);
        let mut shown = text.to_owned();
        for form in forms.iter() {
            if shown.contains(form) {
                shown = shown.replace(form, HIDDEN);
            }
        }
        let part = |form: &String| {
            let cuts = (PART..form.len()).rev().filter(|cut| form.is_char_boundary(*cut));
            cuts.into_iter().find(|cut| shown.ends_with(&form[..*cut]))
        };
        if let Some(length) = forms.iter().filter_map(part).max() {
            shown.truncate(shown.len() - length);
            shown.push_str(HIDDEN);
        }
        shown
    }

    /// The length in bytes of the longest text that reveals a secret, or 0 without secrets.
    pub(super) fn longest(&self) -> usize {
        let forms = self.forms.read().unwrap_or_else(PoisonError::into_inner);
        forms.first().map_or(0, String::len)
    }

    /// The position of an incomplete secret at the end of some bytes, or their length if there is
    /// none.
    pub(super) fn begun_in(&self, bytes: &[u8]) -> usize {
        let forms = self.forms.read().unwrap_or_else(PoisonError::into_inner);
        let begins = |at: &usize| {
            let rest = &bytes[*at..];
            forms.iter().any(|form| form.len() > rest.len() && form.as_bytes().starts_with(rest))
        };
        let from = bytes.len().saturating_sub(forms.first().map_or(0, String::len));
        (from..bytes.len()).find(begins).unwrap_or(bytes.len())
    }

    /// Overwrites every secret in some bytes with the same number of asterisks. Returns their
    /// positions.
    pub(super) fn mask(&self, bytes: &mut [u8]) -> Vec<Range<usize>> {
        let forms = self.forms.read().unwrap_or_else(PoisonError::into_inner);
        let mut masked = Vec::new();
        for form in forms.iter() {
            for at in places(bytes, form.as_bytes()) {
                masked.push(at..at + form.len());
                bytes[at..at + form.len()].fill(b'*');
            }
        }
        masked
    }

    /// Overwrites every secret in the files of a run's directory that contain output of other
    /// programs, or in one file.
    pub fn erase_in(&self, directory: &Path) -> Result<()> {
        if self.longest() == 0 {
            return Ok(());
        }
        if directory.is_file() {
            return self.erase(directory);
        }
        for directory in
            [directory.to_owned(), directory.join("nodes")].iter().filter(|it| it.is_dir())
        {
            let entries = fs::read_dir(directory).context(|| directory.display().to_string())?;
            let paths = entries.flatten().map(|entry| entry.path());
            paths.filter(|path| is_of_others(path)).try_for_each(|path| self.erase(&path))?;
        }
        Ok(())
    }

    /// Overwrites every secret in a file. Everything else keeps its position.
    fn erase(&self, path: &Path) -> Result<()> {
        let longest = self.longest();
        let failed = || format!("removing secrets from {}", path.display());
        let mut file = OpenOptions::new().read(true).write(true).open(path).context(failed)?;
        let (mut from, mut bytes) = (0, Vec::new());
        loop {
            // The end of the last block is read again, because a secret may be in both blocks.
            file.seek(SeekFrom::Start(from)).context(failed)?;
            bytes.clear();
            let length = (BLOCK + longest) as u64;
            (&file).take(length).read_to_end(&mut bytes).context(failed)?;
            for masked in self.mask(&mut bytes) {
                file.seek(SeekFrom::Start(from + masked.start as u64)).context(failed)?;
                file.write_all(&bytes[masked]).context(failed)?;
            }
            if (bytes.len() as u64) < length {
                return Ok(());
            }
            from += BLOCK as u64;
        }
    }
}

/// Whether this file of a run's directory contains output of other programs: logs of nodes and
/// drivers, and packets.
fn is_of_others(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == "log" || ending == "pcapng")
}

/// The positions of a text in some bytes, without overlaps.
fn places(bytes: &[u8], text: &[u8]) -> Vec<usize> {
    let (mut found, mut from) = (Vec::new(), 0);
    while let Some(at) = bytes[from..].iter().position(|byte| *byte == text[0]) {
        from += at;
        if bytes[from..].starts_with(text) {
            found.push(from);
            from += text.len();
        } else {
            from += 1;
        }
    }
    found
}

#[cfg(test)]
impl Secrets {
    /// One secret.
    pub(super) fn of(value: &str) -> Self {
        let secrets = Self::default();
        secrets.add(value);
        secrets
    }
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.values.keys()).finish()
    }
}
