//! Before any fault, shows that the requests of an adapter have their effect: a write is read back,
//! and changes the digest. Otherwise a wrong adapter would accuse a correct system, or see nothing.
//!
//! A request has to work only once, through any node. So a system that is merely behind passes, and
//! so does one that is wrong at times, which the checks are to find.

use super::paths::Explains;
use super::response::excerpt;
use super::{Adapter, NodePlace, REPEATED_ID};
use crate::clock::{Deadline, interrupted, pause};
use crate::system::{Extra, Operation, Promise, Request, Response, Session};
use crate::{Error, Result};
use serde_json::{Value, json};
use std::time::Duration;

/// The values that are written.
const OLD: &str = "a";
const NEW: &str = "b";

/// The prefix of the key that shows a later run that the cluster is not new.
const USED: &str = "probe/used/";

/// The pause after all nodes were asked, and how long a first attempt waits for each effect.
const STEP: Duration = Duration::from_millis(50);
const FIRST_WAIT: Duration = Duration::from_millis(250);

/// The fewest attempts that show a wrong response, however slow the host is.
const ATTEMPTS_MIN: u32 = 3;

/// What is tried before a run.
#[derive(Debug)]
pub struct Preflight<'a> {
    /// The adapter.
    pub adapter: &'a Adapter,
    /// The nodes.
    pub nodes: &'a [NodePlace],
    /// The node that is asked first.
    pub leader: usize,
    /// The operations of the loads. Reads and writes are always tried.
    pub used: Vec<Operation>,
    /// Whether replicas will be compared.
    pub compares_replicas: bool,
    /// Whether the loads expect a cluster without data.
    pub is_new: bool,
    /// The time limit of a request, and of all attempts at one.
    pub limit: Duration,
}

/// What is known about the data that a cluster had before the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EarlierData {
    /// There is none, or the loads do not expect that.
    Absent,
    /// No request could show it, so the loads need keys that no earlier run has had.
    Unknown,
}

/// A request that did not get the expected response.
struct Unexpected {
    request: Request,
    /// Another response, if there was a usable one.
    response: Option<Response>,
}

type Attempt = std::result::Result<(), Unexpected>;

impl Preflight<'_> {
    /// Call it in the namespace of the clients. A wrong response is an error. A request without any
    /// usable response is in [`Adapter::not_found`] until it succeeds.
    pub fn run(&self) -> Result<EarlierData> {
        let (adapter, sessions) = (self.adapter, self.nodes.iter().map(|_| None).collect());
        let promises = adapter.promises();
        let mut earlier = if self.is_new { EarlierData::Unknown } else { EarlierData::Absent };
        let Some(&promise) = promises.get(&Operation::Write) else { return Ok(earlier) };
        let is_promised = |it| promises.get(&it).is_some_and(|it| *it != Promise::Nothing);
        let is_used = |it| self.used.contains(&it) && is_promised(it);
        let mut client = Client {
            plan: self,
            sessions,
            node: self.leader,
            attempts: 0,
            first_key: None,
            wait: FIRST_WAIT,
            reads: false,
        };
        if !client.works("write", Client::write)? || promise == Promise::Nothing {
            return Ok(earlier);
        }
        client.reads = is_promised(Operation::Read)
            && client.works("write", |it| it.read_back(|key| Request::Read { key }))?;
        if self.is_new && (client.reads || is_used(Operation::List)) {
            earlier = client.earlier_data()?;
        }
        if adapter.has(Extra::LocalRead) {
            let read = |key| Request::Extra(Extra::LocalRead, json!({ "key": key }));
            client.works("write", |it| it.read_back(read))?;
        }
        if is_used(Operation::List) {
            client.works("write", |it| it.list(|prefix| Request::List { prefix }))?;
            if self.compares_replicas && adapter.has(Extra::LocalList) {
                let list = |prefix| Request::Extra(Extra::LocalList, json!({ "prefix": prefix }));
                client.works("write", |it| it.list(list))?;
            }
        }
        for change in [Operation::Create, Operation::Cas, Operation::Remove] {
            if is_used(change) {
                client.works(change.word(), |it| it.change(change))?;
            }
        }
        if self.compares_replicas && adapter.has(Extra::Digest) {
            client.works("write", Client::digest)?;
        }
        let missing = adapter.not_found().into_iter().find(|it| it.is_needed);
        missing.map_or(Ok(earlier), |it| Err(self.error(&it.cause)))
    }

    fn error(&self, why: &str) -> Error {
        Error::input_with_hint(
            format!("the adapter is wrong, or the system fails without any fault: {why}"),
            format!("`raftq adapter check {}` shows the responses", self.adapter.name()),
        )
    }
}

