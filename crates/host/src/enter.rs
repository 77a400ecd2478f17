//! Replaces this process by a program that runs in other namespaces.

use crate::gate::Gate;
use nix::sched::{CloneFlags, setns};
use nix::sys::signal::SigSet;
use raftq_common::error::{Context, Result};
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

/// Arguments of `raftq host enter`.
#[derive(Debug, clap::Args)]
pub struct Enter {
    /// A namespace to enter
    #[arg(long)]
    namespace: Option<PathBuf>,
    #[command(flatten)]
    gate: Gate,
    /// The program and its arguments
    #[arg(last = true, required = true)]
    words: Vec<OsString>,
}

impl Enter {
    /// Returns only after an error.
    pub(crate) fn exec(&self) -> Result<()> {
        let exec = || -> io::Result<()> {
            if let Some(path) = &self.namespace {
                // Entering a mount namespace leads to its root.
                let directory = std::env::current_dir()?;
                setns(File::open(path)?, CloneFlags::empty())?;
                std::env::set_current_dir(directory)?;
            }
            SigSet::empty().thread_set_mask()?;
            self.gate.pass()?;
            Err(Command::new(&self.words[0]).args(&self.words[1..]).exec())
        };
        exec().context(|| format!("cannot start {}", self.words[0].display()))
    }
}
