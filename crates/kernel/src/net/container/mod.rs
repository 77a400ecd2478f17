//! Finds containers and pods by name or id.
//!
//! ```text
//! inventory.rs  all that run, with their names and services
//! clients.rs    asks the clients of the runtimes for those that the inventory does not have
//! cgroups.rs    finds them by id, in the control groups of all processes
//! proxies.rs    the helpers of the runtimes
//! resolver.rs   host names, as a container resolves them
//! ```
//!
//! A name or an abbreviated id that fits several containers is an error.

mod cgroups;
mod clients;
mod inventory;
mod proxies;
mod resolver;

pub use cgroups::is_id;
pub use clients::{Refusal, call};
pub use inventory::{Container, Runtime, Service};
pub use proxies::Proxy;

use super::netns::NetNs;
use cgroups::Ambiguous;
use clients::Lookup;
use raftq_common::Error;

/// The network namespace of a container of docker, podman, nerdctl or a CRI runtime.
pub fn network_of(name: &str) -> Result<NetNs, Error> {
    Ok(NetNs::of_pid(pid_of(name)?)?.labelled(format!("container {name}")))
}

/// A name without what tools print before it: the slash of `docker inspect`, or the runtime that
/// kubectl puts before an id.
#[must_use]
pub fn bare(name: &str) -> &str {
    name.split_once("://").map_or(name, |(_, id)| id).trim_start_matches('/')
}

/// The one container, service or pod with this name, if the inventory has any.
pub fn by_name(name: &str) -> Result<Option<Container>, Error> {
    let mut all = Container::named(bare(name));
    if all.len() > 1 {
        let names: Vec<&str> = all.iter().map(|one| one.name.as_str()).collect();
        return Err(Error::with_hint(
            format!("{} running containers are named {name}: {}", all.len(), names.join(", ")),
            "give the full name or the id of the one you mean",
        ));
    }
    Ok(all.pop())
}

/// The pid of a running container.
pub fn pid_of(name: &str) -> Result<u32, Error> {
    let name = bare(name);
    if !is_name(name) {
        return Err(Error::with_hint(
            format!("{name:?} is not the name of a container"),
            "names have letters, digits, `_`, `.` and `-`; `docker ps` or `podman ps` shows them",
        ));
    }
    if let Some(found) = by_name(name)? {
        return Ok(found.pid);
    }
    let answers = clients::ask_all(name);
    if let Some((tool, answer)) = answers.last() {
        match answer {
            Lookup::Pid(pid) => return Ok(*pid),
            Lookup::Stopped => {
                return Err(Error::with_hint(
                    format!("{tool} reports that the container {name} is not running"),
                    format!("start it: {tool} start {name}"),
                ));
            }
            Lookup::Several(n) => {
                return Err(Error::with_hint(
                    format!("{tool} knows {n} running containers named {name}"),
                    "give the id of the one you mean",
                ));
            }
            Lookup::Unknown | Lookup::Late => {}
        }
    }
    by_id(name)?.ok_or_else(|| not_found(name, &answers))
}

/// The first process of the running container with this id, which may be abbreviated.
pub fn by_id(id: &str) -> Result<Option<u32>, Error> {
    if !cgroups::is_id(id) {
        return Ok(None);
    }
    cgroups::first_process(id, &cgroups::members()).map_err(|Ambiguous(n)| {
        Error::with_hint(
            format!("{n} containers have an id that begins with {id}"),
            "give more digits",
        )
    })
}

/// The full id of the container that a process is in; a restart keeps it.
#[must_use]
pub fn id_of(pid: u32) -> Option<String> {
    cgroups::container_of(pid)
}

/// Whether all runtimes allow this name, which may have a project or a namespace before it. That
/// excludes what a client would parse as an option.
#[must_use]
pub fn is_name(text: &str) -> bool {
    let allowed = |b: u8| b.is_ascii_alphanumeric() || b"_.-".contains(&b);
    let is_part = |part: &str| {
        part.starts_with(|c: char| c.is_ascii_alphanumeric()) && part.bytes().all(allowed)
    };
    text.splitn(2, '/').all(is_part)
}

fn not_found(name: &str, answers: &[(&str, Lookup)]) -> Error {
    let asked = |(tool, answer): &(&str, Lookup)| match answer {
        Lookup::Late => format!("{tool}, which did not answer"),
        _ => (*tool).to_owned(),
    };
    let asked = match answers {
        [] => "none of docker, podman, nerdctl, crictl and ctr is installed".to_owned(),
        tools => format!("asked {}", tools.iter().map(asked).collect::<Vec<_>>().join(", ")),
    };
    Error::with_hint(
        format!("found no running container {name} ({asked}; no control group has this id)"),
        "give its id, or `pid:` of a process inside it",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_container_is_an_error_with_a_hint() {
        let error = not_found("raft9", &[("docker", Lookup::Late), ("podman", Lookup::Unknown)]);
        let expected = "found no running container raft9 (asked docker, which did not answer, \
                        podman; no control group has this id)";
        assert_eq!(error.message, expected);
        assert!(error.hint.contains("`pid:`"), "{error}");
    }

    #[test]
    fn what_a_client_could_take_for_something_else_is_refused() {
        for name in ["", "--help", "a b", "a/b/c", "a/-b", ".*"] {
            assert!(!is_name(name), "{name:?}");
        }
        assert!(is_name("raft-1_a.b") && is_name("95f7deb498fd"));
    }
}
