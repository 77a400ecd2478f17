//! Requests to a running raftq through its control socket: finds the right one, and returns its
//! response.
//!
//! Errors are sentences for the user who typed a command, and begin with the command.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use raftq_common::exit_codes::{BAD_INPUT, ENVIRONMENT};
use raftq_core::time::Nanos;
use raftq_kernel::control_socket::client::{self, Question};
use raftq_kernel::control_socket::listener;
use raftq_kernel::recovery::record;
use serde_json::Value;
use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};

/// How long raftq may take. It responds within 5 s, unless it is stopped.
const LIMIT: Nanos = Nanos::from_secs(10);

/// The same for a request that only asks which raftq it is.
const SOON: Nanos = Nanos::from_secs(2);

/// Why there is no response to show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failed {
    /// The exit code.
    pub code: u8,
    /// The error message.
    pub why: String,
    /// Whether no raftq is running, or it has just ended.
    pub is_gone: bool,
}

impl Failed {
    /// A failure that does not mean that raftq is gone.
    #[must_use]
    pub fn new(code: u8, why: String) -> Self {
        Self { code, why, is_gone: false }
    }
}

/// The API path of a rule.
#[must_use]
pub fn path_of_rule(name: &str) -> String {
    format!("/v1/rules/{}", utf8_percent_encode(name, NON_ALPHANUMERIC))
}

/// The control socket of this run, or of the only one there is. `command` is the command that asks,
/// such as `raftq rules`.
pub fn find(command: &str, run: Option<&str>) -> Result<PathBuf, Failed> {
    let directory = record::directory();
    let failed = |why: String| Failed::new(ENVIRONMENT, format!("{command}: {why}"));
    let not_found = || Failed {
        is_gone: true,
        ..failed(
            "no raftq runs on this host; start one: sudo raftq --rules FILE, or raftq run \
             SCENARIO.yaml"
                .into(),
        )
    };
    let all = listener::sockets().map_err(|e| match e.kind() {
        io::ErrorKind::NotFound => not_found(),
        io::ErrorKind::PermissionDenied => failed(format!(
            "{} belongs to another user; run as that user: sudo {command} ...",
            directory.display()
        )),
        _ => failed(format!("cannot read {} ({e})", directory.display())),
    })?;
    let mut living = Vec::new();
    for (id, path) in all.into_iter().filter(|(id, _)| run.is_none_or(|run| run == id)) {
        let question = Question { method: "GET", target: "/v1/status", body: None };
        let ask = || client::ask(&path, &question, SOON);
        // A socket that is closed breaks the connections in its backlog, and refuses the next one.
        match ask().or_else(|e| if e.kind() == io::ErrorKind::TimedOut { Err(e) } else { ask() }) {
            Ok((_, body)) => {
                let status: Value = serde_json::from_slice(&body).unwrap_or_default();
                living.push((id, path, who(&status)));
            }
            // The socket of a killed raftq, which `raftq clean` removes.
            Err(e) if e.kind() == io::ErrorKind::ConnectionRefused => {}
            Err(e) if e.kind() == io::ErrorKind::TimedOut => {
                living.push((id, path, "does not answer; is it stopped (Ctrl-Z)?".into()));
            }
            Err(e) => living.push((id, path, e.to_string())),
        }
    }
    match (living.as_slice(), run) {
        ([(_, path, _)], _) => Ok(path.clone()),
        ([], None) => Err(not_found()),
        ([], Some(id)) => Err(failed(format!("no raftq runs as {id}; leave --run out"))),
        (several, _) => {
            let mut why = "several raftqs run; choose one with --run:".to_owned();
            for (id, _, who) in several {
                let _ = write!(why, "\n  --run {id}  {who}");
            }
            Err(failed(why))
        }
    }
}

/// Describes a raftq, for people.
fn who(status: &Value) -> String {
    let nodes = status["nodes"].as_array().map_or(&[][..], Vec::as_slice);
    let nodes: Vec<&str> = nodes.iter().filter_map(Value::as_str).collect();
    format!("pid {}, nodes {}", status["pid"], nodes.join(", "))
}

/// Sends one request, and returns the response unless it is an error.
pub fn call(
    command: &str,
    socket: &Path,
    method: &str,
    target: &str,
    body: Option<(&str, &[u8])>,
) -> Result<Value, Failed> {
    let failed = |code: u8, why: &str| Failed::new(code, format!("{command}: {why}"));
    let (code, body) =
        client::ask(socket, &Question { method, target, body }, LIMIT).map_err(|e| {
            let mut is_gone = false;
            let why = match e.kind() {
                io::ErrorKind::TimedOut => {
                    "raftq does not answer; if it is stopped (Ctrl-Z), continue it with `fg`".into()
                }
                io::ErrorKind::ConnectionRefused | io::ErrorKind::NotFound => {
                    is_gone = true;
                    "raftq has just ended".to_owned()
                }
                _ => format!("the control socket {} does not answer ({e})", socket.display()),
            };
            Failed { is_gone, ..failed(ENVIRONMENT, &why) }
        })?;
    let answer: Value = serde_json::from_slice(&body)
        .map_err(|e| failed(ENVIRONMENT, &format!("invalid response ({e})")))?;
    if code == 200 {
        return Ok(answer);
    }
    let word = |key: &str| answer[key].as_str().unwrap_or_default();
    let exit = if code < 500 { BAD_INPUT } else { ENVIRONMENT };
    // Errors in a rule file look the same in every command.
    Err(match answer["text"].as_str() {
        Some(text) => Failed::new(exit, format!("{text}{command}: {}", word("error"))),
        None => failed(exit, &format!("{}; {}", word("error"), word("way_out"))),
    })
}
