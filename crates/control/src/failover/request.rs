//! One request of the user's probe: an HTTP call on a new connection, or a command.

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use raftq_common::clock::Deadline;
use raftq_common::process;
use raftq_core::rules::ProbeTarget;
use raftq_kernel::process::as_user::{Account, run_as};
use raftq_results::commands::quoted;
use raftq_results::ownership::calling_ids;
use std::io::{self, Read};
use std::net::ToSocketAddrs as _;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use ureq::config::Config;
use ureq::http::Uri;
use ureq::http::header::LOCATION;
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{DefaultConnector, NextTimeout, time};

/// The most bytes that are read of a response, or of a command's errors at a time.
const READ_MAX: u64 = 1 << 20;

/// The bytes at the end of a command's errors that are kept.
const KEPT: usize = 200;

/// How often a running command's errors are read.
const STEP: Duration = Duration::from_millis(20);

const TIMED_OUT: &str = "timed out";

/// Why a request has failed, in words without secrets.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// A framework or a proxy sends a redirect without calling the application.
    Redirect(String),
    Other(String),
}

/// Makes the requests.
pub(super) enum Caller {
    Http(ureq::Agent, String),
    Shell { line: String, account: Option<Account>, timeout: Duration },
}

impl Caller {
    pub(super) fn new(target: &ProbeTarget, timeout: Duration) -> Self {
        match target {
            ProbeTarget::Url(url) => {
                let config = ureq::Agent::config_builder()
                    .max_redirects(0)
                    .max_redirects_will_error(false)
                    .proxy(None)
                    // A proxy chooses its server for each connection.
                    .max_idle_connections(0)
                    .timeout_global(Some(timeout))
                    .tls_config(raftq_harness::adapter::tls_builder().build())
                    .build();
                let agent = ureq::Agent::with_parts(config, DefaultConnector::new(), OnThisThread);
                Self::Http(agent, url.clone())
            }
            ProbeTarget::Command(line) => {
                let account = calling_ids().and_then(|(uid, gid)| Account::of(uid, gid));
                Self::Shell { line: line.clone(), account, timeout }
            }
        }
    }

    /// Makes a request, and returns why it has failed. `stop` ends a command early.
    pub(super) fn call(&self, stop: &AtomicBool) -> Result<(), Failure> {
        match self {
            Self::Http(agent, url) => get(agent, url),
            Self::Shell { line, account, timeout } => {
                let mut command = Command::new("/bin/sh");
                run_as(command.args(["-c", line]), account.clone());
                run(command, Deadline::after(*timeout), stop)
                    .unwrap_or_else(|e| Err(format!("cannot run the command ({e})")))
                    .map_err(Failure::Other)
            }
        }
    }
}

/// The probe without the parts that may be secret: a login, a query, or a command's arguments.
pub(super) fn public_name(target: &ProbeTarget) -> String {
    match target {
        ProbeTarget::Url(url) => public_url(url, &['?', '#']),
        ProbeTarget::Command(line) => {
            let is_plain = |word: &&str| !word.contains(['=', '@']);
            format!("`{}`", line.split_whitespace().next().filter(is_plain).unwrap_or("sh"))
        }
    }
}

/// How to reach the Service of Kubernetes in a probe's URL, if its name is unknown on this host.
pub(super) fn forwarding(target: &ProbeTarget) -> Option<String> {
    let ProbeTarget::Url(url) = target else { return None };
    let url: Uri = url.parse().ok()?;
    let (scheme, host) = (url.scheme_str()?, url.host()?);
    let [service, namespace, "svc", ..] = host.split('.').collect::<Vec<_>>()[..] else {
        return None;
    };
    let port = url.port_u16().unwrap_or(if scheme == "https" { 443 } else { 80 });
    let [service, namespace] = [service, namespace].map(quoted);
    (host, port).to_socket_addrs().is_err().then(|| {
        format!(
            "only pods reach a Service. Leave this running, and probe {scheme}://127.0.0.1:18080; \
             it leads to one of its pods:\n         kubectl port-forward -n {namespace} \
             service/{service} 18080:{port}"
        )
    })
}

/// A URL, which may be relative, without its login and without the part from one of `ends` on.
fn public_url(url: &str, ends: &[char]) -> String {
    let kept = url.split(ends).next().unwrap_or_default();
    let name = match kept.split_once("//") {
        Some((scheme, rest)) => format!("{scheme}//{}", rest.rsplit('@').next().unwrap_or(rest)),
        None => kept.to_owned(),
    };
    if name == url { name } else { format!("{name} (shortened)") }
}

