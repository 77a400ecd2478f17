//! Starts programs without root.

use rustix::process::{Gid, Signal, Uid, geteuid, set_parent_process_death_signal};
use rustix::thread::{self, CapabilitiesSecureBits, CapabilitySet, CapabilitySets};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// The user and the group `nobody`.
const NOBODY: u32 = 65_534;

/// Lets a program run as this user and group, and die with the thread that starts it. Without a
/// user it runs as `nobody`, but may read all files: its own may be in the home directory of root.
#[expect(unsafe_code, reason = "the ids change between fork and exec")]
pub fn drop_root(command: &mut Command, user: Option<(u32, Option<u32>)>) {
    // In a user namespace of raftq's own, root is the calling user, and there is no other.
    let map = std::fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    let is_only_user = matches!(map.split_whitespace().collect::<Vec<_>>()[..], [_, _, "1"]);
    let prepare = move || -> io::Result<()> {
        let mut kept = CapabilitySet::empty();
        if geteuid().is_root() && is_only_user {
            thread::set_capabilities_secure_bits(CapabilitiesSecureBits::NO_ROOT)?;
        } else if geteuid().is_root() {
            if user.is_none() {
                kept = thread::capabilities(None)?.permitted & CapabilitySet::DAC_READ_SEARCH;
            }
            // With this, `access` also counts the capability.
            thread::set_capabilities_secure_bits(CapabilitiesSecureBits::NO_SETUID_FIXUP)?;
            let (uid, gid) = user.unwrap_or((NOBODY, None));
            thread::set_thread_groups(&[])?;
            thread::set_thread_gid(Gid::from_raw(gid.unwrap_or(NOBODY)))?;
            thread::set_thread_uid(Uid::from_raw(uid))?;
        }
        let sets = CapabilitySets { effective: kept, permitted: kept, inheritable: kept };
        thread::set_capabilities(None, sets)?;
        if !kept.is_empty() {
            thread::configure_capability_in_ambient_set(kept, true)?;
        }
        thread::set_no_new_privs(true)?;
        // Last, since a change of the ids clears it.
        Ok(set_parent_process_death_signal(Some(Signal::KILL))?)
    };
    // SAFETY: the closure only makes system calls, and neither allocates nor locks.
    unsafe { command.pre_exec(prepare) };
}
