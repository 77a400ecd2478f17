//! `raftq-nats`: the driver through which raftq talks to one NATS node. `adapters/README.md`
//! describes the protocol of drivers: JSON lines, one call or answer each.
//!
//! It has one connection to one node, and ends when that is lost. Otherwise the client library
//! would reconnect and send queued requests long after raftq considers their calls over. Ending
//! leaves the outcome of pending calls unknown, as it should be, and raftq starts another driver.
//!
//! ```text
//! line      the lines that raftq and a driver exchange
//! access    the user's credentials
//! bucket    reads and changes keys, and classifies each outcome
//! name      encodes keys as NATS accepts them
//! ```

mod access;
mod bucket;
mod line;
mod name;

use async_nats::ConnectOptions;
use bucket::Bucket;
use line::{Call, Hello, Outcome};
use serde_json::Value;
use std::io::{self, Write};
use std::process::ExitCode;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::task::LocalSet;

/// How long a node may take to accept a new connection.
const CONNECT_MAX: Duration = Duration::from_secs(2);

/// Serves raftq until its input ends.
pub fn main() -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let served = runtime.and_then(|runtime| LocalSet::new().block_on(&runtime, serve()));
    match served {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("raftq-nats: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Serves requests until the input ends.
async fn serve() -> io::Result<()> {
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    let Some(first) = lines.next_line().await? else { return Ok(()) };
    let hello: Hello = serde_json::from_str(&first)?;
    let bucket = match connect(hello.connect.options()?, &hello).await {
        Ok(client) => Rc::new(Bucket::new(client, &hello)),
        Err(error) => {
            let denied = access::denied(&error);
            say(&serde_json::json!({ "ready": denied.is_some(), "why": error.to_string() }));
            // A refusal is the response to the first request.
            if denied.is_some()
                && let Some(text) = lines.next_line().await?
            {
                let asked: Call = serde_json::from_str(&text)?;
                let mut line = Outcome::not_done(error.to_string()).line(asked.id);
                line["denied"] = denied.into();
                say(&line);
            }
            return Err(io::Error::other(error));
        }
    };
    say(&serde_json::json!({ "ready": true }));
    while let Some(text) = lines.next_line().await? {
        let asked: Call = serde_json::from_str(&text)?;
        let bucket = Rc::clone(&bucket);
        tokio::task::spawn_local(async move {
            let limit = Duration::from_millis(asked.limit_ms);
            let outcome = tokio::time::timeout(limit, bucket.perform(&asked.request, limit)).await;
            let outcome = outcome.unwrap_or_else(|_| Outcome::unknown("no response in time"));
            say(&outcome.line(asked.id));
        });
    }
    Ok(())
}

async fn connect(
    options: ConnectOptions,
    hello: &Hello,
) -> Result<async_nats::Client, async_nats::ConnectError> {
    let dialled = AtomicBool::new(false);
    let options = options
        .name("raftq")
        .connection_timeout(CONNECT_MAX)
        .ignore_discovered_servers()
        // Called before every attempt: the second one means that the connection was lost.
        .reconnect_delay_callback(move |_| {
            if dialled.swap(true, Ordering::Relaxed) {
                eprintln!("raftq-nats: the connection was lost");
                std::process::exit(1);
            }
            Duration::ZERO
        });
    options.connect(format!("nats://{}:{}", hello.node.address, hello.node.ports.client)).await
}

/// Prints one whole line. Exits if raftq no longer reads.
fn say(line: &Value) {
    let mut out = io::stdout().lock();
    if writeln!(out, "{line}").and_then(|()| out.flush()).is_err() {
        std::process::exit(0);
    }
}
