//! Makes the files of a container image the root directory of this process.

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use std::net::IpAddr;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::{env, fs, io};

/// Where the host's files are until the shared ones are mounted.
const HOST: &str = ".raftq-host";

/// Provides what a runtime would, after [`enter`]: a host name that resolves, and a data directory
/// that a program can use after its entry script has dropped root.
pub(crate) fn furnish(address: IpAddr, data: &Path) -> io::Result<()> {
    let name = fs::read_to_string("/proc/sys/kernel/hostname")?;
    fs::create_dir_all("/etc")?;
    fs::write("/etc/hosts", format!("127.0.0.1 localhost\n::1 localhost\n{address} {name}"))?;
    // A script that has taken the directory has also chosen its mode.
    if fs::metadata(data)?.uid() == 0 {
        fs::set_permissions(data, fs::Permissions::from_mode(0o1777))?;
    }
    Ok(())
}

/// What is written there, outside the `shared` directories of the host, ends with the process, as
/// in a new container.
pub(crate) fn enter(root: &Path, shared: &[String], directory: &Path) -> io::Result<()> {
    let none = None::<&str>;
    let bind = |from: &Path, to: &Path| {
        fs::create_dir_all(to)?;
        io::Result::Ok(mount(Some(from), to, none, MsFlags::MS_BIND | MsFlags::MS_REC, none)?)
    };
    let shared = shared.iter().map(|path| Ok((fs::canonicalize(path)?, PathBuf::from(path))));
    let shared: Vec<_> = shared.collect::<io::Result<_>>()?;
    unshare(CloneFlags::CLONE_NEWNS)?;
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_SLAVE, none)?;
    let own = root.with_file_name("mounted");
    fs::create_dir_all(&own)?;
    mount(Some("tmpfs"), &own, Some("tmpfs"), MsFlags::MS_NOSUID, none)?;
    // Relative paths, since the options cannot have a comma or a colon.
    env::set_current_dir(&own)?;
    ["upper", "work", "root"].iter().try_for_each(fs::create_dir)?;
    std::os::unix::fs::symlink(root, "lower")?;
    let layers = "lowerdir=lower,upperdir=upper,workdir=work";
    mount(Some("overlay"), "root", Some("overlay"), MsFlags::MS_NOSUID, Some(layers))?;
    // Fails if the image has a link of this name, which could lead to the host.
    fs::create_dir(Path::new("root").join(HOST))?;
    bind(Path::new("/"), &Path::new("root").join(HOST))?;
    // From here on, the links of the image lead to its own files.
    std::os::unix::fs::chroot("root")?;
    env::set_current_dir("/")?;
    for name in ["proc", "dev", "sys"] {
        bind(&Path::new(HOST).join(name), Path::new(name))?;
    }
    // The host's directories above the shared ones may be closed to the user of the image.
    mount(Some("tmpfs"), "/dev/shm", Some("tmpfs"), MsFlags::MS_NOSUID, none)?;
    for (from, to) in &shared {
        bind(&Path::new(HOST).join(from.strip_prefix("/").unwrap_or(from)), to)?;
    }
    umount2(HOST, MntFlags::MNT_DETACH)?;
    fs::remove_dir(HOST)?;
    fs::create_dir_all(directory)?;
    env::set_current_dir(directory)
}
