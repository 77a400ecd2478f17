//! A system under test inside the test process: a map whose sessions may lose requests, lose
//! responses, or return wrong responses.

use crate::system::{Failure, Request, Response, Session};
use fastrand::Rng;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// A bug of the system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bug {
    /// No bug.
    None,
    /// One in N changes is acknowledged but not applied.
    Forgets(u64),
    /// One in N compare-and-sets is applied without the comparison.
    Overwrites(u64),
    /// One in N reads and listings returns the state of [`LAG`] changes ago.
    Remembers(u64),
    /// One in N changes is applied but reported as certainly not done.
    Denies(u64),
}

/// The age of a stale read, in changes. It is far more than clients can have pending, so that a
/// concurrent change cannot explain a stale read.
const LAG: usize = 16;

#[derive(Debug, Default)]
struct Map {
    now: BTreeMap<String, String>,
    /// The states before each of the last [`LAG`] changes, the oldest first.
    past: VecDeque<BTreeMap<String, String>>,
    calls: u64,
    lies: u64,
}

impl Map {
    fn shown(&self, remembers: bool) -> &BTreeMap<String, String> {
        self.past.front().filter(|_| remembers).unwrap_or(&self.now)
    }
}

/// The system under test. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Store {
    map: Arc<Mutex<Map>>,
    bug: Bug,
    /// The percentage of requests that are lost, and of responses.
    lossy: u32,
}

impl Store {
    pub(crate) fn new(bug: Bug, lossy: u32) -> Self {
        Self { map: Arc::default(), bug, lossy }
    }

    pub(crate) fn session(&self, seed: u64) -> Box<dyn Session> {
        Box::new(Connection { store: self.clone(), rng: Rng::with_seed(seed) })
    }

    pub(crate) fn value(&self, key: &str) -> Option<String> {
        self.map.lock().unwrap_or_else(PoisonError::into_inner).now.get(key).cloned()
    }

    /// How many times the bug had an effect.
    pub(crate) fn lies(&self) -> u64 {
        self.map.lock().unwrap_or_else(PoisonError::into_inner).lies
    }

    fn apply(&self, request: &Request) -> (Response, bool) {
        let mut map = self.map.lock().unwrap_or_else(PoisonError::into_inner);
        map.calls += 1;
        let acts = |every: u64| map.calls.is_multiple_of(every);
        let (forgets, overwrites, remembers, denies) = match self.bug {
            Bug::None => (false, false, false, false),
            Bug::Forgets(n) => (acts(n), false, false, false),
            Bug::Overwrites(n) => (false, acts(n), false, false),
            Bug::Remembers(n) => (false, false, acts(n), false),
            Bug::Denies(n) => (false, false, false, acts(n)),
        };
        let shown = look(map.shown(remembers), request);
        map.lies += u64::from(shown != look(&map.now, request));
        if let Some(answer) = shown {
            return (answer, false);
        }
        let holds = match request {
            Request::Read { .. } | Request::List { .. } | Request::Write { .. } => true,
            Request::Extra(..) => false,
            Request::Cas { key, from, .. } => map.now.get(key) == Some(from),
            Request::Create { key, .. } => !map.now.contains_key(key),
            Request::Remove { key } => map.now.contains_key(key),
        };
        let overwrites =
            overwrites && matches!(request, Request::Cas { .. } | Request::Create { .. });
        if !holds && !overwrites {
            return (Response::Refused, false);
        }
        map.lies += u64::from(!holds || forgets || denies);
        if !forgets {
            let before = map.now.clone();
            map.past.push_back(before);
            if map.past.len() > LAG {
                map.past.pop_front();
            }
            match request.clone() {
                Request::Write { key, value } | Request::Create { key, value } => {
                    map.now.insert(key, value);
                }
                Request::Cas { key, to, .. } => {
                    map.now.insert(key, to);
                }
                Request::Remove { key } => {
                    map.now.remove(&key);
                }
                Request::Read { .. } | Request::List { .. } | Request::Extra(..) => {}
            }
        }
        (Response::Done, denies)
    }
}

/// The response to a read or a listing of `map`; `None` for other requests.
fn look(map: &BTreeMap<String, String>, request: &Request) -> Option<Response> {
    match request {
        Request::Read { key } => Some(Response::Value(map.get(key).cloned())),
        Request::List { prefix } => {
            let pairs = map.iter().filter(|(key, _)| key.starts_with(prefix));
            Some(Response::Listing(pairs.map(|(k, v)| (k.clone(), v.clone())).collect()))
        }
        _ => None,
    }
}

struct Connection {
    store: Store,
    rng: Rng,
}

impl Session for Connection {
    fn call(&mut self, request: &Request, _: Duration) -> Result<Response, Failure> {
        let lossy = self.store.lossy;
        let mut lost = || self.rng.u32(0..100) < lossy;
        if lost() {
            return Err(Failure::NotDone("refused".into()));
        }
        if lost() {
            return Err(Failure::Unknown("the request was lost".into()));
        }
        let (answer, denied) = self.store.apply(request);
        if denied {
            return Err(Failure::NotDone("certainly not done".into()));
        }
        if lost() {
            return Err(Failure::Unknown("the response was lost".into()));
        }
        Ok(answer)
    }
}
