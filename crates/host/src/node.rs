//! Starts a node that needs more than its program: the files of an image, a `/tmp` of its own,
//! commands before its start, or sidecars. This process becomes the program, so its pid is that of
//! the node.

use crate::gate::Gate;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::{Signal, kill};
use nix::unistd::getppid;
use raftq_common::error::{Context, Error, Result};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

/// Arguments of `raftq host node`.
#[derive(Debug, clap::Args)]
pub struct Node {
    /// Mount an empty /tmp, with only those entries of the host's that the node's command names
    #[arg(long)]
    private_tmp: bool,
    /// Use a copy of this directory as the root directory
    #[arg(long, requires = "directory")]
    root: Option<PathBuf>,
    /// The working directory there
    #[arg(long)]
    directory: Option<PathBuf>,
    /// The address that the host name has there
    #[arg(long, requires = "root")]
    address: Option<std::net::IpAddr>,
    /// The data directory, in which any user of the image may write
    #[arg(long, requires = "address")]
    data: Option<PathBuf>,
    /// A directory of the host that is there, too; or a text with further paths in /tmp that stay
    #[arg(long)]
    shares: Vec<String>,
    #[command(flatten)]
    gate: Gate,
    /// A command that has to succeed first
    #[arg(long, value_parser = parse)]
    before: Vec<Words>,
    /// A program that runs as long as the node
    #[arg(long, value_parser = parse)]
    sidecar: Vec<Words>,
    /// The program and its arguments
    #[arg(last = true, required = true)]
    words: Vec<OsString>,
}

/// Arguments of `raftq host sidecar`.
#[derive(Debug, clap::Args)]
pub struct Sidecar {
    /// The program and its arguments
    #[arg(last = true, required = true)]
    words: Vec<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Words {
    words: Vec<String>,
    /// The command is left out if this file exists.
    creates: Option<PathBuf>,
}

fn parse(text: &str) -> Result<Words, String> {
    let words: Words = serde_json::from_str(text).map_err(|e| e.to_string())?;
    if words.words.is_empty() { Err("no program".into()) } else { Ok(words) }
}

fn due(all: &[Words]) -> impl Iterator<Item = &[String]> {
    let is_due = |it: &&Words| it.creates.as_ref().is_none_or(|file| !file.exists());
    all.iter().filter(is_due).map(|it| &it.words[..])
}

impl Node {
    /// Returns only after an error.
    pub(crate) fn exec(&self) -> Result<()> {
        if self.private_tmp {
            replace_tmp().context(|| "cannot mount a private /tmp".into())?;
        }
        let mut program = PathBuf::from(&self.words[0]);
        if let Some((root, directory)) = self.root.as_ref().zip(self.directory.as_ref()) {
            // Other users of the host must not reach a directory in which everyone may write.
            if let Some(above) = self.data.as_deref().and_then(Path::parent) {
                let private = fs::set_permissions(above, fs::Permissions::from_mode(0o700));
                private.context(|| format!("cannot protect {}", above.display()))?;
            }
            let entered = crate::image::enter(root, &self.shares, directory);
            entered.context(|| format!("cannot enter {}", root.display()))?;
            if let Some((address, data)) = self.address.zip(self.data.as_ref()) {
                crate::image::furnish(address, data)
                    .context(|| "cannot prepare the image".into())?;
            }
            program = Path::new("/").join(program.strip_prefix(root).unwrap_or(&program));
        }
        self.gate.pass().context(|| "cannot wait for the helper".into())?;
        for words in due(&self.before) {
            let status = Command::new(&words[0]).args(&words[1..]).status();
            let status = status.context(|| format!("cannot start {}", words[0]))?;
            if !status.success() {
                return Err(Error::new(format!("`{}` of node.before: {status}", words.join(" "))));
            }
        }
        for words in due(&self.sidecar) {
            let mut watcher = Command::new("/proc/self/exe");
            let started = watcher.args(["host", "sidecar", "--"]).args(words).spawn();
            started.context(|| format!("cannot start {}", words[0]))?;
        }
        Err(Command::new(&program).args(&self.words[1..]).exec())
            .context(|| format!("cannot start {}", program.display()))
    }
}

impl Sidecar {
    /// Runs the program. If it ends by itself, its node is ended, so that the run reports that. A
    /// signal to all processes of the node ends this process first.
    pub(crate) fn watch(&self) -> Result<()> {
        let node = getppid();
        let status = Command::new(&self.words[0]).args(&self.words[1..]).status();
        let how = status.map_or_else(|e| e.to_string(), |status| status.to_string());
        eprintln!(
            "--- raftq: the sidecar {} has ended ({how}), and so does its node",
            self.words[0]
        );
        if getppid() == node {
            kill(node, Signal::SIGKILL).context(|| "ending the node".into())?;
        }
        Ok(())
    }
}

/// Data directories, programs and the working directory may be in `/tmp`, and have to stay.
fn replace_tmp() -> io::Result<()> {
    let (none, directory) = (None::<&str>, env::current_dir()?);
    let texts = env::args_os().chain(env::vars_os().map(|(_, value)| value));
    let texts: Vec<String> = texts
        .chain([directory.clone().into()])
        .map(|text| text.to_string_lossy().into_owned())
        .collect();
    unshare(CloneFlags::CLONE_NEWNS)?;
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_SLAVE, none)?;
    let host = fs::File::open("/tmp")?;
    let old = PathBuf::from(format!("/proc/self/fd/{}", host.as_raw_fd()));
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount(Some("tmpfs"), "/tmp", Some("tmpfs"), flags, Some("mode=1777"))?;
    for name in texts.iter().flat_map(|text| entries(text)).collect::<BTreeSet<_>>() {
        let (from, to) = (old.join(name), Path::new("/tmp").join(name));
        match fs::metadata(&from) {
            Ok(it) if it.is_dir() => fs::create_dir(&to)?,
            Ok(it) if it.is_file() => drop(fs::File::create(&to)?),
            // A socket that an earlier run has left is what the node must not see.
            _ => continue,
        }
        mount(Some(&from), &to, none, MsFlags::MS_BIND | MsFlags::MS_REC, none)?;
    }
    env::set_current_dir(directory)
}

/// What may be names of entries of `/tmp` in a text. A name may contain spaces and quotes.
fn entries(text: &str) -> impl Iterator<Item = &str> {
    let rests = text.split("/tmp/").skip(1);
    let names = rests.flat_map(|rest| {
        [&['/'][..], &['/', ' ', '"', '\'', ',', ':', '\\']].map(|ends| rest.split(ends).next())
    });
    names.flatten().filter(|name| !["", ".", ".."].contains(name))
}
