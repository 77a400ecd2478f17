//! Starts a user's own command as that user's shell would.

use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{SigSet, Signal};
use nix::unistd::{Gid, Uid, User, getgrouplist, setgid, setgroups, setuid};
use std::ffi::CString;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// The ids and the home directory of a user.
#[derive(Clone, Debug)]
pub struct Account {
    uid: Uid,
    gid: Gid,
    groups: Vec<Gid>,
    user: Option<User>,
}

impl Account {
    /// Looks up a user. `None` in a user namespace of raftq's own, which has only the calling user.
    #[must_use]
    pub fn of(uid: u32, gid: Option<u32>) -> Option<Self> {
        let map = std::fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
        if matches!(map.split_whitespace().collect::<Vec<_>>()[..], [_, _, "1"]) {
            return None;
        }
        let user = User::from_uid(Uid::from_raw(uid)).ok().flatten();
        let own = user.as_ref().map_or(Gid::from_raw(uid), |user| user.gid);
        let gid = gid.map_or(own, Gid::from_raw);
        let name = user.as_ref().and_then(|user| CString::new(user.name.as_str()).ok());
        let groups = name.and_then(|name| getgrouplist(&name, gid).ok()).unwrap_or_default();
        Some(Self { uid: Uid::from_raw(uid), gid, groups, user })
    }
}

/// Lets a program run with this account, or else with raftq's, and without blocked signals. It dies
/// with the thread that starts it.
#[expect(unsafe_code, reason = "the ids change between fork and exec")]
pub fn run_as(command: &mut Command, account: Option<Account>) {
    if let Some(user) = account.as_ref().and_then(|account| account.user.as_ref()) {
        command.env("HOME", &user.dir).env("USER", &user.name).env("LOGNAME", &user.name);
    }
    let prepare = move || -> io::Result<()> {
        SigSet::empty().thread_set_mask()?;
        if let Some(Account { uid, gid, groups, .. }) = &account {
            setgroups(groups)?;
            setgid(*gid)?;
            setuid(*uid)?;
        }
        // Last, since a change of the ids clears it.
        Ok(set_pdeathsig(Signal::SIGKILL)?)
    };
    // SAFETY: the closure only makes system calls, and does not allocate.
    unsafe { command.pre_exec(prepare) };
}
