//! Spreads the runs of a hunt over the agents, and fetches their directories.

use super::link::{ACT, ANSWER, Link, ask_each};
use super::{Fleet, Settings};
use crate::messages::{Finished, Pace, Part, RequestBody, Work, encode, error};
use crate::validate;
use raftq_bus::Queue;
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_control::status;
use raftq_results::directory::RULES;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

/// The most bytes and files that are fetched of one run.
const BYTES_MAX: u64 = 2 << 30;
const FILES_MAX: usize = 200;

/// The hosts of a hunt.
pub struct Hunters {
    queue: Queue,
    hosts: Vec<Hunter>,
    fleet: Fleet,
}

struct Hunter {
    link: Link,
    jobs: usize,
    /// When it has last responded.
    heard: Nanos,
}

/// A run that has ended on another host.
#[derive(Debug)]
pub struct Returned {
    /// Its number.
    pub number: u64,
    /// The name of the host.
    pub host: String,
    /// Its exit code; `None` if it was ended after its time limit.
    pub code: Option<i32>,
    /// What it has printed on stderr.
    pub errors: String,
}

impl Hunters {
    /// Has all agents that may start programs take runs, so many at a time each.
    pub fn connect(settings: Settings, jobs: Option<u8>) -> Result<Self, Error> {
        let fleet = Fleet::connect(settings)?;
        let mut present = fleet.greet(1)?;
        present.retain(|agent| agent.programs);
        if present.is_empty() {
            return Err(Error::with_hint(
                "no agent of this fleet may start programs",
                crate::NO_NODES,
            ));
        }
        let queue = fleet.bus.create_queue(Duration::from(fleet.settings.timeout) * 2)?;
        let mut hunters = Self { queue, hosts: Vec::new(), fleet };
        hunters.fleet.join(present.iter())?;
        let links = hunters.fleet.joined.borrow().clone();
        let counts =
            ask_each::<usize>(links.iter().map(|it| (it, RequestBody::Hunt { jobs })), ACT)?;
        let heard = clock::now_ns();
        let host =
            |(link, (jobs, _)): (Link, (usize, _))| Hunter { link, jobs: jobs.min(255), heard };
        hunters.hosts = links.into_iter().zip(counts).map(host).collect();
        Ok(hunters)
    }

    /// How many runs the hosts that are left make at a time.
    #[must_use]
    pub fn capacity(&self) -> usize {
        self.hosts.iter().map(|host| host.jobs).sum()
    }

    /// Adds a run to the queue.
    pub fn order(
        &self,
        number: u64,
        scenario: String,
        timeout: Duration,
        pace: Option<Pace>,
    ) -> Result<(), Error> {
        let subject = format!("work.{}", self.fleet.run);
        let work = Work { number, scenario, timeout, pace };
        let sealed = self.fleet.signer.seal(&subject, &encode(&work));
        self.queue.put(&subject, sealed)
    }

    /// Fetches a run that has ended into `NUMBER/run` of a directory, if one has. Only runs whose
    /// `NUMBER` exists there are fetched.
    pub fn fetch(&mut self, directory: &Path) -> Option<Returned> {
        let (timeout, now) = (self.fleet.settings.timeout, clock::now_ns());
        let turn = self.hosts.len().min(1);
        self.hosts.rotate_left(turn);
        let host = self.hosts.first_mut()?;
        let fetched = fetch(&host.link, directory);
        match &fetched {
            Ok(_) => host.heard = clock::now_ns(),
            Err(why) if now > host.heard + timeout => {
                let _ = host.link.lost.set(why.to_string());
                let what = format!(
                    "{} was lost, and others make its runs: {}",
                    host.link.host, why.message
                );
                status::put(&format!("raftq: warning: {}\n", raftq_common::text::shown(&what)));
                self.hosts.remove(0);
            }
            Err(why) => log::info!("{why}"),
        }
        fetched.ok().flatten()
    }
}

fn fetch(link: &Link, directory: &Path) -> Result<Option<Returned>, Error> {
    let all: Vec<Finished> = link.ask(RequestBody::Finished, ANSWER)?;
    let Some(Finished { number, code, errors, files }) = all.into_iter().next() else {
        return Ok(None);
    };
    let own = directory.join(number.to_string());
    let is_wanted = own.is_dir();
    if is_wanted {
        // Another host may have been lost in the middle of it.
        let _ = fs::remove_dir_all(own.join("run"));
        fs::create_dir_all(own.join("run/nodes")).map_err(error)?;
        let mut room = BYTES_MAX;
        // A hunt has no separate rules, and `raftq replay` would run those of another host.
        for file in files.iter().filter(|file| *file != RULES).take(FILES_MAX) {
            validate::file_of_run(file).map_err(|what| error(format!("{what} is not valid")))?;
            copy(link, number, file, &own.join("run").join(file), &mut room)?;
        }
    }
    link.ask::<()>(RequestBody::Forget(number), ANSWER)?;
    Ok(is_wanted.then(|| Returned { number, host: link.host.clone(), code, errors }))
}

fn copy(link: &Link, number: u64, file: &str, to: &Path, room: &mut u64) -> Result<(), Error> {
    let (mut out, mut from) = (File::create(to).map_err(error)?, 0);
    loop {
        let part: Part =
            link.ask(RequestBody::Fetch { number, file: file.to_owned(), from }, ANSWER)?;
        let bytes = part.bytes()?;
        *room = room.checked_sub(bytes.len() as u64).ok_or_else(|| error("a run is too large"))?;
        out.write_all(&bytes).map_err(error)?;
        from += bytes.len() as u64;
        if bytes.is_empty() || from >= part.size {
            return Ok(());
        }
    }
}

impl Drop for Hunters {
    fn drop(&mut self) {
        if let Err(e) = self.queue.remove() {
            log::info!("{e}");
        }
    }
}
