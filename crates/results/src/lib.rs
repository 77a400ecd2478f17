//! The files of a run directory: their types, readers and writers.
//!
//! ```text
//! directory                    names of files; creating and removing the directory
//! stored_run/                  the reader of a directory
//! ownership                    the owner of the files under sudo
//! run_record gap               what was asked for, judged and missed; the verdict from that
//! claims                       what a stored run shows of one check
//! obligations                  what the user has declared, and whether it was observed
//! verdict_stored               summary.json: what was judged
//! outcome wire_outcome capture what rules did, what was read on the wire, what was recorded
//! watcher_results              what an observer has seen
//! wire_gaps                    what was not read on the wire
//! failover failover_text       the times of each fault, and the downtime of the application
//! harm                         what a violation means, and which is the worst
//! hosts                        the hosts of a fleet
//! summary verdicts timeline    the same as text; words for verdicts; clocks and phases
//! recorder facts event         events.jsonl
//! old_events                   the facts that older releases did not record
//! table                        tables for the terminal
//! commands                     command lines for the user to paste
//! sampler                      logs.jsonl, and the roles of nodes
//! recipe                       run.json: what is needed to repeat the run
//! repeat_stored statistics     repeat.json: several runs
//! junit                        junit.xml
//! ```

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

pub mod capture;
pub mod claims;
pub mod commands;
pub mod directory;
pub mod event;
pub mod facts;
pub mod failover;
pub mod failover_text;
pub mod gap;
pub mod harm;
pub mod hosts;
pub mod junit;
pub mod obligations;
pub mod old_events;
pub mod outcome;
pub mod ownership;
pub mod recipe;
pub mod recorder;
pub mod repeat_stored;
pub mod run_record;
pub mod sampler;
pub mod session_summary;
pub mod statistics;
pub mod stored_run;
pub mod summary;
pub mod table;
pub mod timeline;
pub mod verdict_stored;
pub mod verdicts;
pub mod watcher_results;
#[cfg(test)]
mod wire_evidence_tests;
mod wire_gaps;
pub mod wire_outcome;

use raftq_common::number::is_zero;