struct Client<'a> {
    plan: &'a Preflight<'a>,
    sessions: Vec<Option<Box<dyn Session>>>,
    /// The node that has responded as expected last.
    node: usize,
    /// Each attempt has a key of its own, which no late request of another one changes.
    attempts: u32,
    /// The first key that was written.
    first_key: Option<String>,
    wait: Duration,
    /// Whether `read` works.
    reads: bool,
}

impl Client<'_> {
    /// Repeats an attempt to see the effect of `change`. False if a request had no usable response.
    fn works(&mut self, change: &str, attempt: impl Fn(&mut Self) -> Attempt) -> Result<bool> {
        let (deadline, before) = (Deadline::after(self.plan.limit), self.attempts);
        self.wait = FIRST_WAIT;
        let Unexpected { request, response } = loop {
            self.attempts += 1;
            let Err(unexpected) = attempt(self) else { return Ok(true) };
            if interrupted() {
                return Err(Error::interruption("interrupted"));
            }
            let is_enough = unexpected.response.is_none() || self.attempts - before >= ATTEMPTS_MIN;
            if deadline.passed() && is_enough {
                break unexpected;
            }
            self.wait = (self.wait * 2).min(deadline.left()).max(FIRST_WAIT);
        };
        let (adapter, word) = (self.plan.adapter, request.word());
        let returns = |what: &str| format!("after `{change}` of one key, `{word}` returns {what}");
        let is_old = change != "write" && response == Some(Response::Value(Some(OLD.into())));
        let why = match response {
            None => {
                // A request that the system does not understand may end its nodes, even a read.
                let data = request.operation().is_some() && !request.only_reads();
                adapter.fails_undisturbed(word, Explains { data, nodes: true });
                return Ok(false);
            }
            Some(Response::Refused) => format!("`{word}` is always refused"),
            Some(Response::Value(None)) => returns("nothing"),
            Some(Response::Value(Some(value))) => {
                returns(&format!("`{}`, whatever was written", excerpt(&value)))
            }
            Some(Response::Listing(_)) => returns("a listing without it"),
            Some(Response::Done | Response::Data(_)) => returns("another kind of result"),
        };
        let fields = adapter.not_found().into_iter().filter(|it| it.path != word);
        let mut all: Vec<_> = std::iter::once(why).chain(fields.map(|it| it.cause)).collect();
        all.extend(is_old.then(|| REPEATED_ID.to_owned()));
        Err(self.plan.error(&all.join("; ")))
    }

    /// Fails if the cluster has the key that each run leaves.
    fn earlier_data(&mut self) -> Result<EarlierData> {
        let (key, prefix) = (format!("{USED}{NEW}"), USED.into());
        let request =
            if self.reads { Request::Read { key: key.clone() } } else { Request::List { prefix } };
        let is_mark = |pair: &(String, String)| pair.0 == key || pair.1 == NEW;
        let was_used = match self.call(&request) {
            Some(Response::Value(value)) => Some(value.as_deref() == Some(NEW)),
            Some(Response::Listing(pairs)) => Some(pairs.iter().any(is_mark)),
            _ => None,
        };
        // The next run would take a cluster without the key for new.
        let mark = Request::Write { key, value: NEW.into() };
        let is_marked = self.expect(mark, &Response::Done).is_ok();
        match was_used {
            Some(true) => Err(Error::input_with_hint(
                "the nodes have started with the data of an earlier run",
                "let them store it in `{{ node.data }}`, which is new in each run",
            )),
            Some(false) if is_marked => Ok(EarlierData::Absent),
            _ => Ok(EarlierData::Unknown),
        }
    }

    fn prefix(&self) -> String {
        format!("probe/check{}/", self.attempts)
    }

    /// It ends with its value, as the keys of a set do.
    fn key(&self) -> String {
        self.prefix() + OLD
    }

    fn write(&mut self) -> Attempt {
        let key = self.key();
        self.expect(Request::Write { key: key.clone(), value: OLD.into() }, &Response::Done)?;
        self.first_key.get_or_insert(key);
        Ok(())
    }

    fn read_back(&mut self, read: fn(String) -> Request) -> Attempt {
        self.write()?;
        let (first, written) = (self.first_key.clone(), Response::Value(Some(OLD.into())));
        // A system that applies writes more slowly than it takes them never reaches the latest one.
        if first.and_then(|key| self.call(&read(key))).as_ref() != Some(&written) {
            self.expect(read(self.key()), &written)?;
        }
        // Some systems report an absent key as an error, but none may have a value for it.
        let request = read(self.prefix() + NEW);
        match self.call(&request) {
            response @ Some(Response::Value(Some(_))) => {
                pause(self.wait);
                Err(Unexpected { request, response })
            }
            _ => Ok(()),
        }
    }

    fn list(&mut self, list: fn(String) -> Request) -> Attempt {
        self.write()?;
        // Sets use only the values, and trees only the keys.
        let key = self.key();
        let is_own = |pair: &(String, String)| pair.0 == key || pair.1 == OLD;
        self.until(
            list(self.prefix()),
            |_, response| matches!(response, Response::Listing(pairs) if pairs.iter().any(is_own)),
        )
    }

    fn change(&mut self, operation: Operation) -> Attempt {
        if operation != Operation::Create {
            self.write()?;
            self.has(Some(OLD))?;
        }
        let key = self.key();
        let (request, value) = match operation {
            Operation::Create => (Request::Create { key, value: NEW.into() }, Some(NEW)),
            Operation::Cas => (Request::Cas { key, from: OLD.into(), to: NEW.into() }, Some(NEW)),
            _ => (Request::Remove { key }, None),
        };
        self.expect(request, &Response::Done)?;
        self.has(value)
    }

    fn has(&mut self, value: Option<&str>) -> Attempt {
        let (read, value) = (Request::Read { key: self.key() }, value.map(str::to_owned));
        if self.reads { self.expect(read, &Response::Value(value)) } else { Ok(()) }
    }

    fn digest(&mut self) -> Attempt {
        let (digest, mut before) = (|| Request::Extra(Extra::Digest, Value::Null), None);
        self.until(digest(), |node, response| {
            before = Some((node, response.clone()));
            matches!(response, Response::Value(Some(_)))
        })?;
        self.write()?;
        self.until(digest(), |node, response| {
            before.as_ref().is_some_and(|before| before.0 == node && before.1 != *response)
        })
    }

    fn expect(&mut self, request: Request, expected: &Response) -> Attempt {
        self.until(request, |_, response| response == expected)
    }

    /// Asks one node after the other until a response `fits`.
    fn until(
        &mut self,
        request: Request,
        mut fits: impl FnMut(usize, &Response) -> bool,
    ) -> Attempt {
        let (deadline, mut response) = (Deadline::after(self.wait), None);
        while !deadline.passed() && !interrupted() {
            for _ in (0..self.sessions.len()).take_while(|_| !interrupted()) {
                match self.call(&request) {
                    Some(own) if fits(self.node, &own) => return Ok(()),
                    own => response = own.or(response),
                }
                self.node = (self.node + 1) % self.sessions.len();
            }
            pause(STEP);
        }
        Err(Unexpected { request, response })
    }

    fn call(&mut self, request: &Request) -> Option<Response> {
        let (plan, session) = (self.plan, &mut self.sessions[self.node]);
        if session.is_none() {
            *session = plan.adapter.session(plan.nodes, self.node).ok();
        }
        session.as_mut()?.call(request, plan.limit).ok()
    }
}
