//! The keys of a fleet: creates them, and finds those that `raftq fleet up` has created.

use crate::messages::error;
use nix::unistd::geteuid;
use raftq_bus::{Access, SigningKey};
use raftq_common::Error;
use raftq_control::status;
use std::fs::{self, DirBuilder, OpenOptions};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// The port of a server that raftq configures. Not the usual one, which a node under test may need.
pub const PORT: u16 = 4747;

/// The seed with which agents and controller log in.
pub(super) const LOGIN: &str = "key";
/// The seed with which the controller signs.
pub(super) const SIGNING: &str = "controller.key";
/// Its public key, for agents.
pub(super) const PUBLIC: &str = "controller.pub";
/// The settings of a server that accepts only that login.
pub(super) const SERVER: &str = "nats.conf";
/// The servers that the keys are for, without logins.
pub(super) const URL: &str = "url";

/// Writes new keys, and the settings of a server, into a directory. Replaces no file.
pub fn create(directory: &Path) -> Result<(), Error> {
    let files = [LOGIN, SIGNING, PUBLIC, SERVER].map(|name| directory.join(name));
    if let Some(file) = files.iter().find(|file| file.symlink_metadata().is_ok()) {
        let hint = "name another directory; a fleet may be using these keys";
        return Err(Error::with_hint(format!("{} exists", file.display()), hint));
    }
    make_directory(directory)?;
    create_login(directory, &format!("port: {PORT}\njetstream: enabled\n"))?;
    create_signing_key(directory)
}

/// Adds the keys that `fleet up` has created for these servers, where `access` has none. With sudo
/// they may be in the home of the user who called it.
pub fn complete(access: &mut Access) {
    let caller = sudo_user();
    let own = directory(&access.prefix).ok();
    let callers = caller.as_ref().map(|(_, home)| below(&home.join(STATE), &access.prefix));
    let owners = [Some(0), Some(geteuid().as_raw()), caller.map(|(uid, _)| uid)];
    for directory in own.into_iter().chain(callers).filter(|it| it.join(URL).is_file()) {
        if let Some(path) = untrusted(&directory, &owners) {
            status::put(&format!(
                "raftq: warning: the fleet's keys in {} are skipped: {} is a link, belongs to \
                 another user, or is open to others\n",
                directory.display(),
                path.display()
            ));
        } else if is_for(&directory, access) {
            let file = |name| Some(directory.join(name)).filter(|file| file.is_file());
            access.nkey = access.nkey.take().or_else(|| file(LOGIN));
            access.signing_key = access.signing_key.take().or_else(|| file(SIGNING));
            return;
        }
    }
}

/// Where a home has the state of binaries.
const STATE: &str = ".local/state";

/// This user's directory for a fleet.
pub(super) fn directory(prefix: &str) -> Result<PathBuf, Error> {
    let set = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let state = set("XDG_STATE_HOME").or_else(|| Some(set("HOME")?.join(STATE)));
    Ok(below(&state.ok_or_else(|| error("neither HOME nor XDG_STATE_HOME is set"))?, prefix))
}

pub(super) fn make_directory(path: &Path) -> Result<(), Error> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(path);
    made.map_err(|e| error(format!("cannot create {} ({e})", path.display())))
}

/// Writes a login, and settings for a server that accepts no other one.
pub(super) fn create_login(directory: &Path, settings: &str) -> Result<(), Error> {
    let (public, seed) = raftq_bus::new_key().map_err(error)?;
    write(&directory.join(LOGIN), &(seed + "\n"))?;
    let login = format!("authorization {{ users: [{{ nkey: {public} }}] }}\n");
    write(&directory.join(SERVER), &[settings, &login].concat())
}

pub(super) fn create_signing_key(directory: &Path) -> Result<(), Error> {
    let (public, seed) = SigningKey::create().map_err(error)?;
    write(&directory.join(SIGNING), &(seed + "\n"))?;
    write(&directory.join(PUBLIC), &(public + "\n"))
}

/// Writes a new file, which only its owner can read, in place of a former one.
pub(super) fn write(path: &Path, text: &str) -> Result<(), Error> {
    // A failure shows in the next step.
    let _ = fs::remove_file(path);
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|e| error(format!("cannot write {} ({e})", path.display())))
}

fn below(state: &Path, prefix: &str) -> PathBuf {
    state.join(format!("raftq-fleet-{prefix}"))
}

/// Another server must not get orders with these keys: it could pass them on to the fleet.
fn is_for(directory: &Path, access: &Access) -> bool {
    let text = fs::read_to_string(directory.join(URL)).unwrap_or_default();
    let known = Access { urls: text.split(',').map(str::to_owned).collect(), ..Access::default() };
    let (Ok(known), Ok(given)) = (known.servers(), access.servers()) else { return false };
    given.iter().all(|a| known.iter().any(|b| (a.host(), a.port()) == (b.host(), b.port())))
}

/// The directory or file that a user other than these could have written, or could read.
fn untrusted(directory: &Path, owners: &[Option<u32>]) -> Option<PathBuf> {
    let files = [URL, LOGIN, SIGNING].map(|name| directory.join(name));
    std::iter::once(directory.to_owned()).chain(files).find(|path| {
        path.symlink_metadata().is_ok_and(|it| {
            let is_closed =
                if path == directory { it.is_dir() && is_private(it.mode()) } else { it.is_file() };
            !is_closed || !owners.contains(&Some(it.uid()))
        })
    })
}

fn is_private(mode: u32) -> bool {
    const OTHERS: u32 = 0o077;
    mode & OTHERS == 0
}

/// The id and the home of the user who called sudo.
fn sudo_user() -> Option<(u32, PathBuf)> {
    let name = std::env::var("SUDO_USER").ok().filter(|_| geteuid().is_root())?;
    // Not by the C library, which loads plugins for it: a static binary has none.
    let users = fs::read_to_string("/etc/passwd").ok()?;
    users.lines().find_map(|line| match line.split(':').collect::<Vec<_>>()[..] {
        [user, _, uid, _, _, home, ..] if user == name => Some((uid.parse().ok()?, home.into())),
        _ => None,
    })
}
