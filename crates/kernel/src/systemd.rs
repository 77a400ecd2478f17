//! The services of the system's systemd: their processes, their sockets, and `systemctl`.
//!
//! The control group of a process names its unit: `/system.slice/etcd.service`. Everything else is
//! a property that `systemctl show` prints (`org.freedesktop.systemd1(5)`).

use crate::net::container;
use crate::net::links;
use crate::net::netns::NetNs;
use crate::net::sock_diag::{Diag, Sock, StateFlags};
use raftq_common::Error;
use raftq_common::process::{self, Stat};
use raftq_common::text::shown;
use raftq_core::packet::{Endpoint, Proto};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

/// How long a call of `systemctl` may take.
pub const CALL_MAX: Duration = Duration::from_secs(30);

const SUFFIX: &str = ".service";

/// The properties that raftq reads.
const PROPERTIES: &str = "--property=Id,LoadState,MainPID,Transient,BoundBy,PrivateTmp,\
                          RuntimeDirectory,RuntimeDirectoryPreserve,RefuseManualStart,\
                          FailureAction,SuccessAction,OnFailure,ExecStop,ExecStopPost,WatchdogUSec";

/// A service, as it was when it was looked up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unit(BTreeMap<String, String>);

impl Unit {
    /// The service with this name or alias; `.service` may be left out.
    pub fn named(name: &str) -> Result<Self, Error> {
        let hint = "`systemctl list-units --type service` shows the names";
        if !is_name(name) {
            let why = format!("`{}` is not the name of a unit", shown(name));
            return Err(Error::input_with_hint(why, hint));
        }
        let name = format!("{}{SUFFIX}", name.strip_suffix(SUFFIX).unwrap_or(name));
        let unit = Self::parse(&call(&["show", PROPERTIES], &name).map_err(Error::new)?);
        if unit.get("LoadState") == "not-found" {
            return Err(Error::with_hint(format!("systemd has no unit {name}"), hint));
        }
        Ok(unit)
    }

    /// The service whose main process listens at this address, unless raftq runs in it.
    #[must_use]
    pub fn at(address: SocketAddr) -> Option<Self> {
        let own = service_of(std::process::id());
        let is_main = |pid: &u32| Stat::of(*pid).is_some_and(|stat| stat.parent == 1);
        process::all().filter(is_main).find_map(|pid| {
            let name = service_of(pid).filter(|name| Some(name) != own.as_ref())?;
            listening(pid, address.port()).contains(&address.ip()).then_some(())?;
            Self::named(&name).ok().filter(|unit| unit.get("MainPID") == pid.to_string())
        })
    }

    /// Reads the output of `systemctl show`.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let mut all = BTreeMap::<String, String>::new();
        for (key, value) in text.lines().filter_map(|line| line.split_once('=')) {
            // Each command of `ExecStop` has a line of its own.
            let known = all.entry(key.to_owned()).or_default();
            known.extend([if known.is_empty() { "" } else { " " }, value]);
        }
        Self(all)
    }

    /// Its full name.
    #[must_use]
    pub fn name(&self) -> &str {
        self.get("Id")
    }

    /// One of its properties; empty if systemd does not have it.
    #[must_use]
    pub fn get(&self, property: &str) -> &str {
        self.0.get(property).map_or("", String::as_str)
    }

    /// Whether this process belongs to it.
    #[must_use]
    pub fn has(&self, pid: u32) -> bool {
        service_of(pid).is_some_and(|name| name == self.name())
    }

    /// The addresses at which its processes listen at this TCP port.
    #[must_use]
    pub fn addresses(&self, port: u16) -> Vec<IpAddr> {
        let all = process::all().filter(|pid| self.has(*pid)).flat_map(|pid| listening(pid, port));
        all.collect::<BTreeSet<_>>().into_iter().collect()
    }
}

/// Whether systemd allows this name, and does not take it for a pattern or an option.
#[must_use]
pub fn is_name(text: &str) -> bool {
    let allowed = |b: u8| b.is_ascii_alphanumeric() || b":-_.\\@".contains(&b);
    (1..256).contains(&text.len()) && !text.starts_with('-') && text.bytes().all(allowed)
}

/// The command line that applies these arguments of `systemctl` to a unit.
#[must_use]
pub fn command(args: &[&str], unit: &str) -> Vec<String> {
    let words = [&["systemctl", "--no-ask-password"][..], args, &["--", unit][..]].concat();
    words.into_iter().map(str::to_owned).collect()
}

