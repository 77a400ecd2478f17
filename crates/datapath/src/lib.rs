//! The verdict loop: everything that a packet meets outside the engine.
//!
//! ```text
//! verdict_loop    reads the queues, and does what is due
//! wiring          its connections to other threads
//! packet_path     one packet, from its bytes to the answer
//! lanes           a queue for whole packets, and one for single segments
//! mailbox         orders to the loop, and its reports
//! copies          reads packets that are not queued; arrived: their counts
//! decoder_program the program that decodes those copies, if a description names one
//! wall_clock      the times of those copies, if the wall clock is stepped
//! senders         finds out which node sent a packet that is not queued
//! socket_lookup   looks up which node owns a socket
//! priority        real-time or ordinary scheduling
//! spin            waits for the next due time
//! capture/        records packets as JSON lines and pcapng
//! monitor/        reads Raft messages on a thread of its own
//! ```

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

pub mod arrived;
pub mod capture;
pub mod copies;
pub mod decoder_program;
pub(crate) mod lanes;
pub mod mailbox;
pub mod monitor;
pub(crate) mod packet_path;
pub(crate) mod priority;
pub mod remote_reports;
mod senders;
pub mod socket_lookup;
pub mod spin;
mod timeline;
pub mod verdict_loop;
pub mod wall_clock;
pub mod wiring;
