//! `raftq fleet up` and `down`: agents and a server on hosts that `ssh` reaches.
//!
//! Everything on a host is in one directory (`host.sh`). Here, a directory in the user's home has
//! the list of hosts, and the keys (`keys.rs`). The signing key never leaves it.

pub mod keys;
pub mod kubernetes;
mod ssh;

pub use ssh::Ssh;

use super::NO_LOGIN;
use super::agent::{Allowed, READY};
use super::messages::error;
use keys::{LOGIN, PUBLIC, SERVER, SIGNING, URL, write};
use raftq_bus::{Access, Bus};
use raftq_common::Error;
use raftq_harness::adapter::Adapter;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;

pub use keys::PORT;

/// The list of hosts in the user's directory.
const HOSTS: &str = "hosts.json";

/// The login of a URL is there until the hosts have it.
const PASSWORD: &str = "login";

/// The nodes of `raftq demo`.
const DEMO_NODES: usize = 3;

/// How many hosts are set up at a time.
const AT_ONCE: usize = 8;

/// Prints a line of progress.
type Progress<'a> = &'a (dyn Fn(&str) + Sync);

/// The agent that [`up`] starts on each host.
#[derive(Clone, Copy, Debug)]
pub struct Agent<'a> {
    /// The raftq that is copied.
    pub program: &'a Path,
    /// Its limits.
    pub allowed: &'a Allowed,
}

/// Starts an agent on each host, and a server on the first one if `access` has no URL. Returns how
/// to reach the fleet. After an error everything is removed again.
pub fn up(
    hosts: &[Ssh],
    access: Access,
    agent: Agent<'_>,
    say: Progress<'_>,
) -> Result<Access, Error> {
    let prefix = access.prefix.clone();
    let directory = keys::directory(&prefix)?;
    if directory.join(HOSTS).exists() {
        let hint = "`raftq fleet down` removes it; another one needs its own --fleet-prefix";
        return Err(Error::with_hint(format!("the fleet `{prefix}` is up already"), hint));
    }
    keys::make_directory(&directory)?;
    // Only hosts on which this call has created the directory are cleaned up by it.
    let created = on_each(hosts, |host| host.step(&["create"]));
    let own = hosts.iter().zip(&created).filter(|(_, created)| created.is_ok());
    let own: Vec<Ssh> = own.map(|(host, _)| host.clone()).collect();
    let started = remember(&directory, &own)
        .and_then(|()| created.into_iter().collect())
        .and_then(|()| start(hosts, access, agent, &directory, say));
    started.inspect_err(|_| {
        if let Err(error) = remove(&own, &directory, say) {
            say(&error.to_string());
        }
    })
}

/// Starts again what has ended on those of these hosts that [`up`] has set up, as after a reboot.
/// Returns whether there was anything.
pub fn restart(hosts: &[Ssh], prefix: &str, say: Progress<'_>) -> Result<bool, Error> {
    let mut has_started = false;
    // The first one has the server, which the agents need.
    for known in known(&keys::directory(prefix)?) {
        let Some(host) = hosts.iter().find(|it| it.host == known.host) else { continue };
        for program in host.restart()? {
            say(&format!("{}: {program} runs again, with its earlier options", host.host));
            has_started = true;
        }
    }
    Ok(has_started)
}

/// Removes everything that [`up`] has made on these hosts, or on all if none is given.
pub fn down(hosts: &[Ssh], prefix: &str, say: Progress<'_>) -> Result<(), Error> {
    let directory = keys::directory(prefix)?;
    let known = known(&directory);
    if hosts.is_empty() && known.is_empty() {
        let why = format!("this user has started no fleet `{prefix}`");
        return Err(Error::with_hint(why, "name its hosts with --ssh"));
    }
    remove(if hosts.is_empty() { &known } else { hosts }, &directory, say)
}

/// Whether `raftq demo` can run on these hosts: there are enough, and its ports are free.
#[must_use]
pub fn has_room_for_demo(hosts: &[Ssh]) -> bool {
    hosts.len() >= DEMO_NODES
        && on_each(hosts, |host| host.step(&["free", "2379", "2380"])).iter().all(Result::is_ok)
}