/// Runs that command, and returns its output.
pub fn call(args: &[&str], unit: &str) -> Result<String, String> {
    // The test of `sd_booted(3)`. Without it `systemctl` may do nothing, and exit with 0.
    if !Path::new("/run/systemd/system").is_dir() {
        return Err(format!("{unit} is a unit, and systemd does not run here"));
    }
    let words = command(args, unit);
    let mut systemctl = Command::new(&words[0]);
    let done = container::call(systemctl.args(&words[1..]).stdin(Stdio::null()), CALL_MAX.into());
    done.ok_or("systemctl is not installed")?
        .map_err(|why| format!("systemctl {} {unit}: {why}", args[0]))
}

fn service_of(pid: u32) -> Option<String> {
    service_in(&fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?).map(str::to_owned)
}

/// The system's service in the text of `/proc/PID/cgroup`. A user's units are below `user@UID`.
#[must_use]
pub fn service_in(text: &str) -> Option<&str> {
    let of_systemd = |start| text.lines().find_map(|line| Some(line.split_once(start)?.1));
    let path = of_systemd(":name=systemd:/").or_else(|| of_systemd("0::/"))?;
    let unit = path.split('/').find(|name| name.strip_suffix(".slice").is_none())?;
    Some(unit).filter(|unit| unit.ends_with(SUFFIX) && !unit.starts_with("user@"))
}

/// The addresses at which a process listens at this TCP port.
fn listening(pid: u32, port: u16) -> Vec<IpAddr> {
    let inode = |fd: fs::DirEntry| -> Option<u32> {
        let link = fs::read_link(fd.path()).ok()?;
        link.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
    };
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let inodes: BTreeSet<u32> = descriptors.filter_map(inode).collect();
    let mut sockets: Vec<Sock> = Vec::new();
    let Ok(ns) = NetNs::of_pid(pid) else { return Vec::new() };
    let _ = ns.enter(Diag::open).and_then(|diag| {
        diag?.all(Proto::Tcp, &StateFlags::LISTEN, |sock| {
            let is_meant = sock.local.port == port && inodes.contains(&sock.inode);
            sockets.extend(is_meant.then_some(sock));
        })
    });
    if sockets.is_empty() {
        return Vec::new();
    }
    let mut all = links::reachable(&ns);
    all.push(Ipv4Addr::LOCALHOST.into());
    all.extend(sockets.iter().map(|sock| sock.local.socket_addr().ip()));
    all.retain(|ip| {
        let end = Endpoint::new((*ip, port).into());
        // The loopback of another namespace is not the one that is meant.
        let is_usable = !ip.is_unspecified() && (!ip.is_loopback() || ns.is_current());
        is_usable && sockets.iter().any(|sock| sock.covers(end).is_some())
    });
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn only_a_service_of_the_system_is_a_unit() {
        for (text, service) in [
            ("0::/system.slice/etcd.service\n", Some("etcd.service")),
            ("0::/system.slice/system-db.slice/db@1.service/raftq-1\n", Some("db@1.service")),
            ("3:cpu:/\n1:name=systemd:/system.slice/a.service\n0::/\n", Some("a.service")),
            ("0::/user.slice/user-1.slice/user@1.service/app.slice/a.service\n", None),
            ("0::/system.slice/docker-1.scope/system.slice/a.service\n", None),
            ("0::/../etcd.service\n", None),
            ("0::/\n", None),
        ] {
            assert_eq!(service_in(text), service, "{text}");
        }
    }

    #[test]
    fn patterns_and_options_are_no_names() {
        assert!(is_name("etcd") && is_name("db@a\\x2db.service"));
        for name in ["", "--all", "etcd*", "e?", "[e]tcd", "a b", "/dev/sda"] {
            assert!(!is_name(name), "{name:?}");
        }
    }

    #[test]
    #[ignore = "needs root; make test runs it"]
    fn live_a_process_has_the_addresses_of_its_own_sockets() {
        let listener = TcpListener::bind("127.0.0.7:0").expect("a port");
        let at = listener.local_addr().expect("its address");
        assert_eq!(BTreeSet::from_iter(listening(std::process::id(), at.port())), [at.ip()].into());
        assert_eq!(
            listening(std::os::unix::process::parent_id(), at.port()),
            [] as [std::net::IpAddr; 0]
        );
    }
}
