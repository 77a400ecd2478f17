//! Tries each request of an adapter on a healthy cluster, for `raftq adapter check`.

use super::Cluster;
use super::MemberState;
use crate::adapter::{Admin, REPEATED_ID};
use crate::clock::{Deadline, interrupted, pause};
use crate::history::Kind;
use crate::system::{Extra, Failure, Operation, Request, Response, Session};
use crate::workloads::{self, Choices, Keys, Skew, Workload};
use crate::{Error, Result};
use serde_json::{Value, json};
use std::time::Duration;

/// The time limit of a request.
const LIMIT: Duration = Duration::from_secs(5);

/// How many operations of a workload are made.
const OPERATIONS: usize = 30;

/// A part of an adapter that was tried.
#[derive(Debug)]
pub struct Tried {
    /// Its name in the output.
    pub label: String,
    /// The operations and actions that are available if it works.
    pub enables: Vec<&'static str>,
    /// Why it does not work; `None` if the adapter does not have it.
    pub result: Option<Result<(), String>>,
}

impl Tried {
    fn of(words: &[&'static str], result: Option<Result<(), String>>) -> Self {
        Self { label: words.join(", "), enables: words.to_vec(), result }
    }
}

impl Cluster {
    /// Tries everything that the adapter offers, and reports each result at once.
    pub fn try_adapter(&self, report: &mut (dyn FnMut(Tried) + Send)) -> Result<()> {
        if self.roles.source().is_none() {
            return Ok(());
        }
        let leader = self.wait_for_leader(self.adapter.start_within())?;
        if self.roles.has_several_leaders() {
            let all =
                (0..self.size()).map(|i| format!("{}: {}", self.name(i), self.roles.last_word(i)));
            let why =
                format!("it is true for several nodes: {}", all.collect::<Vec<_>>().join("; "));
            report(Tried::of(&["status.leads"], Some(Err(why))));
            return Ok(());
        }
        let (status, other) =
            (self.roles.fresh(leader).unwrap_or_default(), (leader + 1) % self.size());
        report(Tried::of(&["status.term"], status.term.is_some().then_some(Ok(()))));
        report(Tried::of(&["status.member"], status.member.is_some().then_some(Ok(()))));
        self.clients().inside(|| {
            let session = &mut *self.adapter.session(&self.places, leader)?;
            self.try_operations(session, report);
            for workload in workloads::ALL {
                let workload = workload.for_extras(|it| self.adapter.has(it));
                let extras = workload.extras(workload.description().mix);
                if !extras.is_empty() {
                    let words: Vec<_> = extras.iter().map(|it| it.word()).collect();
                    let has = extras.iter().all(|it| self.adapter.has(*it));
                    report(Tried::of(&words, has.then(|| try_workload(workload, session))));
                }
            }
            Ok::<_, Error>(())
        })??;
        let mut attempt =
            |label: &str, enables: &[_], needs: &[Admin], work: &dyn Fn() -> Result<()>| {
                let has = needs.iter().all(|it| self.adapter.offers(*it));
                if !interrupted() {
                    let result = has.then(|| work().map_err(|e| e.to_string()));
                    report(Tried { label: label.to_owned(), enables: enables.to_vec(), result });
                }
            };
        attempt("kill and restart", &["kill"], &[], &|| {
            self.kill(other)?;
            self.restart(other)?;
            // The status from before the kill is still valid.
            pause(self.roles().valid_for);
            self.wait_for_leader(self.adapter.start_within()).map(drop)
        });
        attempt("compact", &["compact"], &[Admin::Compact], &|| self.compact(leader));
        attempt("defragment", &["defragment"], &[Admin::Defragment], &|| {
            self.administer(Admin::Defragment, other)
        });
        for name in self.adapter.calls() {
            attempt(&format!("call {name}"), &["call"], &[], &|| {
                self.administer(Admin::Call(name), other)
            });
        }
        attempt("transfer", &["transfer"], &[Admin::Transfer], &|| self.transfer(other));
        let last = (leader + 2) % self.size();
        attempt("add, remove of a member", &["add"], &[Admin::Remove, Admin::Add], &|| {
            self.replace(last).map(drop)
        });
        attempt(
            "add_learner, promote",
            &["add_learner", "promote"],
            &[Admin::Remove, Admin::AddLearner, Admin::Promote],
            &|| {
                self.remove(last)?;
                self.add_by(Admin::AddLearner, last)?;
                self.administer(Admin::Promote, last)
            },
        );
        if self.adapter.offers(Admin::Demote) {
            attempt("demote", &["demote"], &[], &|| self.put_into(last, MemberState::Demoted));
        }
        Ok(())
    }

