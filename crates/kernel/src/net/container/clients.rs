//! Asks the command-line clients of container runtimes for the process of a container.

use crate::poll::pause;
use raftq_common::clock;
use raftq_core::time::Nanos;
use std::collections::BTreeSet;
use std::io::Read;
use std::process::{Command, Stdio};

/// The longest that one call may take; they answer in tens of milliseconds.
const ANSWER: Nanos = Nanos::from_secs(5);

/// Clients that know a container by its name and by its id.
const BY_NAME: [&str; 3] = ["docker", "podman", "nerdctl"];

/// What a client answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Lookup {
    /// The container's first process.
    Pid(u32),
    /// It exists and does not run.
    Stopped,
    /// The client knows no such container.
    Unknown,
    /// This many running containers have the name.
    Several(usize),
    /// The client did not answer in time.
    Late,
}

/// Asks a client for a container; `None` if it is not installed.
type Ask = fn(&'static str, &str) -> Option<Lookup>;

/// Asks each client that is installed, until one knows the container.
pub(super) fn ask_all(name: &str) -> Vec<(&'static str, Lookup)> {
    let by_name = BY_NAME.map(|tool| (tool, inspect as Ask));
    let others: [(&str, Ask); 2] = [("crictl", ask_crictl), ("ctr", ask_ctr)];
    let mut answers = Vec::new();
    for (tool, look_up) in by_name.into_iter().chain(others) {
        let Some(answer) = look_up(tool, name) else { continue };
        let is_known = !matches!(answer, Lookup::Unknown | Lookup::Late);
        answers.push((tool, answer));
        if is_known {
            break;
        }
    }
    answers
}

fn inspect(tool: &'static str, name: &str) -> Option<Lookup> {
    // Not plain `inspect`: an image or a volume may have the same name.
    let args = ["container", "inspect", "--format", "{{.State.Pid}}", "--", name];
    Some(ask(tool, &args, ANSWER)?.map_or_else(Lookup::from, |text| pid_in(&text)))
}

/// The client of Kubernetes' runtimes, containerd and CRI-O: it inspects by id only.
fn ask_crictl(tool: &'static str, name: &str) -> Option<Lookup> {
    let by_id = |id: &str| {
        let template =
            ["inspect", "--output", "go-template", "--template", "{{.info.pid}}", "--", id];
        Some(ask(tool, &template, ANSWER)?.map_or_else(Lookup::from, |text| pid_in(&text)))
    };
    let answer = by_id(name)?;
    if answer != Lookup::Unknown {
        return Some(answer);
    }
    // `--name` takes a regular expression. Of the characters in names, only the dot is special
    // there.
    let exactly = format!("^{}$", name.replace('.', "\\."));
    match ask(tool, &["ps", "--quiet", "--name", &exactly], ANSWER)? {
        Err(refusal) => Some(refusal.into()),
        Ok(text) => match text.split_whitespace().collect::<Vec<_>>()[..] {
            [] => Some(Lookup::Unknown),
            [id] => by_id(id),
            ref ids => Some(Lookup::Several(ids.len())),
        },
    }
}

/// containerd's own client: each of its namespaces has names of its own.
fn ask_ctr(tool: &'static str, name: &str) -> Option<Lookup> {
    let namespaces = match ask(tool, &["namespaces", "list", "--quiet"], ANSWER)? {
        Ok(text) => text,
        Err(refusal) => return Some(refusal.into()),
    };
    let mut pids = BTreeSet::new();
    for namespace in namespaces.split_whitespace() {
        match ask(tool, &["--namespace", namespace, "tasks", "list"], ANSWER)? {
            Ok(text) => pids.extend(tasks(&text, name)),
            Err(refusal) => return Some(refusal.into()),
        }
    }
    Some(match (pids.first(), pids.len()) {
        (None, _) => Lookup::Unknown,
        (Some(pid), 1) => Lookup::Pid(*pid),
        (_, several) => Lookup::Several(several),
    })
}

/// The processes of the tasks with this name in a table `TASK PID STATUS`.
fn tasks(table: &str, name: &str) -> Vec<u32> {
    let rows = table.lines().skip(1).filter_map(|line| {
        let mut columns = line.split_whitespace();
        Some((columns.next()?, columns.next()?.parse().ok()?, columns.next()?))
    });
    let fits = |task: &str| task == name || super::cgroups::is_id(name) && task.starts_with(name);
    rows.filter(|(task, _, status)| fits(task) && *status != "STOPPED")
        .map(|(_, pid, _)| pid)
        .collect()
}

/// A container that exists but does not run has pid 0.
fn pid_in(text: &str) -> Lookup {
    match text.trim().parse() {
        Ok(0) => Lookup::Stopped,
        Ok(pid) => Lookup::Pid(pid),
        Err(_) => Lookup::Unknown,
    }
}

/// Why a call returned no output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The tool failed, with this message.
    Failed(String),
    /// It did not end in time.
    Late,
}

