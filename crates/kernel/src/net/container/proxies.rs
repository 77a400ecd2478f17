//! Recognizes the helper processes that container runtimes run in addition to a container.
//!
//! Some hold its port in place of the node: if a port is published, the runtime's own helper
//! listens on it on the host. Faults of a node must not hit them.

use std::fmt;
use std::fs;

/// The names of the helpers in `/proc`. The kernel truncates long ones.
const HELPERS: [&str; 10] = [
    "docker-proxy",
    "conmon",
    "conmon-rs",
    "containerd-shim",
    "rootlessport",
    "rootlesskit",
    "slirp4netns",
    "pasta",
    "pasta.avx2",
    "gvproxy",
];

/// A helper, and the container that it works for, as far as its arguments name it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proxy {
    /// The name of its program.
    pub program: String,
    /// The address or the name of the container.
    container: Option<Target>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Target {
    Address(String),
    Name(String),
}

impl Proxy {
    /// The helper that this process is; `None` if it is none.
    #[must_use]
    pub fn of(pid: u32) -> Option<Self> {
        let name = name_of(pid)?;
        let args = args_of(pid);
        Self::known(&name, &args.iter().map(String::as_str).collect::<Vec<_>>())
    }

    /// Checks the first argument as well as the name, because podman runs `rootlessport` as `exe`.
    fn known(name: &str, args: &[&str]) -> Option<Self> {
        let first = args.first().and_then(|arg| arg.rsplit('/').next()).unwrap_or_default();
        // `containerd-shim-runc-v2`, `containers-rootlessport-child`.
        let is_helper = |name: &str| {
            HELPERS.contains(&name)
                || name.starts_with("containerd-shim")
                || name.starts_with("containers-rootlessport")
        };
        let program = [first, name].into_iter().find(|name| is_helper(name))?;
        let address = behind(args, "-container-ip").zip(behind(args, "-container-port"));
        let container = address
            .map(|(ip, port)| Target::Address(format!("{ip}:{port}")))
            .or_else(|| Some(Target::Name(behind(args, "-n").filter(|_| program == "conmon")?)));
        Some(Self { program: program.into(), container })
    }

    /// The address of the container, if its arguments have it.
    #[must_use]
    pub fn address(&self) -> Option<std::net::IpAddr> {
        let Some(Target::Address(at)) = &self.container else { return None };
        at.rsplit_once(':')?.0.parse().ok()
    }

    /// Advice on what to write in the cluster instead.
    #[must_use]
    pub fn hint(&self) -> String {
        match &self.container {
            Some(Target::Address(address)) => format!(
                "give the node the address that it has in its container ({address}), and a \
                 `container:`"
            ),
            Some(Target::Name(name)) => format!(
                "give the node the address that it has in its container, and `container: {name}`"
            ),
            None => "give the node the address that it has in its container, and a `container:`"
                .to_owned(),
        }
    }
}

pub(super) fn name_of(pid: u32) -> Option<String> {
    Some(fs::read_to_string(format!("/proc/{pid}/comm")).ok()?.trim_end().to_owned())
}

pub(super) fn args_of(pid: u32) -> Vec<String> {
    let args = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    String::from_utf8_lossy(&args).split('\0').map(str::to_owned).collect()
}

/// The argument that follows this flag.
pub(super) fn behind(args: &[&str], flag: &str) -> Option<String> {
    let at = args.iter().position(|arg| *arg == flag)?;
    args.get(at + 1).map(|value| (*value).to_owned())
}

impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, which publishes a container's port", self.program)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_runtimes_helper_is_known() {
        let known = |name: &str, args: &str| {
            let args: Vec<&str> = args.split(' ').collect();
            Proxy::known(name, &args).map(|proxy| (proxy.program.clone(), proxy.hint()))
        };
        let docker = "/usr/bin/docker-proxy -proto tcp -host-ip 0.0.0.0 -host-port 12381 \
                      -container-ip 172.17.0.2 -container-port 2380";
        let (program, hint) = known("docker-proxy", docker).expect("docker's");
        assert_eq!(program, "docker-proxy");
        assert!(hint.contains("172.17.0.2:2380"), "{hint}");
        let conmon = "/usr/bin/conmon --api-version 1 -c 95f7 -u 95f7 -r /usr/bin/runc -n raft1";
        let (_, hint) = known("conmon", conmon).expect("podman's");
        assert!(hint.contains("container: raft1"), "{hint}");
        for (name, args) in [
            ("exe", "containers-rootlessport-child"),
            ("rootlessport", "rootlessport"),
            ("containerd-shim", "/usr/bin/containerd-shim-runc-v2 -namespace moby -id 95f7"),
        ] {
            assert!(known(name, args).is_some(), "{name}");
        }
    }

    #[test]
    fn a_node_is_no_helper() {
        assert_eq!(Proxy::known("etcd", &["/usr/bin/etcd", "--name", "conmon"]), None);
        assert_eq!(Proxy::known("exe", &["/proc/self/exe"]), None);
        assert_eq!(Proxy::known("", &[]), None);
    }
}
