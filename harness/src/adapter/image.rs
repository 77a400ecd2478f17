//! The container image that nodes are started from.
//!
//! Docker or podman exports its files once, into raftq's cache. A node then is an ordinary process
//! with these files as its root directory, so every fault works on it as on any other node.

use super::find;
use crate::error::Context as _;
use crate::text::shown;
use crate::{Error, Result};
use serde::Deserialize;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const CLIENTS: [&str; 2] = ["docker", "podman"];

/// The `PATH` of an image that sets none.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// An image whose files are on this host.
#[derive(Clone, Debug)]
pub(super) struct Image {
    /// Its id, in hexadecimal digits.
    pub(super) id: String,
    /// The directory with its files.
    pub(super) root: PathBuf,
    pub(super) settings: Settings,
}

/// How its containers are started.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Settings {
    entrypoint: Option<Vec<String>>,
    cmd: Option<Vec<String>>,
    env: Option<Vec<String>>,
    pub(super) working_dir: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Inspected {
    id: String,
    config: Settings,
}

impl Image {
    /// Finds it with the first client that has it, or else lets the first one pull it.
    pub(super) fn get(name: &str) -> Result<Self> {
        let clients: Vec<PathBuf> = CLIENTS.iter().flat_map(|it| find::program(it)).collect();
        let first = clients.first().ok_or_else(|| Error::new("it needs docker or podman"))?;
        let inspect = |client: &Path| run(client, &["image", "inspect", "--", name]);
        let known = clients.iter().find_map(|client| Some((client, inspect(client).ok()?)));
        let pull = || run(first, &["pull", "--", name]).and_then(|_| Ok((first, inspect(first)?)));
        let (client, text) = known.map_or_else(pull, Ok)?;
        let [Inspected { id, config }] =
            serde_json::from_str(&text).context(|| "inspect".into())?;
        let id = id.trim_start_matches("sha256:").to_owned();
        if id.len() < 12 || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(Error::new(format!("`{}` is not the id of an image", shown(&id))));
        }
        // Exports without this suffix have lost the owners of their files.
        let root = images()?.join(format!("{id}-owners"));
        if !root.exists() {
            export(client, &id, &root)?;
        }
        Ok(Self { id, root, settings: config })
    }

    /// Its environment.
    pub(super) fn env(&self) -> Vec<(String, String)> {
        let own = self.settings.env.iter().flatten().filter_map(|it| it.split_once('='));
        let all = [("PATH", PATH)].into_iter().chain(own);
        all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    /// The path of `program` on this host, or without one that of the image's own command, and the
    /// arguments that belong to that. As in a container, arguments replace `Cmd`.
    pub(super) fn command(&self, program: &str, has_args: bool) -> Result<(PathBuf, Vec<String>)> {
        let Settings { entrypoint, cmd, working_dir, .. } = &self.settings;
        let mut words = entrypoint.clone().unwrap_or_default();
        if !program.is_empty() {
            words = vec![program.to_owned()];
        } else if !has_args {
            words.extend(cmd.iter().flatten().cloned());
        } else if words.is_empty() {
            words.extend(cmd.iter().flatten().take(1).cloned());
        }
        let Some((name, args)) = words.split_first() else {
            return Err(Error::new("the image has no command; set node.program"));
        };
        let path = self.env().into_iter().rfind(|(name, _)| name == "PATH").unwrap_or_default().1;
        let directories = if name.contains('/') { working_dir } else { &path };
        let inside = directories.split(':').map(|it| Path::new("/").join(it).join(name));
        let mut here = inside.map(|it| self.root.join(it.strip_prefix("/").unwrap_or(&it)));
        let found = here.find(|it| it.symlink_metadata().is_ok());
        let missing = || Error::new(format!("the image has no program `{}`", shown(name)));
        Ok((found.ok_or_else(missing)?, args.to_vec()))
    }
}

/// The directory of all images. Their programs run as root, so no other user may write there.
fn images() -> Result<PathBuf> {
    let cache =
        find::cache().ok_or_else(|| Error::new("neither HOME nor XDG_CACHE_HOME is set"))?;
    let images = cache.join("images");
    let made = DirBuilder::new().recursive(true).mode(0o700).create(&images);
    made.context(|| format!("cannot create {}", images.display()))?;
    let is_own = |path: &Path| {
        let own = nix::unistd::geteuid().as_raw();
        path.symlink_metadata().is_ok_and(|it| it.uid() == own && it.mode() & 0o022 == 0)
    };
    if is_own(&cache) && is_own(&images) {
        return Ok(images);
    }
    Err(Error::new(format!("another user can write to {}; set XDG_CACHE_HOME", images.display())))
}

fn export(client: &Path, id: &str, root: &Path) -> Result<()> {
    let part = root.with_extension(format!("{:08x}", fastrand::u32(..)));
    let (files, archive) = (part.join("files"), part.join("files.tar").display().to_string());
    fs::create_dir_all(&files).context(|| format!("cannot create {}", files.display()))?;
    let unpack = |container: String| {
        let exported = run(client, &["export", "--output", &archive, container.trim()]);
        exported.and(run(client, &["rm", "--volumes", container.trim()]))?;
        let to = files.display().to_string();
        let tar = |owners| {
            let words = [owners, "--numeric-owner", "--exclude=dev/*", "-xf", &archive, "-C", &to];
            run("tar".as_ref(), &words)
        };
        // An entry script that drops root needs its own files. Only root can give them away.
        tar("--same-owner").or_else(|_| tar("--no-same-owner"))
    };
    // The container is never started, so its command need not exist.
    let done = run(client, &["create", id, "none"]).and_then(unpack);
    // Another raftq may have been faster.
    let moved =
        done.map(|_| fs::rename(&files, root).or_else(|e| root.metadata().map(drop).or(Err(e))));
    let _ = fs::remove_dir_all(&part);
    moved?.context(|| format!("cannot create {}", root.display()))
}

fn run(program: &Path, args: &[&str]) -> Result<String> {
    let what = || format!("{} {}", program.display(), args[0]);
    let output = Command::new(program).args(args).stdin(Stdio::null()).output().context(what)?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(Error::new(format!("{}: {}", what(), shown(said.trim()))))
}
