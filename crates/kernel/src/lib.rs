//! The layer between raftq and the Linux kernel, and the only one with unsafe code.
//!
//! ```text
//! queue/           the packet queues, as the verdict loop sees them
//! packets/         raftq's own packets, and copies of packets that are not queued
//! firewall/        the rules that lead to the queues
//! net/             namespaces, interfaces and sockets
//! process/         privileges, priority, signals, tracing, and the loop's heartbeat
//! recovery/        records each change to the host, and undoes it after a crash
//! control_socket/  the transport of the API
//! fanotify/        events of files
//! bpf/             maps and programs, for copies of packets and for secrets of TLS
//! doctor           what this host is missing; distribution: how to install it
//! family           the processes of a node
//! systemd          its services
//! poll, terminal, loop_device, file_blocks, fuse_cache, state_directory
//! ```

#![allow(
    clippy::cast_possible_truncation,
    reason = "the kernel's structures have small fields, and constants of other types"
)]

mod bpf;
pub mod control_socket;
pub mod distribution;
pub mod doctor;
pub mod family;
pub mod fanotify;
pub mod file_blocks;
pub mod firewall;
pub mod fuse_cache;
pub mod loop_device;
pub mod net;
pub mod packets;
pub mod poll;
pub mod process;
pub mod queue;
pub mod recovery;
pub mod state_directory;
pub mod systemd;
pub mod terminal;
