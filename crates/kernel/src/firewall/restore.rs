//! Finds the programs of the iptables package, and runs them in a namespace.
//!
//! The only file that starts them. Starting a restore and waiting for it are separate, so that
//! several namespaces can be changed in parallel. Their wait for the iptables lock has a limit.

use super::nftables;
use crate::distribution::{Distribution, Package};
use crate::net::netns::NetNs;
use crate::net::topology::Family;
use raftq_common::Error;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::io::{self, Write as _};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// The kernel interface behind iptables.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Flavour {
    /// `iptables-nft`, on `nf_tables`.
    Nft,
    /// `iptables-legacy`, on the older tables.
    Legacy,
}

impl fmt::Display for Flavour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Nft => "nft",
            Self::Legacy => "legacy",
        })
    }
}

impl Flavour {
    /// The flavour of this host's `iptables`.
    pub fn found() -> Result<Self, Error> {
        let ask = |path| Command::new(path).arg("--version").output().ok();
        let Some(output) = which("iptables").and_then(ask) else {
            return Err(Error::with_hint(
                "iptables is not installed, or not accessible for this user",
                format!("install it: {}", Distribution::of_this_host().install(Package::Iptables)),
            ));
        };
        // Versions before 1.8 name no flavour: there was only legacy.
        let nft = String::from_utf8_lossy(&output.stdout).contains("nf_tables");
        Ok(if nft { Self::Nft } else { Self::Legacy })
    }

    /// Whether all its programs for this family can be found.
    #[must_use]
    pub fn installed(self, family: Family) -> bool {
        self.program(family, "restore").is_ok() && self.program(family, "save").is_ok()
    }

    /// The program that does `what` (`restore`, `save`): the one that is named after this flavour,
    /// or else the plain one if it is of this flavour.
    fn program(self, family: Family, what: &str) -> io::Result<PathBuf> {
        let tables = match family {
            Family::V4 => "iptables",
            Family::V6 => "ip6tables",
        };
        which(&format!("{tables}-{self}-{what}"))
            .or_else(|| {
                let plain = which(&format!("{tables}-{what}"))?;
                (Self::found().ok()? == self).then_some(plain)
            })
            .ok_or_else(|| io::Error::other(format!("{tables}-{self}-{what} is not installed")))
    }
}

/// Decides whether a program that failed is started again. Version 1.8.4 of the nft flavour fails
/// when another program changes rules at the same time: a restore then changes nothing, and a save
/// may crash.
struct Retry {
    ns: NetNs,
    flavour: Flavour,
    /// The generation of the nft rules before the program was started.
    before: Option<u32>,
    left: u32,
}

impl Retry {
    fn new(ns: &NetNs, flavour: Flavour) -> Self {
        let mut retry = Self { ns: ns.clone(), flavour, before: None, left: 4 };
        retry.before = retry.generation();
        retry
    }

    /// Whether the rules have changed since the program was started, and tries are left.
    fn is_due(&mut self) -> bool {
        let now = self.generation();
        let is_due = self.left > 0 && self.before != now;
        self.before = now;
        self.left = self.left.saturating_sub(1);
        is_due
    }

    /// `None` for legacy rules, or if it cannot be read.
    fn generation(&self) -> Option<u32> {
        match self.flavour {
            Flavour::Nft => self.ns.enter(nftables::generation).ok()?.ok()?,
            Flavour::Legacy => None,
        }
    }
}

/// What a restore is started with.
struct Job {
    ns: NetNs,
    program: PathBuf,
    text: String,
    held: Option<OwnedFd>,
}

/// A running restore.
pub struct Running {
    job: Job,
    child: Child,
    retry: Retry,
}

/// Starts a restore in `ns` that adds to what is there. The program keeps `held` open until
/// it ends, even if this process ends before.
pub fn start(
    ns: &NetNs,
    flavour: Flavour,
    family: Family,
    text: String,
    held: Option<BorrowedFd<'_>>,
) -> io::Result<Running> {
    let program = flavour.program(family, "restore")?;
    let held = held.map(|fd| fd.try_clone_to_owned()).transpose()?;
    let job = Job { ns: ns.clone(), program, text, held };
    let retry = Retry::new(ns, flavour);
    Ok(Running { child: job.start()?, job, retry })
}

/// A program in a process group of its own: a Ctrl-C or Ctrl-Z at the terminal is meant for
/// raftq, and must not end or stop a removal half-way.
fn apart(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.process_group(0);
    command
}

