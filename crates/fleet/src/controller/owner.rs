//! A fleet has one controller at a time, whose name is in the bucket.

use super::link::ANSWER;
use crate::host_name;
use crate::messages::{CONTROLLER, decode, encode, error};
use crate::signed::is_id;
use raftq_bus::{Bucket, Bus, Unanswered, Written};
use raftq_common::Error;
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
struct Owner {
    run: String,
    host: String,
    pid: u32,
}

/// Becomes the controller, in place of one that is no longer connected. Returns the revision of the
/// entry.
pub(super) fn claim(bus: &Bus, bucket: &Bucket, run: &str) -> Result<u64, Error> {
    let own = encode(&Owner { run: run.to_owned(), host: host_name(), pid: std::process::id() });
    let written = match bucket.get(CONTROLLER).map_err(error)? {
        None => bucket.create(CONTROLLER, own),
        Some(entry) => {
            if let Ok(Owner { run, host, pid }) = decode(&entry.value)
                && is_id(&run)
                && bus.ask(&format!("control.{run}"), Vec::new(), ANSWER) != Err(Unanswered::Absent)
            {
                return Err(Error::with_hint(
                    format!("another raftq (pid {pid} on {host}) controls this fleet"),
                    "end it first, or use another --fleet-prefix for other hosts",
                ));
            }
            bucket.update(CONTROLLER, own, entry.revision)
        }
    };
    match written.map_err(error)? {
        Written::At(revision) => Ok(revision),
        Written::Overtaken => {
            Err(Error::with_hint("another raftq has just taken this fleet", "end it first"))
        }
    }
}
