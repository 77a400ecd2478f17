//! The settings for a running cluster, as options, a file or variables give them.
//!
//! ```yaml
//! user: root
//! password_file: root.txt
//! cacert: certs/ca.pem
//! client_port: 12379
//! ```

use crate::adapter::secret::read_file;
use crate::error::Context as _;
use crate::text::shown;
use crate::{Error, Result, input, text};
use nix::sys::memfd::{MFdFlags, memfd_create};
use raftq_core::yaml::diagnostic::{FileId, Sink};
use raftq_core::yaml::document::{self, Value};
use raftq_core::yaml::source::Source;
use rustls::pki_types::ServerName;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::Write as _;
use std::os::fd::IntoRawFd as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The settings that every adapter has, besides `NAME_port` for each of its ports.
pub(super) const COMMON: [&str; 13] = [
    "user",
    "password",
    "password_file",
    "token",
    "token_file",
    "cacert",
    "cert",
    "key",
    "server_name",
    "tls",
    "capath",
    "skip_verify",
    "saved_login",
];

/// Each secret, and the setting that names a file with it.
pub(super) const SECRETS: [[&str; 2]; 2] = [["password", "password_file"], ["token", "token_file"]];

/// The settings that are paths, besides those that end in `_file`.
const PATHS: [&str; 4] = ["cacert", "capath", "cert", "key"];

/// The largest file with settings.
const FILE_MAX: u64 = 4 << 20;

/// How to connect to a running cluster.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Settings(pub(super) BTreeMap<String, String>);

/// Those that the user has given to this process.
pub(super) fn given() -> MutexGuard<'static, Settings> {
    static GIVEN: Mutex<Settings> = Mutex::new(Settings(BTreeMap::new()));
    GIVEN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A switch, as YAML and Go write it.
pub(super) fn boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "t" | "1" => Some(true),
        "false" | "no" | "off" | "f" | "0" => Some(false),
        _ => None,
    }
}

impl Settings {
    /// Checks the values of one source. Its relative paths start at `directory`.
    pub fn of(all: impl IntoIterator<Item = (String, String)>, directory: &Path) -> Result<Self> {
        let mut settings = Self::default();
        for (name, value) in all {
            let name = name.replace('-', "_");
            let wrong = |why| Error::input(format!("the setting `{}` {why}", shown(&name)));
            let value = match name.as_str() {
                _ if value.is_empty() => return Err(wrong("is empty")),
                path if PATHS.contains(&path) || path.ends_with("_file") => {
                    let path = std::path::absolute(directory.join(value));
                    path.map_err(|_| wrong("is not a path"))?.display().to_string()
                }
                port if port.ends_with("_port") && !value.parse().is_ok_and(|it: u16| it > 0) => {
                    return Err(wrong("is not a port"));
                }
                "server_name" if ServerName::try_from(value.as_str()).is_err() => {
                    return Err(wrong("is not a host name"));
                }
                "tls" | "skip_verify" | "saved_login" => {
                    boolean(&value).ok_or_else(|| wrong("is neither true nor false"))?.to_string()
                }
                // `vault secrets list` prints a mount with a slash at its end.
                "mount" => value.trim_matches('/').to_owned(),
                _ => value,
            };
            settings.0.insert(name, value);
        }
        let login = settings.get("user").filter(|_| !settings.has_any(&SECRETS[0]));
        if let Some((user, password)) = login.and_then(|it| it.split_once(':')) {
            let both = [("user", user), ("password", password)];
            let both = both.map(|(name, value)| (name.to_owned(), value.to_owned()));
            settings.0.extend(both);
        }
        Ok(settings)
    }

    /// Reads a file. Errors quote no value of it.
    pub fn read(path: &Path) -> Result<Self> {
        let name = path.display().to_string();
        let bytes =
            input::read(path, FILE_MAX).map_err(|e| Error::input(format!("{name}: {e}")))?;
        let text = text::decode(bytes).map_err(|e| Error::input(format!("{name}: {e}")))?;
        let wrong = |offset: u32| {
            let (line, _) = Source::new(name.as_str(), text.as_str()).line_column(offset as usize);
            Error::input_with_hint(
                format!("{name}:{line}: this is not a setting such as `user: root`"),
                "write each setting once, and a password in quotes",
            )
        };
        let mut sink = Sink::default();
        let root = document::read(&text, FileId::Rules, &mut sink);
        let Some(root) = root.filter(|_| sink.errors() == 0) else {
            let first = sink.into_report(Vec::new()).errors().find_map(|it| it.span);
            return Err(wrong(first.map_or(0, |span| span.start)));
        };
        let Value::Map(entries) = root.value else { return Err(wrong(root.span.start)) };
        let pair = |(key, node): (document::Key, document::Node)| match node.value {
            _ if node.is_null() => Err(Error::input_with_hint(
                format!("{name}: the setting `{}` is empty", shown(&key.text)),
                "give it a value or leave it out; `null` and `~` are text only in quotes",
            )),
            Value::Scalar { text, .. } => Ok((key.text, text)),
            _ => Err(wrong(key.span.start)),
        };
        let all = entries.into_iter().map(pair).collect::<Result<Vec<_>>>()?;
        Self::of(all, path.parent().unwrap_or(Path::new(""))).context(|| name.clone())
    }

