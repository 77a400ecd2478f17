//! `raftq fleet up` and `down`: agents and a server on hosts that `ssh` reaches.
//!
//! Everything on a host is in one folder (`host.sh`). Here, a folder in the user's home has the
//! list of hosts, and the key for a server that raftq has started.

mod ssh;

pub use ssh::Ssh;

use super::agent::READY;
use super::messages::trouble;
use crate::kernel::trouble::Trouble;
use raftq_bus::{Access, Bus};
use raftq_harness::adapter::Adapter;
use std::fs::{self, DirBuilder};
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// The port of a server that raftq starts. Not the usual one, which a node under test may need.
const PORT: u16 = 4747;

/// Files in the user's folder.
const HOSTS: &str = "hosts.json";
const URL: &str = "url";
const KEY: &str = "key";

/// How many hosts are set up at a time.
const AT_ONCE: usize = 8;

/// Prints a line of progress.
type Say<'a> = &'a (dyn Fn(&str) + Sync);

/// Starts an agent on each host, and a server on the first one if `access` has no URL. Returns how
/// to reach the fleet. After an error everything is removed again.
pub fn up(hosts: &[Ssh], access: Access, program: &Path, say: Say<'_>) -> Result<Access, Trouble> {
    let prefix = access.prefix.clone();
    let folder = folder(&prefix)?;
    if folder.join(HOSTS).exists() {
        let way_out = "`raftq fleet down` removes it; another one needs its own --fleet-prefix";
        return Err(Trouble::new(format!("the fleet `{prefix}` is up already"), way_out));
    }
    let made = DirBuilder::new().recursive(true).mode(0o700).create(&folder);
    made.map_err(|e| trouble(format!("cannot create {} ({e})", folder.display())))?;
    // Only hosts on which this call has created the folder are cleaned up by it.
    let created = on_each(hosts, |host| host.step(&["create"]));
    let own = hosts.iter().zip(&created).filter(|(_, created)| created.is_ok());
    let own: Vec<Ssh> = own.map(|(host, _)| host.clone()).collect();
    let started = remember(&folder, &own)
        .and_then(|()| created.into_iter().collect())
        .and_then(|()| start(hosts, access, program, &folder, say));
    started.inspect_err(|_| {
        if let Err(trouble) = remove(&own, &folder, say) {
            say(&trouble.to_string());
        }
    })
}

/// Removes everything that [`up`] has made on these hosts, or on all if none is given.
pub fn down(hosts: &[Ssh], prefix: &str, say: Say<'_>) -> Result<(), Trouble> {
    let folder = folder(prefix)?;
    let known = known(&folder);
    if hosts.is_empty() && known.is_empty() {
        let why = format!("this user has started no fleet `{prefix}`");
        return Err(Trouble::new(why, "name its hosts with --ssh"));
    }
    remove(if hosts.is_empty() { &known } else { hosts }, &folder, say)
}

/// The key for this server, if [`up`] has started it.
#[must_use]
pub fn key_for(prefix: &str, urls: &[String]) -> Option<PathBuf> {
    let folder = folder(prefix).ok()?;
    (urls == [fs::read_to_string(folder.join(URL)).ok()?]).then(|| folder.join(KEY))
}

fn start(
    hosts: &[Ssh],
    mut access: Access,
    program: &Path,
    folder: &Path,
    say: Say<'_>,
) -> Result<Access, Trouble> {
    if access.urls.is_empty() {
        access.urls.push(start_server(&hosts[0], folder, say)?);
        access.nkey = Some(folder.join(KEY));
    }
    Bus::connect(&access, "raftq fleet up").and_then(|bus| bus.bucket().map(drop)).map_err(
        |e| Trouble::new(e.to_string(), "this machine and all hosts have to reach that port"),
    )?;
    let started = on_each(hosts, |host| {
        say(&format!("{}: copying raftq", host.host));
        start_agent(host, &access, program).map(|()| say(&format!("{}: the agent runs", host.host)))
    });
    started.into_iter().collect::<Result<(), _>>().map(|()| access)
}

