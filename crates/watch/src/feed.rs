//! The threads that use the control socket: one reads a snapshot twice a second, one switches
//! rules. So a slow or stopped raftq does not delay the response to a key.

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded, unbounded};
use raftq_api::client;
use raftq_api::client::{Failed, path_of_rule};
use raftq_api::snapshot::Snapshot;
use raftq_api::{JSON, To};
use serde_json::{Value, json};
use std::io;
use std::path::Path;
use std::time::Duration;

/// How often a snapshot is read.
pub const EVERY: Duration = Duration::from_millis(500);

/// The most snapshots that wait to be drawn. The thread waits before it reads more.
const WAITING: usize = 8;

/// The name under which errors are reported.
pub const COMMAND: &str = "raftq watch";

/// The result of a request.
#[derive(Clone, Debug)]
pub enum FeedResult {
    /// A snapshot.
    Look(Box<Snapshot>),
    /// No snapshot arrived, for this reason; later ones may.
    Late(String),
    /// No more snapshots will arrive, for this reason.
    Over(String),
    /// A rule was switched: since when that is in force, or why it failed.
    Switched(Result<String, String>),
}

/// A handle to both threads. When it is dropped, each of them ends after its current request.
#[derive(Debug)]
pub struct Feed {
    /// The results of their requests.
    pub fed: Receiver<FeedResult>,
    looks: Sender<usize>,
    switches: Sender<(String, To)>,
}

impl Feed {
    /// Starts both threads.
    pub fn start(socket: &Path) -> io::Result<Self> {
        let (sender, fed) = bounded(WAITING);
        let (looks, wanted) = bounded::<usize>(WAITING);
        let (switches, asked) = unbounded::<(String, To)>();
        let spawn = |name: &str, work: Box<dyn FnOnce() + Send>| {
            std::thread::Builder::new().name(name.into()).spawn(work).map(drop)
        };
        let (path, snapshots) = (socket.to_owned(), sender.clone());
        spawn("watch-looks", Box::new(move || keep_looking(&path, &wanted, &snapshots)))?;
        let path = socket.to_owned();
        spawn("watch-switches", Box::new(move || keep_switching(&path, &asked, &sender)))?;
        Ok(Self { fed, looks, switches })
    }

    /// Reads a snapshot at once. From now on snapshots list the rules from this index on.
    pub fn look(&self, rules_from: usize) {
        // If the channel is full, one of the waiting requests is sufficient.
        let _ = self.looks.try_send(rules_from);
    }

    /// Switches a rule.
    pub fn switch(&self, name: String, to: To) {
        let _ = self.switches.send((name, to));
    }
}

/// Reads one snapshot, as the JSON that raftq sent.
pub fn look(socket: &Path, rules_from: usize) -> Result<Value, Failed> {
    client::call(COMMAND, socket, "GET", &format!("/v1/watch?rules_from={rules_from}"), None)
}

fn keep_looking(socket: &Path, wanted: &Receiver<usize>, sender: &Sender<FeedResult>) {
    let mut from = 0;
    loop {
        let fed = match look(socket, from) {
            Ok(value) => match serde_json::from_value(value) {
                Ok(look) => FeedResult::Look(Box::new(look)),
                Err(e) => {
                    FeedResult::Over(format!("this raftq uses another version of the format ({e})"))
                }
            },
            Err(failed) if failed.is_gone => FeedResult::Over("raftq has ended".into()),
            // A raftq that is detaching reports that here.
            Err(failed) => FeedResult::Late(plain(failed.why)),
        };
        let over = matches!(fed, FeedResult::Over(_));
        if sender.send(fed).is_err() || over {
            return;
        }
        match wanted.recv_timeout(EVERY) {
            Ok(next) => from = wanted.try_iter().last().unwrap_or(next),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

fn keep_switching(socket: &Path, asked: &Receiver<(String, To)>, sender: &Sender<FeedResult>) {
    while let Ok((name, to)) = asked.recv() {
        let body = json!({ "switch": to }).to_string();
        let body = Some((JSON, body.as_bytes()));
        let answer = client::call(COMMAND, socket, "POST", &path_of_rule(&name), body);
        let switched = answer.map(|answer| in_force(&answer)).map_err(|failed| plain(failed.why));
        if sender.send(FeedResult::Switched(switched)).is_err() {
            return;
        }
    }
}

fn in_force(answer: &Value) -> String {
    let seconds = |key: &str| answer[key].as_f64().map(|s| format!("{s:.3} s"));
    let until = seconds("until_s").map_or(String::new(), |until| format!(", until {until}"));
    format!(
        "\"{}\" is {} since {}{until}",
        answer["rule"].as_str().unwrap_or_default(),
        answer["switched"].as_str().unwrap_or_default(),
        seconds("in_force_s").unwrap_or_default(),
    )
}

/// Removes the command's name from an error: on the screen it is obvious.
fn plain(why: String) -> String {
    match why.strip_prefix(COMMAND).and_then(|rest| rest.strip_prefix(": ")) {
        Some(rest) => rest.to_owned(),
        None => why,
    }
}