    /// These settings, and those of `lower` that they do not have.
    #[must_use]
    pub fn over(self, mut lower: Self) -> Self {
        let is_other = self.get("user").zip(lower.get("user")).is_some_and(|(a, b)| a != b);
        for secret in SECRETS {
            if self.has_any(&secret) || (is_other && secret == SECRETS[0]) {
                lower.0.retain(|name, _| !secret.contains(&name.as_str()));
            }
        }
        lower.0.extend(self.0);
        lower
    }

    /// Makes them those of this process. Returns a path at which its children can read them while
    /// it runs: a file in memory, so that no secret is in a command line, in a variable or on disk.
    pub fn give(self) -> Result<PathBuf> {
        // A pipe can be read only once.
        let settings = self.with_secrets()?;
        let failed = || "keeping the credentials in memory".to_owned();
        let mut file = File::from(memfd_create("connect", MFdFlags::MFD_CLOEXEC).context(failed)?);
        file.write_all(&serde_json::to_vec(&settings).context(failed)?).context(failed)?;
        *given() = settings;
        // In a PID namespace with the host's /proc, the process has another number there.
        let own = std::fs::canonicalize("/proc/self").context(failed)?;
        Ok(own.join("fd").join(file.into_raw_fd().to_string()))
    }

    /// Adds them to those of this process, which take precedence.
    pub fn restore(&self) {
        let mut given = given();
        *given = given.clone().over(self.clone());
    }

    /// The options that give them.
    #[must_use]
    pub fn words(&self) -> Vec<String> {
        self.0.iter().map(|(name, value)| format!("--connect={name}={value}")).collect()
    }

    /// Reads the secrets that are in files.
    pub(super) fn with_secrets(mut self) -> Result<Self> {
        for [secret, file] in SECRETS {
            if let Some(path) = self.get(file).filter(|_| self.get(secret).is_none()) {
                let value = read_file(Path::new(path));
                let value = value.map_err(|e| Error::input(format!("the {secret} file {e}")))?;
                if value.contains('\n') {
                    let why = format!("the {secret} file {path} has several lines");
                    return Err(Error::input_with_hint(
                        why,
                        format!("put only the {secret} there"),
                    ));
                }
                self.0.insert(secret.to_owned(), value);
            }
        }
        Ok(self)
    }

    pub(in crate::adapter) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub(super) fn is_on(&self, name: &str) -> bool {
        self.get(name) == Some("true")
    }

    pub(super) fn has_any(&self, names: &[&str]) -> bool {
        names.iter().any(|name| self.0.contains_key(*name))
    }
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> Settings {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        let pairs = pairs.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Settings::of(pairs, Path::new("/d")).expect("they are valid")
    }

    #[test]
    fn a_password_stays_with_its_user() {
        for (upper, lower, merged) in [
            ("user=a:b:c", "password=d", "user=a password=b:c"),
            ("user=a", "user=a:b", "user=a password=b"),
            ("user=a", "user=other:b cacert=ca", "user=a cacert=/d/ca"),
            ("password-file=p", "user=a:b", "user=a password_file=/d/p"),
        ] {
            assert_eq!(of(upper).over(of(lower)).0, of(merged).0, "{upper} over {lower}");
        }
    }

    fn read(text: &str) -> Result<Settings> {
        let directory = tempfile::tempdir().expect("a directory");
        std::fs::write(directory.path().join("c.yaml"), text).expect("a file");
        Settings::read(&directory.path().join("c.yaml"))
    }

    #[test]
    fn null_is_refused_as_empty_in_each_key() {
        for key in COMMON.into_iter().chain(["mount", "client_port", "creds_file"]) {
            for null in ["", "~", "null", "Null", "NULL", "''", "# none"] {
                let error = read(&format!("{key}: {null}\n")).expect_err(null).to_string();
                assert!(error.contains(&format!("`{key}` is empty")), "{error}");
            }
        }
    }

    #[test]
    fn tls_takes_each_spelling_of_a_boolean() {
        for (meant, words) in [("true", "true True TRUE yes On"), ("false", "False FALSE No off")] {
            for word in words.split(' ') {
                assert_eq!(read(&format!("tls: {word}")).expect(word).get("tls"), Some(meant));
            }
        }
    }

    #[test]
    fn secrets_that_look_like_other_types_reach_child_processes_as_written() {
        for key in ["user", "password", "token", "mount"] {
            for word in ["007", "1e3", "0x1F", "1.10", ".inf", "False", "no", "'null'", "'~'"] {
                let settings = read(&format!("{key}: {word}")).expect(word);
                assert_eq!(settings.get(key), Some(word.trim_matches('\'')));
                assert_eq!(read(&serde_json::json!(settings).to_string()), Ok(settings));
            }
        }
    }

    #[test]
    fn values_of_a_file_stay_text_and_are_in_no_error() {
        assert_eq!(read("password: 0010\n").expect("it is valid").get("password"), Some("0010"));
        for text in ["hidden", "password: *hidden", "password: [hidden]", "client_port: hidden"] {
            let error = read(text).expect_err(text).to_string();
            assert!(error.contains("c.yaml:") && !error.contains("hidden"), "{error}");
        }
    }
}
