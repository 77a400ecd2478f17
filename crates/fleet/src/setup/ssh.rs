//! Runs the steps of `host.sh` on another host, by the user's own `ssh`.

use raftq_common::Error;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const SCRIPT: &str = include_str!("host.sh");

/// Runs its arguments as root.
const AS_ROOT: &str = r#"[ "$(id -u)" = 0 ] || exec sudo -n "$@"; exec "$@""#;

/// The exit code of `ssh` for its own errors.
const NO_LOGIN: i32 = 255;

/// A host of a fleet.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Ssh {
    /// As `ssh` takes it: `HOST` or `USER@HOST`.
    pub host: String,
    /// A file that replaces the user's settings for `ssh`.
    pub config: Option<PathBuf>,
    /// The prefix of the fleet.
    pub prefix: String,
}

impl Ssh {
    /// The address at which the host was reached.
    pub(super) fn address(&self) -> Result<IpAddr, Error> {
        let said = self.run(&["printenv", "SSH_CONNECTION"], Stdio::null())?;
        // Login scripts may have printed something before.
        let address = said.split_whitespace().nth_back(1).and_then(|word| word.parse().ok());
        address.ok_or_else(|| {
            Error::with_hint(
                format!("{}: its address is not known", self.host),
                "name a server with --fleet",
            )
        })
    }

    pub(super) fn step(&self, words: &[&str]) -> Result<(), Error> {
        self.step_with(words, Stdio::null()).map(drop)
    }

    /// Starts the programs again that have ended there, and returns their names.
    pub(super) fn restart(&self) -> Result<Vec<String>, Error> {
        let said = self.step_with(&["restart"], Stdio::null())?;
        let is_named = |name: &&str| said.lines().any(|it| it == format!("restarted {name}"));
        Ok(["nats-server", "raftq"].into_iter().filter(is_named).map(Into::into).collect())
    }

    /// Copies a file into the fleet's directory there.
    pub(super) fn put(&self, file: &Path, name: &str) -> Result<(), Error> {
        let unread = |e| Error::new(format!("cannot read {} ({e})", file.display()));
        self.step_with(&["put", name], File::open(file).map_err(unread)?.into()).map(drop)
    }

    fn step_with(&self, words: &[&str], input: Stdio) -> Result<String, Error> {
        let script = ["sh", "-c", AS_ROOT, "sh", "sh", "-c", SCRIPT, "sh", &self.prefix];
        self.run(&[&script, words].concat(), input)
    }

    fn run(&self, words: &[&str], input: Stdio) -> Result<String, Error> {
        let host = &self.host;
        let mut ssh = Command::new("ssh");
        if let Some(config) = &self.config {
            ssh.arg("-F").arg(config);
        }
        ssh.args(["-T", "-o", "BatchMode=yes", "-o", "ConnectTimeout=10", "--", host]);
        ssh.args(words.iter().map(|word| format!("'{}'", word.replace('\'', r"'\''"))));
        let output = ssh.stdin(input).output();
        let output = output
            .map_err(|e| Error::with_hint(format!("cannot run ssh ({e})"), "install OpenSSH"))?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let said = String::from_utf8_lossy(&output.stderr);
        let why = said.trim().lines().next_back().map_or(output.status.to_string(), str::to_owned);
        let hint = match output.status.code() {
            Some(NO_LOGIN) => format!("`ssh {host} true` has to work without asking anything"),
            _ if why.contains("sudo") => "log in as root, or allow sudo without a password".into(),
            _ => String::new(),
        };
        Err(Error::with_hint(format!("{host}: {why}"), hint))
    }
}
