//! The machine that a node runs on: its processes and its data.

use crate::Result;
use crate::adapter::{Adapter, Joining, NodePlace, Program};
use crate::error::Context;
use crate::family::{Ending, Family};
use crate::process::Launch;
use nix::sys::signal::Signal;
use std::fmt::Debug;
use std::fs;
use std::io::ErrorKind;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::time::Duration;

/// How long a node may take to end after SIGTERM.
const STOP_MAX: Duration = Duration::from_secs(10);

/// Runs the processes of one node.
pub trait Machine: Debug + Send {
    /// The path of the node's program.
    fn path(&self, joining: &Joining) -> Result<PathBuf>;
    /// The node's program, with its version.
    fn program(&self) -> Result<Program>;
    /// Starts the node. Its output goes to a file of this host.
    fn start(&mut self, joining: &Joining, output: PathBuf) -> Result<()>;
    /// Sends SIGKILL to all its processes. Returns when they have ended.
    fn kill(&mut self) -> Result<()>;
    /// Sends SIGTERM, and SIGKILL if the node does not end in time. Returns a message if SIGKILL
    /// was necessary.
    fn stop(&mut self) -> Result<Option<String>>;
    /// Stops all its processes by SIGSTOP. Returns when they have stopped.
    fn pause(&mut self) -> Result<()>;
    /// Resumes them.
    fn resume(&mut self) -> Result<()>;
    /// Removes its data.
    fn wipe(&mut self) -> Result<()>;
    /// The exit status, if the node has ended by itself.
    fn ended(&mut self) -> Option<String>;
    /// Becomes readable when the node ends, if it runs on this host.
    fn pidfd(&self) -> Option<&OwnedFd> {
        None
    }
}

/// A node on this host.
#[derive(Debug)]
pub struct Here {
    adapter: Adapter,
    places: Vec<NodePlace>,
    node: usize,
    family: Option<Family>,
}

impl Here {
    /// One of these nodes, which does not run yet.
    #[must_use]
    pub fn new(adapter: &Adapter, places: &[NodePlace], node: usize) -> Self {
        Self { adapter: adapter.clone(), places: places.to_vec(), node, family: None }
    }
}

impl Machine for Here {
    fn path(&self, joining: &Joining) -> Result<PathBuf> {
        Ok(self.adapter.launch(&self.places, self.node, joining)?.program)
    }

    fn program(&self) -> Result<Program> {
        self.adapter.program(&self.places)
    }

    fn start(&mut self, joining: &Joining, output: PathBuf) -> Result<()> {
        let NodePlace { name, data, netns, .. } = &self.places[self.node];
        let launch = self.adapter.launch(&self.places, self.node, joining)?;
        fs::create_dir_all(data).context(|| format!("{name}: its data folder"))?;
        for (path, text) in &launch.files {
            let folder = path.parent().unwrap_or(data);
            let written = fs::create_dir_all(folder).and_then(|()| fs::write(path, text));
            written.context(|| format!("{name}: {}", path.display()))?;
        }
        self.family = Some(Family::spawn(Launch {
            name: name.clone(),
            program: launch.program,
            args: launch.args,
            env: launch.env,
            netns: netns.clone(),
            stdout: output.clone(),
            stderr: output,
            ended_by: Signal::SIGKILL,
        })?);
        Ok(())
    }

    fn kill(&mut self) -> Result<()> {
        self.family.take().map_or(Ok(()), |mut family| family.kill().map(drop))
    }

    fn stop(&mut self) -> Result<Option<String>> {
        let ending = self.family.take().map(|mut family| family.stop(STOP_MAX)).transpose()?;
        Ok((ending == Some(Ending::Killed))
            .then(|| format!("it was still running {STOP_MAX:?} after SIGTERM, and was killed")))
    }

    fn pause(&mut self) -> Result<()> {
        self.family.as_ref().map_or(Ok(()), Family::pause)
    }

    fn resume(&mut self) -> Result<()> {
        self.family.as_ref().map_or(Ok(()), Family::resume)
    }

    fn wipe(&mut self) -> Result<()> {
        let NodePlace { name, data, .. } = &self.places[self.node];
        match fs::remove_dir_all(data) {
            Err(e) if e.kind() != ErrorKind::NotFound => {
                Err(e).context(|| format!("{name}: removing its data"))
            }
            _ => Ok(()),
        }
    }

    fn ended(&mut self) -> Option<String> {
        self.family.as_mut().and_then(Family::ended).map(|status| status.to_string())
    }

    fn pidfd(&self) -> Option<&OwnedFd> {
        self.family.as_ref().map(Family::pidfd)
    }
}
