//! Undoes sudo for a program of the user: `sudo raftq exec -- pytest` runs pytest as the caller.

use nix::unistd::{Gid, Uid, geteuid, setgid, setgroups, setuid};
use raftq_common::process::Stat;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::{env, fs, io};

/// Makes this process the user who has typed `sudo raftq`, if there is one. Returns the variables
/// that sudo was called with. A script that runs under sudo keeps root for its own raftq.
pub fn become_caller() -> io::Result<Vec<(OsString, OsString)>> {
    let id = |name| env::var(name).ok()?.parse::<u32>().ok();
    let Some((uid, gid)) = id("SUDO_UID").zip(id("SUDO_GID")) else { return Ok(Vec::new()) };
    let (command, binary) = (env::var("SUDO_COMMAND").unwrap_or_default(), env::current_exe()?);
    let first = Path::new(command.split(' ').next().unwrap_or_default());
    if uid == 0 || !geteuid().is_root() || first.file_name() != binary.file_name() {
        return Ok(Vec::new());
    }
    let variables = variables_of_sudo();
    setgroups(&ancestors().find_map(|pid| groups(pid, uid)).unwrap_or_default())?;
    setgid(Gid::from_raw(gid))?;
    setuid(Uid::from_raw(uid))?;
    Ok(variables)
}

fn ancestors() -> impl Iterator<Item = u32> {
    std::iter::successors(Some(std::process::id()), |pid| Stat::of(*pid).map(|stat| stat.parent))
}

/// The groups of a process, if it has only this user id. A static binary cannot look them up.
fn groups(pid: u32, uid: u32) -> Option<Vec<Gid>> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let numbers = |key: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(key))?;
        Some(line.split_whitespace().filter_map(|it| it.parse::<u32>().ok()))
    };
    numbers("Uid:")?.all(|id| id == uid).then_some(numbers("Groups:")?.map(Gid::from_raw).collect())
}

/// sudo replaces `PATH` and `HOME`, and removes most other variables, but its own process has them.
fn variables_of_sudo() -> Vec<(OsString, OsString)> {
    let is_sudo = |pid: &u32| {
        fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name.starts_with("sudo"))
    };
    let sudo = ancestors().find(is_sudo);
    let text = sudo.and_then(|pid| fs::read(format!("/proc/{pid}/environ")).ok());
    let pair = |variable: &[u8]| {
        let (name, value) = variable.split_at(variable.iter().position(|byte| *byte == b'=')?);
        Some((OsStr::from_bytes(name).to_owned(), OsStr::from_bytes(&value[1..]).to_owned()))
    };
    let text = text.unwrap_or_default();
    // This one is meant for the program, and comes from the raftq that has started it.
    text.split(|byte| *byte == 0).filter_map(pair).filter(|(name, _)| name != "RAFTQ_URL").collect()
}