impl From<Refusal> for Lookup {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Failed(_) => Self::Unknown,
            Refusal::Late => Self::Late,
        }
    }
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Failed(why) => f.write_str(&raftq_common::text::shown(why.trim())),
            Self::Late => f.write_str("it did not end in time"),
        }
    }
}

fn ask(tool: &str, args: &[&str], limit: Nanos) -> Option<Result<String, Refusal>> {
    call(Command::new(tool).args(args).stdin(Stdio::null()), limit)
}

/// Returns what the client of a runtime prints; `None` if it is not installed. A daemon that hangs
/// must not hang raftq.
pub fn call(command: &mut Command, limit: Nanos) -> Option<Result<String, Refusal>> {
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().ok()?;
    let (output, errors) = (read(child.stdout.take()?), read(child.stderr.take()?));
    let until = clock::now_ns() + limit;
    let status = loop {
        match child.try_wait() {
            Ok(Some(status)) => break status,
            Ok(None) if clock::now_ns() < until => pause(Nanos::from_millis(5)),
            _ => {
                let _ = child.kill();
                let _ = child.wait();
                return Some(Err(Refusal::Late));
            }
        }
    };
    // A process that the tool left behind may keep the pipe open.
    let text = if status.success() { output } else { errors };
    Some(match text.recv_timeout(until.saturating_sub(clock::now_ns()).into()) {
        Ok(text) if status.success() => Ok(text),
        Ok(text) => Err(Refusal::Failed(text)),
        Err(_) => Err(Refusal::Late),
    })
}

/// Reads on another thread, because a long table does not fit into the pipe.
fn read(mut pipe: impl Read + Send + 'static) -> crossbeam_channel::Receiver<String> {
    let (send, text) = crossbeam_channel::bounded(1);
    std::thread::spawn(move || {
        let mut text = Vec::new();
        let _ = pipe.read_to_end(&mut text);
        let _ = send.send(String::from_utf8_lossy(&text).into_owned());
    });
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tool_that_hangs_is_given_up() {
        assert_eq!(ask("sleep", &["5"], Nanos::from_millis(20)), Some(Err(Refusal::Late)));
        let limit = Nanos::from_secs(10);
        assert_eq!(ask("false", &[], limit), Some(Err(Refusal::Failed(String::new()))));
        assert_eq!(ask("echo", &["17"], limit), Some(Ok("17\n".into())));
        assert_eq!(ask("raftq-no-such-tool", &[], limit), None);
    }

    #[test]
    fn a_long_answer_is_read_whole() {
        let text = ask("seq", &["30000"], Nanos::from_secs(10));
        assert!(text.is_some_and(|text| text.is_ok_and(|text| text.ends_with("\n30000\n"))));
    }

    #[test]
    fn a_process_id_of_zero_is_a_container_that_does_not_run() {
        assert_eq!(pid_in("4711\n"), Lookup::Pid(4711));
        assert_eq!(pid_in("0\n"), Lookup::Stopped);
        assert_eq!(pid_in("<no value>\n"), Lookup::Unknown);
    }

    #[test]
    fn tasks_of_containerd_are_found_by_name_and_by_the_first_digits_of_an_id() {
        let id = "95f7deb498fd18496c5dfc3b83995f9bd59c59cca21146492d118b1a1bd2218f";
        let table = format!(
            "TASK     PID     STATUS    \nraft1    2041    RUNNING\nraft10    2042    RUNNING\n\
             raft3    2043    STOPPED\n{id}    2044    PAUSED\n"
        );
        assert_eq!(tasks(&table, "raft1"), [2041]);
        assert_eq!(tasks(&table, "raft3"), [0; 0]);
        assert_eq!(tasks(&table, &id[..12]), [2044]);
        assert_eq!(tasks("", "raft1"), [0; 0]);
    }
}