/// Returns the server's URL.
fn start_server(host: &Ssh, folder: &Path, say: Say<'_>) -> Result<String, Trouble> {
    let way_out = "start a server yourself, and name it with --fleet";
    let program = Adapter::load("nats").and_then(|nats| nats.get(say));
    let program = program.map_err(|e| Trouble::new(e.to_string(), way_out))?;
    let at = SocketAddr::new(host.address()?, PORT);
    let (public, seed) = raftq_bus::new_key().map_err(trouble)?;
    let config = format!(
        "listen: \"{at}\"\njetstream {{ store_dir: store }}\n\
         authorization {{ users: [{{ nkey: {public} }}] }}\n"
    );
    let url = format!("nats://{at}");
    for (name, text) in [(KEY, &seed), (URL, &url), ("nats.conf", &config)] {
        write(&folder.join(name), text)?;
    }
    host.put(&program, "nats-server")?;
    host.step(&["try", "nats-server"]).map_err(|e| Trouble::new(e.cause, way_out))?;
    host.put(&folder.join("nats.conf"), "nats.conf")?;
    host.step(&["start", "nats-server", "Server is ready", "--config", "nats.conf"])?;
    say(&format!(
        "{}: the server listens at {at}; its key is {}",
        host.host,
        folder.join(KEY).display()
    ));
    Ok(url)
}

fn start_agent(host: &Ssh, access: &Access, program: &Path) -> Result<(), Trouble> {
    host.put(program, "raftq")?;
    let way_out = "name a static program for that host with --program; `make dist` builds them";
    host.step(&["try", "raftq"]).map_err(|e| Trouble::new(e.cause, way_out))?;
    let driver = program.with_file_name("raftq-nats");
    if driver.is_file() {
        host.put(&driver, "raftq-nats")?;
    }
    let urls = access.urls.join(",");
    let mut words =
        vec!["start", "raftq", READY, "agent", "--fleet", &urls, "--fleet-prefix", &access.prefix];
    let (certificate, key) = access.certificate.clone().unzip();
    for (option, file) in [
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
fn remove(hosts: &[Ssh], folder: &Path, say: Say<'_>) -> Result<(), Trouble> {
    let removed = on_each(hosts, |host| host.step(&["remove"]));
    let mut left = known(folder);
    for (host, _) in hosts.iter().zip(&removed).filter(|(_, removed)| removed.is_ok()) {
        say(&format!("{}: everything is removed", host.host));
        left.retain(|other| other.host != host.host);
    }
    if left.is_empty() {
        // It does not exist if another user has started the fleet.
        let _ = fs::remove_dir_all(folder);
    } else {
        remember(folder, &left)?;
    }
    removed.into_iter().collect()
}

fn on_each(
    hosts: &[Ssh],
    work: impl Fn(&Ssh) -> Result<(), Trouble> + Sync,
) -> Vec<Result<(), Trouble>> {
    let mut results = Vec::new();
    for some in hosts.chunks(AT_ONCE) {
        std::thread::scope(|scope| {
            let threads: Vec<_> = some.iter().map(|host| scope.spawn(|| work(host))).collect();
            results.extend(threads.into_iter().map(|one| one.join().expect("ssh is only called")));
        });
    }
    results
}

fn folder(prefix: &str) -> Result<PathBuf, Trouble> {
    let set = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let state = set("XDG_STATE_HOME").or_else(|| Some(set("HOME")?.join(".local/state")));
    let state = state.ok_or_else(|| trouble("neither HOME nor XDG_STATE_HOME is set"))?;
    Ok(state.join(format!("raftq-fleet-{prefix}")))
}

fn known(folder: &Path) -> Vec<Ssh> {
    serde_json::from_slice(&fs::read(folder.join(HOSTS)).unwrap_or_default()).unwrap_or_default()
}

fn remember(folder: &Path, hosts: &[Ssh]) -> Result<(), Trouble> {
    write(&folder.join(HOSTS), &serde_json::to_string(hosts).map_err(trouble)?)
}

fn write(path: &Path, text: &str) -> Result<(), Trouble> {
    fs::write(path, text).map_err(|e| trouble(format!("cannot write {} ({e})", path.display())))
}