    fn try_operations(&self, session: &mut dyn Session, report: &mut dyn FnMut(Tried)) {
        use Response::{Done, Listing, Refused};
        // The keys of the workloads have slashes and dots, too.
        let (key, new) = (|| "set/check/a".to_owned(), || "check0.new".to_owned());
        let value = |text: Option<&str>| Response::Value(text.map(str::to_owned));
        let cas = |from: &str| Request::Cas { key: key(), from: from.into(), to: "b".into() };
        let create = |key| Request::Create { key, value: "c".into() };
        let local = |extra, name: &str, text: &str| Request::Extra(extra, json!({ name: text }));
        let listing = Listing(vec![(key(), "a".into())]);
        let write = (Request::Write { key: key(), value: "a".into() }, Done);
        let steps = [
            vec![write.clone()],
            vec![
                (Request::Read { key: key() }, value(Some("a"))),
                (Request::Read { key: new() }, value(None)),
            ],
            vec![
                (Request::List { prefix: "set/check/".into() }, listing.clone()),
                (Request::List { prefix: "set/none/".into() }, Listing(Vec::new())),
            ],
            vec![(local(Extra::LocalRead, "key", &key()), value(Some("a")))],
            vec![(local(Extra::LocalList, "prefix", "set/check/"), listing)],
            vec![(cas("x"), Refused), (cas("a"), Done)],
            vec![(create(key()), Refused), (create(new()), Done)],
            vec![(Request::Remove { key: key() }, Done)],
        ];
        let offers = self.adapter.promises();
        for requests in steps {
            let (word, has) = match (&requests[0].0, requests[0].0.operation()) {
                (Request::Extra(extra, _), _) => (extra.word(), self.adapter.has(*extra)),
                (_, it) => {
                    (it.map_or("", Operation::word), it.is_some_and(|it| offers.contains_key(&it)))
                }
            };
            let is_stale =
                requests[0].0.operation().is_some_and(|it| self.adapter.may_be_stale(it));
            let all = || {
                requests.iter().try_for_each(|(request, it)| expect(session, request, it, is_stale))
            };
            let mut result = has.then(all);
            // A system that loses a write at times is for a run to find.
            if matches!((&requests[0].0, &result), (Request::Read { .. }, Some(Err(_)))) {
                let again = [&write].into_iter().chain(&requests);
                let mut all = again.map(|(request, it)| expect(session, request, it, is_stale));
                result = Some(all.find(Result::is_err).unwrap_or(Ok(())));
            }
            if matches!((&requests[0].0, &result), (Request::Read { .. }, Some(Ok(())))) {
                let mut attempt = |key| read_twice(session, key, is_stale);
                result = Some(attempt("set/twice/a").or_else(|_| attempt("set/again/a")));
            }
            report(Tried::of(&[word], result));
        }
        let digest = || match session.call(&Request::Extra(Extra::Digest, Value::Null), LIMIT) {
            Ok(Response::Value(Some(_))) => Ok(()),
            other => Err(shown(&other)),
        };
        report(Tried::of(&["digest"], self.adapter.has(Extra::Digest).then(digest)));
    }
}

/// Writes and reads one key twice, to find a read that never changes.
fn read_twice(session: &mut dyn Session, key: &str, is_stale: bool) -> Result<(), String> {
    let mut read_back = |value: &str| {
        let write = Request::Write { key: key.into(), value: value.into() };
        expect(session, &write, &Response::Done, false)?;
        let read = Request::Read { key: key.into() };
        expect(session, &read, &Response::Value(Some(value.into())), is_stale)
    };
    read_back("a")?;
    read_back("b").map_err(|why| format!("after a second write of one key, {why}; {REPEATED_ID}"))
}

/// A new leader may refuse requests for a moment, and a node's own data may lag.
fn expect(
    session: &mut dyn Session,
    request: &Request,
    expected: &Response,
    is_stale: bool,
) -> Result<(), String> {
    let deadline = Deadline::after(LIMIT);
    loop {
        let result = session.call(request, LIMIT);
        let may_repeat = match request {
            Request::Write { .. } | Request::Extra(..) => true,
            _ if request.only_reads() && is_stale => true,
            _ => matches!(result, Err(Failure::NotDone(_))),
        };
        // These say less than was expected, and nothing wrong.
        let is_cautious = match (expected, &result) {
            (Response::Refused, Err(Failure::NotDone(_))) | (Response::Value(None), Err(_)) => {
                !may_repeat || deadline.passed()
            }
            _ => false,
        };
        if result.as_ref() == Ok(expected) || is_cautious {
            return Ok(());
        } else if !may_repeat || deadline.passed() || interrupted() {
            let request = serde_json::to_value(request).unwrap_or_default();
            let arguments =
                request.as_object().and_then(|it| it.values().next()).unwrap_or(&request);
            let expected = shown(&Ok(expected.clone()));
            return Err(format!("{arguments}: expected {expected}, got {}", shown(&result)));
        }
        pause(Duration::from_millis(100));
    }
}

fn shown(result: &Result<Response, Failure>) -> String {
    match result {
        Ok(Response::Done) => "done".into(),
        Ok(Response::Refused) => "refused".into(),
        Ok(Response::Value(None)) => "no value".into(),
        Ok(Response::Value(Some(value))) => format!("the value {value:?}"),
        Ok(Response::Listing(pairs)) => format!("the listing {pairs:?}"),
        Ok(Response::Data(data)) => data.to_string(),
        Err(Failure::NotDone(why)) => format!("not done: {why}"),
        Err(Failure::Unknown(why)) => format!("unknown: {why}"),
    }
}

/// Each function of the workload has to succeed at least once.
fn try_workload(workload: &'static dyn Workload, session: &mut dyn Session) -> Result<(), String> {
    let description = workload.description();
    let keys = Keys::new(&description.key_prefix.to_string(), 1, Skew(0.0), 1000);
    let settings = description.settings.iter().map(|it| (it.key, it.default)).collect();
    let mut choices = Choices::new(description.mix, &keys, &settings, 1, 0);
    let (mut generator, mut results) = (workload.generator(), Vec::new());
    let deadline = Deadline::after(LIMIT * 3);
    for n in (0..OPERATIONS).take_while(|_| !deadline.passed() && !interrupted()) {
        choices.observes = description.observers.is_some() && n + 1 == OPERATIONS;
        let call = generator.call(&mut choices);
        let outcome = workload.perform(session, &call, LIMIT);
        if outcome.kind == Kind::Ok {
            generator.answered(&keys, &call, &outcome.value, outcome.done);
        }
        results.push((call.f, outcome.error));
    }
    let has_succeeded = |f| results.iter().any(|(own, error)| *own == f && error.is_none());
    match results.iter().find(|(f, _)| !has_succeeded(*f)) {
        Some((f, error)) => Err(format!("{}: {}", f.word(), error.as_deref().unwrap_or_default())),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One key, whose reads may all get the response to the first.
    #[derive(Default)]
    struct Store {
        repeats: bool,
        value: Option<String>,
        last_read: Option<String>,
    }

    impl Session for Store {
        fn call(&mut self, request: &Request, _: Duration) -> Result<Response, Failure> {
            if let Request::Write { value, .. } = request {
                self.value = Some(value.clone());
                return Ok(Response::Done);
            }
            self.last_read = self.last_read.take().filter(|_| self.repeats).or(self.value.clone());
            Ok(Response::Value(self.last_read.clone()))
        }
    }

    #[test]
    fn a_read_that_never_changes_fails_with_advice_on_ids() {
        let check = |repeats| read_twice(&mut Store { repeats, ..Store::default() }, "k", false);
        assert_eq!(check(false), Ok(()));
        let why = check(true).expect_err("the old value");
        assert!(why.contains("got the value \"a\"") && why.contains("{{ request_id }}"), "{why}");
    }
}
