//! What the packages of raftq share.
//!
//! ```text
//! process     the state of a process; pidfds, which never refer to another process
//! mounts      the mounts of a process
//! pause       stops a process, and notices a SIGCONT of another program
//! clock       the one clock, and waiting for conditions; time: its nanoseconds
//! input       reads files safely: endless files, pipes without a writer
//! text        text encodings: byte-order marks, UTF-16; text from others on a terminal
//! schema      JSON schemas from types
//! keyword     short names that are values
//! check       the names of the checks
//! ledger      the evidence of a check, and its verdict
//! file_operations  how events name the operations of a disk
//! disk_report the operations that a fault of a disk has met
//! host_fault  faults of power, disks, clocks and resources
//! not_data    the files outside a data directory that have no data
//! number      conversions to narrower integer types
//! error       errors as readable sentences
//! exit_codes  the exit codes of raftq
//! ```

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

pub mod check;
pub mod clock;
pub mod disk_report;
pub mod error;
pub mod exit_codes;
pub mod file_operations;
pub mod host_fault;
pub mod input;
pub mod keyword;
pub mod ledger;
pub mod mounts;
pub mod not_data;
pub mod number;
pub mod pause;
pub mod process;
pub mod schema;
pub mod text;
pub mod time;
pub mod virtual_time;

pub use error::{Error, Result};
