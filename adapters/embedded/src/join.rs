//! How a joining node gets its id: it asks the members, under its name, until it has been added.
//!
//! Each question uses its own connection to the peer address of any member, with one line each way:
//!
//! ```text
//! question  "raftq-join/1 <cluster> <name> <number of the directory>\n"
//! answer    "id <id>\n", or "not yet: <why>\n"
//! ```
//!
//! The member that was asked proposes a *claim* to the cluster. The response is therefore what a
//! majority agreed on after the question, never the outdated list of one member: no node comes back
//! under the id of a member that was removed or whose data was wiped.

use crate::clock;
use crate::config::NodeArgs;
use crate::dial::dial_from;
use crate::disk::Identity;
use crate::requests::{Input, Outcome, Task};
use crossbeam_channel::{Receiver, Sender, after};
use serde_json::json;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// The first word of the question.
pub(crate) const PREAMBLE: &str = "raftq-join/1";

/// The time between two rounds of asking all members.
const ROUND: Duration = Duration::from_millis(100);

/// How long one member may take to answer.
const ANSWER_MAX: Duration = Duration::from_secs(2);

/// Waits for the id, and meanwhile answers clients that this node is not a member yet. Fails if no
/// thread can be started for asking.
pub(crate) fn await_id(
    args: &NodeArgs,
    identity: &Identity,
    address: SocketAddr,
    inputs: &Receiver<Input>,
    inbox: Sender<Input>,
) -> io::Result<u64> {
    let others: Vec<SocketAddr> =
        args.peers.iter().map(|(_, _, other)| other).filter(|other| *other != address).collect();
    let Identity { cluster, name, directory, .. } = identity;
    let question = format!("{PREAMBLE} {cluster} {name} {directory}\n");
    log::info!("{name} is waiting to be added to the cluster {cluster}");
    let ask_all = move || {
        let mut logged = vec![String::new(); others.len()];
        loop {
            for (to, logged) in others.iter().zip(&mut logged) {
                match ask(address, *to, &question) {
                    Ok(id) => {
                        let _ = inbox.send(Input::Joined(id));
                        return;
                    }
                    // Logged once, not in each of many rounds.
                    Err(e) if e.to_string() != *logged => {
                        *logged = e.to_string();
                        log::info!("{to}: {logged}");
                    }
                    Err(_) => {}
                }
            }
            let _ = after(ROUND).recv();
        }
    };
    std::thread::Builder::new().name("join".into()).spawn(ask_all)?;
    for input in inputs {
        match input {
            Input::Joined(id) => return Ok(id),
            Input::Client(Task::Status, reply) => reply.send(Outcome::Json(json!({
                "name": name,
                "role": "joining",
                "members": [],
            }))),
            Input::Client(_, reply) => {
                reply.send(Outcome::NotDone("this node is not a member yet".into()));
            }
            _ => {}
        }
    }
    unreachable!("the thread that asks ends only with an answer")
}

fn ask(own: SocketAddr, to: SocketAddr, question: &str) -> io::Result<u64> {
    let mut stream = dial_from(own, to)?;
    stream.set_read_timeout(Some(ANSWER_MAX))?;
    stream.write_all(question.as_bytes())?;
    let mut line = String::new();
    BufReader::new(stream.take(256)).read_line(&mut line)?;
    let id = line.strip_prefix("id ").and_then(|id| id.trim().parse().ok());
    id.ok_or_else(|| io::Error::other(line.trim()))
}

/// The member's side: waits for the response of the core, and sends it.
pub(crate) fn answer(mut stream: &TcpStream, answer: &Receiver<Outcome>) -> io::Result<()> {
    let line = match answer.recv_deadline(clock::now() + ANSWER_MAX) {
        Ok(Outcome::Joined(id)) => format!("id {id}\n"),
        Ok(Outcome::NotDone(why)) => format!("not yet: {why}\n"),
        _ => "not yet: the cluster did not decide in time\n".to_owned(),
    };
    stream.write_all(line.as_bytes())
}