fn start(
    hosts: &[Ssh],
    mut access: Access,
    agent: Agent<'_>,
    directory: &Path,
    say: Progress<'_>,
) -> Result<Access, Error> {
    if access.urls.is_empty() {
        access.urls.push(start_server(&hosts[0], directory, say)?);
        access.nkey = Some(directory.join(LOGIN));
    }
    write(&directory.join(URL), &access.public_urls())?;
    if let Some(key) = access.signer().map_err(error)? {
        write(&directory.join(PUBLIC), &key.public())?;
    } else {
        keys::create_signing_key(directory)?;
        say(&format!(
            "agents follow only orders signed with {}",
            directory.join(SIGNING).display()
        ));
    }
    let unreached = |e: raftq_common::Error| {
        Error::with_hint(e.to_string(), "this machine and all hosts have to reach that port")
    };
    let bus = Bus::connect(&access, "raftq fleet up").map_err(unreached)?;
    bus.bucket().map_err(error)?;
    if bus.is_open_to_all(&access) {
        say(&format!("warning: {NO_LOGIN}"));
    }
    // All users of a host can read a command line.
    let mut there = access.clone();
    if let (None, Some(login)) = (&access.login, access.login_in_urls().map_err(error)?) {
        write(there.login.insert(directory.join(PASSWORD)), &login)?;
    }
    let started = on_each(hosts, |host| {
        say(&format!("{}: copying raftq", host.host));
        start_agent(host, &there, agent, &directory.join(PUBLIC))?;
        say(&format!("{}: the agent runs", host.host));
        Ok(())
    });
    // It exists only for such a URL.
    let _ = fs::remove_file(directory.join(PASSWORD));
    started.into_iter().collect::<Result<(), _>>().map(|()| access)
}

/// Returns the server's URL.
fn start_server(host: &Ssh, directory: &Path, say: Progress<'_>) -> Result<String, Error> {
    let hint = "start a server yourself, and name it with --fleet";
    let program = Adapter::load("nats").and_then(|nats| nats.get(say));
    let program = program.map_err(|e| Error::with_hint(e.to_string(), hint))?;
    let at = SocketAddr::new(host.address()?, PORT);
    keys::create_login(
        directory,
        &format!("listen: \"{at}\"\njetstream {{ store_dir: store }}\n"),
    )?;
    host.put(&program, "nats-server")?;
    host.step(&["try", "nats-server"]).map_err(|e| Error::with_hint(e.message, hint))?;
    host.put(&directory.join(SERVER), SERVER)?;
    host.step(&["start", "nats-server", "Server is ready", "--config", SERVER])?;
    say(&format!(
        "{}: the server listens at {at}; its key is {}",
        host.host,
        directory.join(LOGIN).display()
    ));
    Ok(format!("nats://{at}"))
}

fn start_agent(
    host: &Ssh,
    access: &Access,
    Agent { program, allowed }: Agent<'_>,
    public: &Path,
) -> Result<(), Error> {
    host.put(program, "raftq")?;
    let hint = "name a static binary for that host with --program; `make dist` builds them";
    host.step(&["try", "raftq"]).map_err(|e| Error::with_hint(e.message, hint))?;
    for name in ["raftq-nats", "raftq-kafka"] {
        let driver = program.with_file_name(name);
        if driver.is_file() {
            host.put(&driver, name)?;
        }
    }
    let (urls, limits) = (access.public_urls(), allowed.options());
    let mut words =
        vec!["start", "raftq", READY, "agent", "--fleet", &urls, "--fleet-prefix", &access.prefix];
    words.extend(limits.iter().map(String::as_str));
    let (certificate, key) = access.certificate.clone().unzip();
    for (option, file) in [
        ("--controller-key", &Some(public.to_owned())),
        ("--fleet-login", &access.login),
        ("--fleet-creds", &access.credentials),
        ("--fleet-nkey", &access.nkey),
        ("--fleet-ca", &access.ca),
        ("--fleet-cert", &certificate),
        ("--fleet-key", &key),
    ] {
        if let Some(file) = file {
            let name = option.trim_start_matches('-');
            host.put(file, name)?;
            words.extend([option, name]);
        }
    }
    host.step(&words)
}

/// Hosts that cannot be cleaned up stay in the list.
fn remove(hosts: &[Ssh], directory: &Path, say: Progress<'_>) -> Result<(), Error> {
    let removed = on_each(hosts, |host| host.step(&["remove"]));
    let mut left = known(directory);
    for (host, _) in hosts.iter().zip(&removed).filter(|(_, removed)| removed.is_ok()) {
        say(&format!("{}: everything is removed", host.host));
        left.retain(|other| other.host != host.host);
    }
    if left.is_empty() {
        // It does not exist if another user has started the fleet.
        let _ = fs::remove_dir_all(directory);
    } else {
        remember(directory, &left)?;
    }
    removed.into_iter().collect()
}

fn on_each(
    hosts: &[Ssh],
    work: impl Fn(&Ssh) -> Result<(), Error> + Sync,
) -> Vec<Result<(), Error>> {
    let mut results = Vec::new();
    for some in hosts.chunks(AT_ONCE) {
        std::thread::scope(|scope| {
            let threads: Vec<_> = some.iter().map(|host| scope.spawn(|| work(host))).collect();
            results.extend(threads.into_iter().map(|one| one.join().expect("ssh is only called")));
        });
    }
    results
}

fn known(directory: &Path) -> Vec<Ssh> {
    serde_json::from_slice(&fs::read(directory.join(HOSTS)).unwrap_or_default()).unwrap_or_default()
}

fn remember(directory: &Path, hosts: &[Ssh]) -> Result<(), Error> {
    write(&directory.join(HOSTS), &serde_json::to_string(hosts).map_err(error)?)
}
