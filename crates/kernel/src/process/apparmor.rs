//! raftq under `AppArmor`: its own profile, and the profile of a container that it runs in.
//!
//! Ubuntu since 24.04 gives a user namespace with capabilities only to programs whose profile has
//! the rule `userns`. raftq's profile has that rule, and restricts nothing.

use super::capabilities::Capability;
use raftq_common::error::{Context, Error, Result};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{env, fs};

/// The option of `raftq doctor` that installs the profile.
pub(super) const OPTION: &str = "--allow-user-namespaces";

const DIRECTORY: &str = "/etc/apparmor.d";
const LABEL: &str = "/proc/thread-self/attr/apparmor/current";

/// Follows the name of a profile that restricts nothing.
const UNCONFINED: &str = " (unconfined)";

static HAS_LEFT: AtomicBool = AtomicBool::new(false);

/// Writes the profile for this binary, and loads it. Returns its file.
pub fn install() -> Result<PathBuf> {
    let binary = env::current_exe().context(|| "the path of raftq".into())?;
    let (file, text) = (Path::new(DIRECTORY).join(name(&binary)), profile(&binary)?);
    if !Path::new(DIRECTORY).join("abi/4.0").exists() {
        return Err(Error::new("this host has no AppArmor 4, so raftq needs no profile"));
    }
    let hint = format!("run: {}", install_command());
    let unwritable = |e| Error::with_hint(format!("cannot write {} ({e})", file.display()), hint);
    fs::write(&file, text).map_err(unwritable)?;
    let mut parser = Command::new("apparmor_parser");
    let why = match parser.args(["--replace", "--skip-cache"]).arg(&file).output() {
        Ok(output) if output.status.success() => return Ok(file),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(e) => e.to_string(),
    };
    // A profile that cannot be loaded would fail `apparmor.service` at each boot.
    let _ = fs::remove_file(&file);
    Err(Error::new(format!("apparmor_parser did not load the profile: {why}")))
}

/// The command that calls [`install`]. It has the whole path, since sudo has a `PATH` of its own.
pub(super) fn install_command() -> String {
    let binary = env::current_exe().unwrap_or_else(|_| "raftq".into()).display().to_string();
    let quote = if binary.contains(' ') { "'" } else { "" };
    format!("sudo {quote}{binary}{quote} doctor {OPTION}")
}

/// Whether this binary starts with a profile that restricts nothing.
pub(super) fn has_profile() -> bool {
    HAS_LEFT.load(Ordering::Relaxed) || label().ends_with(UNCONFINED)
}

/// Leaves raftq's profile if raftq has the host's privileges, and so needs no user namespace.
/// Docker's containers accept signals only from processes without any profile. No other thread may
/// run yet.
pub fn leave_own_profile() {
    let Some(profile) = label().strip_suffix(UNCONFINED).map(str::to_owned) else { return };
    let users = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    if env::current_exe().is_ok_and(|binary| name(&binary) == profile)
        && users.split_whitespace().eq(["0", "0", "4294967295"])
        && Capability::SysAdmin.is_held()
    {
        match fs::write(LABEL, "changeprofile unconfined") {
            Ok(()) => HAS_LEFT.store(true, Ordering::Relaxed),
            Err(e) => log::warn!("cannot leave the AppArmor profile {profile} ({e})"),
        }
    }
}

/// An error if a profile hides the host's processes, by which raftq finds containers.
pub fn sees_host() -> Result<()> {
    let is_denied =
        || fs::read_link("/proc/1/cwd").is_err_and(|e| e.kind() == ErrorKind::PermissionDenied);
    match label().strip_suffix(" (enforce)") {
        Some(profile) if Capability::SysPtrace.is_held() && is_denied() => Err(Error::with_hint(
            format!("the AppArmor profile {profile} hides the host's processes from raftq"),
            "start the container with --security-opt apparmor=unconfined",
        )),
        _ => Ok(()),
    }
}

fn label() -> String {
    fs::read_to_string(LABEL).unwrap_or_default().trim_end().to_owned()
}

/// The usual name of a binary's profile: `usr.bin.raftq`.
fn name(binary: &Path) -> String {
    binary.to_string_lossy().trim_start_matches('/').replace(['/', ' '], ".")
}

fn profile(binary: &Path) -> Result<String> {
    let (name, path) = (name(binary), binary.to_string_lossy());
    // Other characters may be patterns, which would match other programs.
    if !path.chars().all(|c| c.is_ascii_alphanumeric() || "/._+- ".contains(c)) {
        let why = format!("a profile cannot name the path {}", binary.display());
        return Err(Error::with_hint(why, "copy raftq to /usr/local/bin"));
    }
    Ok(format!(
        "# Lets raftq create user namespaces. Written by `raftq doctor {OPTION}`.\n\
         abi <abi/4.0>,\n\n\
         profile \"{name}\" \"{path}\" flags=(unconfined) {{\n  userns,\n}}\n"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_profile_is_for_exactly_one_binary() {
        let text = profile("/opt/my bin/raftq".as_ref()).expect("a profile");
        assert!(text.contains(r#"profile "opt.my.bin.raftq" "/opt/my bin/raftq" flags"#), "{text}");
        for path in ["/usr/*/raftq", "/a/{b,c}", "/a\"b", "/a\nb", "/@{HOME}"] {
            assert!(profile(path.as_ref()).is_err(), "{path}");
        }
    }
}
