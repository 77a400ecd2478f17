//! Finds the pid of a container's first process by the container's name or id.
//!
//! The command-line clients of the installed runtimes are asked first (`container/clients.rs`).
//! Containers that they do not know are found by their ids in the control groups of all processes
//! (`container/cgroups.rs`), and those of any user's podman by name. A name or an abbreviated id
//! that fits several containers is an error.

mod cgroups;
mod clients;
mod proxies;

pub use cgroups::is_id;
pub use proxies::Proxy;

use cgroups::Ambiguous;
use clients::Lookup;
use raftq_common::Error;

/// The pid of a running container.
pub fn pid_of(name: &str) -> Result<u32, Error> {
    // `docker inspect` prints it with a slash.
    let name = name.strip_prefix('/').unwrap_or(name);
    if !is_name(name) {
        return Err(Error::with_hint(
            format!("{name:?} is not the name of a container"),
            "names have letters, digits, `_`, `.` and `-`; `docker ps` or `podman ps` shows them",
        ));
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
    // Where podman is rootless, only its own user's client knows the container.
    let ids = proxies::ids_by_conmon(name);
    if ids.len() > 1 {
        return Err(Error::with_hint(
            format!("{} running containers are named {name}", ids.len()),
            "give the id of the one you mean",
        ));
    }
    by_id(ids.first().map_or(name, String::as_str))?.ok_or_else(|| not_found(name, &answers))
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

/// Whether all runtimes allow this name. That excludes what a client would parse as an option.
fn is_name(text: &str) -> bool {
    let allowed = |b: u8| b.is_ascii_alphanumeric() || b"_.-".contains(&b);
    text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.bytes().all(allowed)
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
        for name in ["", "--help", "a b", "a/b", ".*"] {
            assert!(!is_name(name), "{name:?}");
        }
        assert!(is_name("raft-1_a.b") && is_name("95f7deb498fd"));
    }
}
