//! Lets an ordinary user run experiments: in a user, mount and network namespace of its own, raftq
//! is root.
//!
//! Root in there may create network namespaces, queue their packets and change their firewall, but
//! has no power over the host. In particular, it gets no real-time priority.

use super::apparmor;
use super::capabilities::Capability;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::{getegid, geteuid};
use raftq_common::Error;
use std::os::fd::AsRawFd;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::{fs, io};

/// Settings that keep ordinary users of a host from it: the value that does, and the one that does
/// not.
const SETTINGS: [(&str, &str, &str); 2] =
    [("user.max_user_namespaces", "0", "10000"), ("kernel.unprivileged_userns_clone", "0", "1")];

/// If it is 1, a program needs a profile.
const NEEDS_PROFILE: &str = "kernel.apparmor_restrict_unprivileged_userns";

/// Options of every file system that is mounted here.
const SAFE: MsFlags = MsFlags::MS_NOSUID.union(MsFlags::MS_NODEV);

/// The directories of `ip netns` and raftq in `/run`, and the lock of iptables.
const OWN_DIRECTORIES: [&str; 2] = ["netns", "raftq"];
const LOCK: &str = "xtables.lock";

/// Makes this process root in new namespaces, unless it may create networks already. Root in a
/// container often may not. Returns whether it did. No other thread may run yet.
pub fn enter() -> Result<bool, Error> {
    if Capability::NetAdmin.is_held() && Capability::SysAdmin.is_held() {
        return Ok(false);
    }
    let is_root = geteuid().is_root();
    let hint = if is_root {
        "start this container with --cap-add NET_ADMIN --cap-add SYS_ADMIN"
    } else {
        "run: sudo raftq ..."
    };
    become_root().map(|()| true).map_err(|e| {
        let (why, hint) = match obstacle() {
            Some((why, change)) if !is_root => (why, format!("run once: {change}")),
            _ => (e.to_string(), hint.to_owned()),
        };
        Error::with_hint(
            format!("an experiment needs root, or a user namespace of its own ({why})"),
            hint,
        )
    })
}

/// The same, but root gets new namespaces, too.
pub fn enter_own_network() -> Result<bool, Error> {
    let is_rootless = enter()?;
    let own = if is_rootless { Ok(()) } else { leave_host() };
    own.map_err(|e| Error::new(format!("cannot create a network namespace ({e})")))?;
    Ok(is_rootless)
}

/// Gives this process these ids, in a new user namespace. A program that it then executes has no
/// capabilities, unless it is root. No other thread may run yet.
pub fn become_user(uid: u32, gid: u32) -> io::Result<()> {
    let (user, group) = (geteuid(), getegid());
    unshare(CloneFlags::CLONE_NEWUSER)?;
    // Without this, the kernel refuses the map of groups.
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{uid} {user} 1"))?;
    fs::write("/proc/self/gid_map", format!("{gid} {group} 1"))
}

fn become_root() -> io::Result<()> {
    become_user(0, 0).and_then(|()| leave_host())
}

fn leave_host() -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWNET)?;
    let none = None::<&str>;
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)?;
    replace_run()?;
    // Shows the devices of the new network. Containers may refuse it; then /sys shows the host's,
    // and only warnings about them are missing.
    let _ = mount(Some("sysfs"), "/sys", Some("sysfs"), SAFE | MsFlags::MS_NOEXEC, none);
    Ok(())
}

/// `ip netns`, iptables and raftq itself keep files in `/run`, where only the host's root may
/// write. So raftq gets a `/run` of its own with places for these files. Everything else stays
/// where it was: users have directories there, and may want results in them.
fn replace_run() -> io::Result<()> {
    let none = None::<&str>;
    let host = fs::File::open("/run")?;
    let old = format!("/proc/self/fd/{}", host.as_raw_fd());
    let tmpfs = |place: &str| mount(Some("tmpfs"), place, Some("tmpfs"), SAFE, Some("mode=755"));
    tmpfs("/run")?;
    for directory in OWN_DIRECTORIES {
        let place = format!("/run/{directory}");
        fs::create_dir(&place)?;
        tmpfs(&place)?;
    }
    fs::File::create(format!("/run/{LOCK}"))?;
    for entry in fs::read_dir(&old)? {
        let entry = entry?;
        let name = entry.file_name();
        if OWN_DIRECTORIES.iter().chain([&LOCK]).all(|own| name != *own) {
            // Writing there then fails with an error, since the new `/run` is read-only.
            keep(&entry, &Path::new("/run").join(&name)).unwrap_or_else(|e| {
                log::debug!("/run/{} is missing in the new namespace: {e}", name.display());
            });
        }
    }
    // Results in a new directory here would disappear with the namespace.
    let read_only = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY | SAFE;
    Ok(mount(none, "/run", none, read_only, none)?)
}

/// Shows an entry of the host's `/run` in the new one.
fn keep(entry: &fs::DirEntry, place: &Path) -> io::Result<()> {
    let kind = entry.file_type()?;
    if kind.is_symlink() {
        return symlink(fs::read_link(entry.path())?, place);
    }
    if kind.is_dir() {
        fs::create_dir(place)?;
    } else {
        fs::File::create(place)?;
    }
    let none = None::<&str>;
    Ok(mount(Some(&entry.path()), place, none, MsFlags::MS_BIND | MsFlags::MS_REC, none)?)
}

/// The setting of this host that keeps ordinary users from it, if there is one, and the command
/// that changes it.
pub(crate) fn obstacle() -> Option<(String, String)> {
    let is = |name: &str, value: &str| {
        let now = fs::read_to_string(format!("/proc/sys/{}", name.replace('.', "/")));
        now.is_ok_and(|now| now.trim() == value)
    };
    if let Some((name, value, other)) = SETTINGS.into_iter().find(|it| is(it.0, it.1)) {
        return Some((format!("{name} is {value}"), format!("sudo sysctl {name}={other}")));
    }
    (is(NEEDS_PROFILE, "1") && !apparmor::has_profile()).then(|| {
        let why = format!("{NEEDS_PROFILE} is 1, and raftq has no AppArmor profile");
        (why, apparmor::install_command())
    })
}
