//! Gets the secrets of TLS between peers: from key logs, and from probes in Go processes.
//!
//! The verdict loop announces a session when its `ClientHello` passes, which is before its secrets
//! exist. Only secrets of announced sessions are kept, and only until their keys are derived.

use nix::fcntl::{FallocateFlags, fallocate};
use nix::sys::memfd::{MFdFlags, memfd_create};
use raftq_common::Error;
use raftq_common::error::Context as _;
use raftq_common::process::Stat;
use raftq_core::wire::tls::{Label, Random, Secret, Secrets, key_log};
use raftq_kernel::process::go_probe::{Function, GoSecrets, Probe, key_log_function};
use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Limit of the sessions that wait for their secrets in a key log.
const EXPECTED_MAX: usize = 128;

/// Limit of the text that is kept for a file of secrets.
const KEPT_MAX: usize = 16 << 20;

/// A key log that processes append to.
#[derive(Debug)]
struct Log {
    file: File,
    /// How far it was read.
    at: u64,
    /// Whether it is raftq's own, in memory. Then what was read is erased.
    is_own: bool,
}

/// What only the verdict loop uses while it runs, so that it never waits for the lock.
#[derive(Debug, Default)]
struct Logs {
    all: Vec<Log>,
    expected: VecDeque<(Random, [Option<Secret>; Label::ALL.len()])>,
    /// The lines of all sessions, if the user has asked for them.
    kept: Option<String>,
}

impl Logs {
    fn read_new_lines(&mut self) {
        let mut buffer = [0; 8 << 10];
        for log in &mut self.all {
            let before = log.at;
            while let Ok(len @ 1..) = log.file.read_at(&mut buffer, log.at) {
                let end = buffer[..len].iter().rposition(|byte| *byte == b'\n').map(|at| at + 1);
                let Some(end) = end.or((len == buffer.len()).then_some(len)) else { break };
                for (session, label, secret) in
                    buffer[..end].split(|b| *b == b'\n').filter_map(key_log::parse)
                {
                    if let Some((_, secrets)) = self.expected.iter_mut().find(|it| it.0 == session)
                    {
                        secrets[label as usize] = Some(secret);
                    }
                }
                log.at += end as u64;
            }
            if let (true, Ok(len @ 1..)) = (log.is_own && log.at > before, i64::try_from(log.at)) {
                let erase =
                    FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
                let _ = fallocate(&log.file, erase, 0, len);
            }
        }
    }
}

#[derive(Debug, Default)]
struct Probes {
    /// The function in each binary, by device and inode.
    functions: BTreeMap<(u64, u64), Result<Option<Function>, String>>,
    /// By process and binary.
    active: BTreeMap<(u32, (u64, u64)), Probe>,
}

/// The secrets of one cluster.
#[derive(Debug)]
pub struct PeerSecrets {
    go: Result<GoSecrets, String>,
    probes: Mutex<Probes>,
    logs: Mutex<Logs>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl PeerSecrets {
    /// With `keeps`, [`PeerSecrets::write`] has the secrets of all sessions that were read.
    #[must_use]
    pub fn new(keeps: bool) -> Self {
        let expected = VecDeque::with_capacity(EXPECTED_MAX);
        let logs = Logs { all: Vec::new(), expected, kept: keeps.then(String::new) };
        let go = GoSecrets::load().map_err(|e| format!("this host runs no BPF for raftq ({e})"));
        Self { go, probes: Mutex::default(), logs: Mutex::new(logs) }
    }

    /// Creates a key log in memory. Returns its path, for `SSLKEYLOGFILE`.
    pub fn own_key_log(&self) -> Result<String, Error> {
        let file = memfd_create("raftq-key-log", MFdFlags::MFD_CLOEXEC)
            .context(|| "a key log in memory".into())?;
        let path = format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd());
        lock(&self.logs).all.push(Log { file: file.into(), at: 0, is_own: true });
        Ok(path)
    }

