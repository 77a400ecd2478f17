//! `raftq-kafka`: the driver through which raftq talks to one controller of Kafka.
//! `adapters/README.md` describes the protocol of drivers: JSON lines, one call or answer each.
//!
//! Kafka's own clients choose the node, and retry. This one sends each request once, to its node.
//!
//! ```text
//! line         the lines that raftq and a driver exchange
//! connection   requests and responses over TCP
//! store        keys and values, kept as configurations
//! index        their names, kept as ACLs
//! ids          blocks of producer IDs
//! status       a controller's ID, leader and epoch
//! voters       lists, adds and removes voters
//! ```

mod connection;
mod ids;
mod index;
mod line;
mod status;
mod store;
mod voters;

use connection::Connection;
use line::{Call, Failure, Hello, Request, done};
use serde_json::{Value, json};
use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Duration;

const SASL: &str = "its listener uses SASL, with which raftq cannot log in";

fn main() -> ExitCode {
    match serve() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("raftq-kafka: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Serves requests until the input ends.
fn serve() -> io::Result<()> {
    let (mut lines, mut out) = (io::stdin().lines(), io::stdout());
    let Some(first) = lines.next() else { return Ok(()) };
    let hello: Hello = serde_json::from_str(&first?)?;
    writeln!(out, "{}", json!({ "ready": true }))?;
    let mut session = None;
    for text in lines {
        let call: Call = serde_json::from_str(&text?)?;
        let mut line = Session::resume(&mut session, &hello, call.limit())
            .and_then(|it| it.perform(&hello, &call))
            .unwrap_or_else(Failure::into_line);
        line["id"] = call.id.into();
        writeln!(out, "{line}")?;
    }
    Ok(())
}

/// A connection, and what was learned through it.
struct Session {
    connection: Connection,
    uses_sasl: bool,
    identity: status::Identity,
    index: index::Index,
    broker: ids::Broker,
}

impl Session {
    /// The last session if its connection is still open, or else a new one.
    fn resume<'a>(
        last: &'a mut Option<Self>,
        hello: &Hello,
        limit: Duration,
    ) -> Result<&'a mut Self, Failure> {
        // Each further attempt would be a failed login in the node's log.
        if last.as_ref().is_some_and(|it| it.uses_sasl) {
            return Err(Failure::not_done(SASL));
        }
        if let Some(session) = last.take().filter(|it| it.connection.is_open()) {
            session.connection.set_timeout(limit)?;
            return Ok(last.insert(session));
        }
        let mut connection = Connection::open(&hello.node.listener(), limit)?;
        let session = last.insert(Self {
            uses_sasl: !hello.node.is_ours() && connection.uses_sasl()?,
            connection,
            identity: status::Identity::new(hello.node.is_ours().then_some(hello.node.index)),
            index: index::Index::default(),
            broker: ids::Broker::default(),
        });
        if session.uses_sasl { Err(Failure::not_done(SASL)) } else { Ok(session) }
    }

    fn perform(&mut self, hello: &Hello, call: &Call) -> Result<Value, Failure> {
        let connection = &mut self.connection;
        match &call.request {
            Request::Read { key } => Ok(json!({ "value": store::read(connection, key)? })),
            Request::Write { key, value } => {
                store::write(connection, &mut self.index, key, value).map(done)
            }
            Request::List { prefix } => Ok(json!({ "listing": store::list(connection, prefix)? })),
            Request::NextId => Ok(json!({ "value": self.broker.next_id(connection)?.to_string() })),
            Request::Status => Ok(json!({ "data": status::read(connection, &mut self.identity)? })),
            Request::Voters => Ok(json!({ "data": voters::list(connection)? })),
            Request::Join => voters::join(connection, hello, call.limit()).map(done),
            Request::RemoveVoter { target } => {
                voters::remove(connection, hello.find(|it| it.name == *target)?.index).map(done)
            }
        }
    }
}