fn get(agent: &ureq::Agent, url: &str) -> Result<(), Failure> {
    let response = agent.get(url).call()?;
    if response.status().is_redirection() {
        // Servlet containers put the session's id after a semicolon.
        let target = response.headers().get(LOCATION).map_or_else(
            || "without a Location".to_owned(),
            |to| {
                let to = String::from_utf8_lossy(to.as_bytes());
                format!("to {}", public_url(&to, &['?', '#', ';']))
            },
        );
        let status = response.status().as_u16();
        return Err(Failure::Redirect(format!("status {status}, a redirect {target}")));
    }
    let mut body = response.into_body().into_reader().take(READ_MAX);
    io::copy(&mut body, &mut io::sink()).map_err(ureq::Error::from)?;
    Ok(())
}

impl From<ureq::Error> for Failure {
    fn from(error: ureq::Error) -> Self {
        Self::Other(match error {
            ureq::Error::Timeout(_) => TIMED_OUT.into(),
            ureq::Error::StatusCode(status) => format!("status {status}"),
            ureq::Error::Io(error) => error.to_string(),
            // The error may quote the URL with its login.
            ureq::Error::BadUri(_) => "the URL is not valid".into(),
            other => other.to_string(),
        })
    }
}

/// ureq's own resolver starts a thread for each request, and the changes of the address space that
/// come with it can block the verdict loop.
#[derive(Debug)]
struct OnThisThread;

impl Resolver for OnThisThread {
    fn resolve(
        &self,
        uri: &Uri,
        config: &Config,
        mut timeout: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, ureq::Error> {
        timeout.after = time::Duration::NotHappening;
        DefaultResolver::default().resolve(uri, config, timeout)
    }
}

/// Runs a command, and then kills what is left of its process group.
fn run(
    mut command: Command,
    deadline: Deadline,
    stop: &AtomicBool,
) -> io::Result<Result<(), String>> {
    let (errors, other) = UnixStream::pair()?;
    errors.set_nonblocking(true)?;
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(OwnedFd::from(other));
    let mut child = command.process_group(0).spawn()?;
    let mut said = Vec::new();
    let has_ended = process::open(child.id()).map(|pidfd| {
        loop {
            let has_ended = process::ends_before(&pidfd, deadline.min(Deadline::after(STEP)));
            // It fails when there is nothing more to read.
            let _ = (&errors).take(READ_MAX).read_to_end(&mut said);
            said.drain(..said.len().saturating_sub(KEPT));
            if has_ended || deadline.passed() || stop.load(Ordering::Relaxed) {
                break has_ended;
            }
        }
    });
    // The child is not reaped yet, so its id cannot have been reused.
    let _ = killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL);
    let status = child.wait()?;
    let said = String::from_utf8_lossy(&said);
    Ok(match (has_ended?, said.trim().lines().next_back()) {
        (false, _) => Err(TIMED_OUT.into()),
        _ if status.success() => Ok(()),
        (_, Some(last)) => Err(format!("{status}: {last}")),
        (_, None) => Err(status.to_string()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(text: &str) -> ProbeTarget {
        ProbeTarget::parse(text).expect("it is not empty")
    }

    #[test]
    fn a_command_fails_with_its_last_error_or_after_its_time() {
        let call = |line, ms| {
            Caller::new(&target(line), Duration::from_millis(ms)).call(&AtomicBool::new(false))
        };
        assert_eq!(call("head -c 3000000 /dev/zero >&2", 60_000), Ok(()));
        let failed = call("echo one >&2; echo two >&2; exit 3", 60_000);
        assert_eq!(failed, Err(Failure::Other("exit status: 3: two".into())));
        assert_eq!(call("sleep 600", 50), Err(Failure::Other(TIMED_OUT.into())));
    }

    #[test]
    fn its_name_has_no_secret() {
        let name = public_name(&target("https://me:pw@app:8/up?token=t"));
        assert_eq!(name, "https://app:8/up (shortened)");
        assert_eq!(public_name(&target("https://app:8/up")), "https://app:8/up");
        assert_eq!(public_name(&target("curl -u me:pw app")), "`curl`");
        assert_eq!(public_name(&target("TOKEN=t ./check")), "`sh`");
    }
}
