//! The helper process of a node (`raftq host`), which applies faults of its host. It outlives a
//! killed raftq for as long as it takes to undo them.

use crate::adapter::raftq;
use crate::error::Context;
use crate::process::Launch;
use crate::{Error, Result};
use raftq_common::host_fault::{Request, Response};
use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

/// Dropping it returns when everything is undone.
#[derive(Debug)]
pub struct Helper {
    child: Child,
    answers: BufReader<ChildStdout>,
}

impl Helper {
    /// Starts the helper of a node with this network namespace. Commands get its name and its data
    /// folder.
    pub fn start(name: &str, data: &Path, net: &Path) -> Result<Self> {
        let mut command = Command::new(raftq());
        command.args(["host", "serve"]).arg(net).env("NODE_NAME", name).env("NODE_DATA", data);
        let started = command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = started.context(|| format!("starting a helper for {name}"))?;
        Ok(Self { answers: BufReader::new(child.stdout.take().expect("it is piped")), child })
    }

    /// Sends a request, and returns the remark on it.
    pub fn ask(&mut self, request: &Request) -> Result<Option<String>> {
        let mut exchange = || -> io::Result<Response> {
            let mut line = serde_json::to_string(request)? + "\n";
            self.child.stdin.as_mut().expect("it is piped").write_all(line.as_bytes())?;
            line.clear();
            self.answers.read_line(&mut line)?;
            Ok(serde_json::from_str(&line)?)
        };
        exchange().context(|| "its helper process does not answer".into())?.map_err(Error::new)
    }

    /// Makes a process stop before its program runs; `with_disk` among the helper's mounts.
    pub(crate) fn gate(&self, launch: Launch, with_disk: bool) -> Launch {
        let mut args: Vec<OsString> = ["host", "enter", "--stop"].map(Into::into).into();
        args.extend(
            with_disk.then(|| format!("--namespace=/proc/{}/ns/mnt", self.child.id()).into()),
        );
        args.extend(["--".into(), launch.program.into()].into_iter().chain(launch.args));
        Launch { program: raftq().into(), args, ..launch }
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        // This closes its input first.
        let _ = self.child.wait();
    }
}