    /// Follows the key log of a process from its present end on.
    pub fn follow(&self, path: &Path) -> Result<(), Error> {
        let file = OpenOptions::new().read(true).custom_flags(nix::libc::O_NONBLOCK).open(path);
        let file = file.map_err(|e| Error::input(format!("{}: {e}", path.display())))?;
        let info = file.metadata().ok().filter(fs::Metadata::is_file);
        let info =
            info.ok_or_else(|| Error::input(format!("{} is no regular file", path.display())))?;
        lock(&self.logs).all.push(Log { file, at: info.len(), is_own: false });
        Ok(())
    }

    /// Probes a process, unless it has a probe. `binary` is what it is about to run, if not what it
    /// runs now. Returns whether it is a Go program with TLS.
    pub fn probe(&self, pid: u32, binary: Option<&Path>) -> Result<bool, String> {
        let path = binary.map_or_else(|| PathBuf::from(format!("/proc/{pid}/exe")), Path::to_owned);
        // A process that has ended has no binary.
        let Ok(info) = fs::metadata(&path) else { return Ok(false) };
        let (file, mut probes) = ((info.dev(), info.ino()), lock(&self.probes));
        let find = || key_log_function(&path).map_err(|e| format!("{}: {e}", path.display()));
        let Some(function) = probes.functions.entry(file).or_insert_with(find).clone()? else {
            return Ok(false);
        };
        probes.active.retain(|(pid, _), _| Stat::of(*pid).is_some());
        if let std::collections::btree_map::Entry::Vacant(free) = probes.active.entry((pid, file)) {
            let probe = self.go.as_ref().map_err(String::clone)?.probe(pid, &path, function);
            free.insert(probe.map_err(|e| format!("process {pid} cannot be probed ({e})"))?);
        }
        Ok(true)
    }

    /// Writes the secrets of all sessions that were read into a new file that only its owner can
    /// read.
    pub fn write(&self, path: &Path) -> Result<(), Error> {
        let text = lock(&self.logs).kept.take().unwrap_or_default();
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
        file.and_then(|mut file| file.write_all(text.as_bytes()))
            .context(|| format!("cannot write {}", path.display()))
    }
}

impl Secrets for PeerSecrets {
    fn expect(&self, session: &Random) {
        self.go.iter().for_each(|go| go.expect(session));
        let expected = &mut lock(&self.logs).expected;
        if expected.len() == EXPECTED_MAX {
            expected.pop_front();
        }
        expected.push_back((*session, Default::default()));
    }

    fn find(&self, session: &Random, label: Label) -> Option<Secret> {
        self.go.as_ref().ok().and_then(|go| go.find(session, label)).or_else(|| {
            let mut logs = lock(&self.logs);
            logs.read_new_lines();
            logs.expected.iter().find(|it| it.0 == *session)?.1[label as usize]
        })
    }

    fn discard_others(&self) {
        let mut logs = lock(&self.logs);
        if logs.all.iter().any(|log| log.is_own) {
            logs.read_new_lines();
        }
    }

    fn forget(&self, session: &Random) {
        let keeps = lock(&self.logs).kept.as_ref().is_some_and(|kept| kept.len() < KEPT_MAX);
        for (label, _) in Label::ALL.into_iter().filter(|_| keeps) {
            let line =
                self.find(session, label).map(|secret| key_log::line(session, label, &secret));
            lock(&self.logs).kept.iter_mut().for_each(|kept| kept.extend(line.as_deref()));
        }
        self.go.iter().for_each(|go| go.forget(session));
        lock(&self.logs).expected.retain(|it| it.0 != *session);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_common::time::Nanos;
    use raftq_core::wire::{Reader, protocols};
    use std::sync::Arc;

    #[test]
    fn secrets_of_other_sessions_are_erased_without_a_handshake_of_peers() {
        let secrets = Arc::new(PeerSecrets::new(false));
        let path = secrets.own_key_log().expect("a key log");
        let line = key_log::line(&[1; 32], Label::Master, &Secret::new(&[7; 48]).expect("one"));
        fs::write(&path, &line).expect("it is written");
        let mut reader = Reader::new(protocols::etcd::PROTOCOL, &[]);
        reader.decrypt(secrets);
        reader.catch_up(Nanos::ZERO, Nanos::ZERO, &mut |_, _, _, _| ());
        assert_eq!(fs::read(&path).expect("it is open"), vec![0; line.len()]);
    }
}