impl Job {
    fn start(&self) -> io::Result<Child> {
        // The program prints nothing to stdout, so stdout can be the descriptor that is kept open.
        let held = self.held.as_ref().map(OwnedFd::try_clone).transpose()?;
        let mut child = self.ns.enter(|| {
            apart(&self.program)
                .args(["--noflush", "--wait=5"])
                .stdin(Stdio::piped())
                .stdout(held.map_or_else(Stdio::null, Stdio::from))
                .stderr(Stdio::piped())
                .spawn()
        })??;
        let mut input = child.stdin.take().expect("it was asked for");
        // Most scripts fit into the pipe; a longer one waits for the child, whose own wait for the
        // lock is limited. If the child died early, its status explains more than a broken pipe, so
        // the error is ignored.
        let _ = input.write_all(self.text.as_bytes());
        Ok(child)
    }
}

impl Running {
    /// Waits until it is done.
    pub fn finish(mut self) -> io::Result<()> {
        loop {
            let output = self.child.wait_with_output()?;
            if output.status.success() {
                return Ok(());
            }
            if !self.retry.is_due() {
                return Err(failure(&output.stderr, &self.job.text));
            }
            self.child = self.job.start()?;
        }
    }
}

fn failure(stderr: &[u8], text: &str) -> io::Error {
    let said = String::from_utf8_lossy(stderr);
    let said = said.lines().find(|l| !l.starts_with('#')).unwrap_or("it failed").trim();
    io::Error::other(match failed_line(said, text) {
        Some(line) => format!("{said} ({line})"),
        None => said.to_owned(),
    })
}

/// The line of the script that a message like `line 2 failed` means.
fn failed_line<'a>(said: &str, text: &'a str) -> Option<&'a str> {
    let number = said.split("line ").nth(1)?;
    let digits: String = number.chars().take_while(char::is_ascii_digit).collect();
    text.lines().nth(digits.parse::<usize>().ok()?.checked_sub(1)?)
}

/// The output of `iptables-save` in `ns`, with the mangle table if there is one. Reading must
/// change nothing: the legacy program registers a table that is requested by name, so none is
/// named. The nft program does not, but may fail on another program's table if all are requested.
pub fn save(ns: &NetNs, flavour: Flavour, family: Family) -> io::Result<String> {
    save_with(ns, flavour, family, &[])
}

/// The same with `[packets:bytes]` before each rule.
pub fn save_with_counts(ns: &NetNs, flavour: Flavour, family: Family) -> io::Result<String> {
    save_with(ns, flavour, family, &["-c"])
}

fn save_with(ns: &NetNs, flavour: Flavour, family: Family, how: &[&str]) -> io::Result<String> {
    let program = flavour.program(family, "save")?;
    let only: &[&str] = match flavour {
        Flavour::Nft => &["-t", "mangle"],
        Flavour::Legacy => &[],
    };
    let mut command = apart(&program);
    command.args(how).args(only).stdin(Stdio::null());
    let mut retry = Retry::new(ns, flavour);
    loop {
        let output = ns.enter(|| command.output())??;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        // Version 1.8.2 fails if there is no such table.
        let is_nft = flavour == Flavour::Nft;
        if is_nft && matches!(ns.enter(|| nftables::has_table(family)), Ok(Ok(false))) {
            return Ok(String::new());
        }
        if !retry.is_due() {
            let said = String::from_utf8_lossy(&output.stderr);
            return Err(io::Error::other(said.lines().next().unwrap_or("it failed").to_owned()));
        }
    }
}

/// The lines of one table in a save.
pub fn table<'a>(save: &'a str, name: &str) -> impl Iterator<Item = &'a str> {
    let opening = format!("*{name}");
    let lines = save.lines().skip_while(move |line| *line != opening).skip(1);
    lines.take_while(|line| *line != "COMMIT")
}

/// Finds a program by name: in `PATH`, then in the directories of administrators' programs, which
/// the `PATH` of a plain `su` leaves out.
#[must_use]
pub fn which(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let extra = ["/usr/local/sbin", "/usr/sbin", "/sbin"].map(PathBuf::from);
    std::env::split_paths(&path).chain(extra).map(|dir| dir.join(name)).find(|p| p.is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_names_the_line_of_the_script() {
        let text = "*mangle\n-N C\nCOMMIT\n";
        let said = "iptables-nft-restore: line 2 failed: Chain already exists.";
        assert_eq!(failed_line(said, text), Some("-N C"));
        assert_eq!(failed_line("no number", text), None);
        assert_eq!(failed_line("line 0 failed", text), None);
    }

    #[test]
    fn a_table_is_cut_out_of_a_save() {
        let save = "# c\n*filter\n:A\nCOMMIT\n*mangle\n:B\n-A B\nCOMMIT\n*raw\nCOMMIT\n";
        assert_eq!(table(save, "mangle").collect::<Vec<_>>(), [":B", "-A B"]);
        assert_eq!(table(save, "nat").count(), 0);
    }
}
