//! The layer between raftq and the Linux kernel, and the only one with unsafe code.
//!
//! ```text
//! clock.rs      the one monotonic clock, and the date
//! trouble.rs    an error with advice for the user
//! netlink.rs    a few netlink requests, encoded by hand
//! netns.rs      network namespaces: find, compare, enter (container.rs: by container)
//! links.rs      interfaces and addresses of a namespace
//! topology.rs   where a cluster's packets can be queued exactly once
//! chains.rs     the rules of one site as text
//! iptables.rs   installs and removes raftq's chains atomically (restore.rs: runs the programs)
//! foreign.rs    rules of other programs that hide packets from ours, or ours from them
//!               (standing.rs: repeats the check while raftq is attached)
//! record.rs     records what is installed, before it is (clean.rs: removal after a crash;
//!               orphans.rs: chains without a record; undo.rs: the changes of faults of hosts)
//! door.rs       the control socket and the loopback address (http.rs: requests; caller.rs: the
//!               client side)
//! diag.rs       the kernel's list of sockets (round_trips.rs: measured round trips between nodes;
//!               listeners.rs: ports in use)
//! doctor.rs     what this host is missing
//! capabilities.rs   the privileges of a thread (rootless.rs: experiments of ordinary users)
//! pidfd.rs      signals to processes that raftq did not start
//! nftables.rs   the few nf_tables messages that iptables cannot send
//! owners/       which process holds a socket
//! queue.rs      a packet queue as the verdict loop sees it
//! nfqueue.rs    the fast queue socket (nfq_twin.rs: a simple one to compare it with;
//!               nfnetlink.rs: messages as bytes; outbox.rs: verdicts as messages;
//!               resident.rs: the memory for packets)
//! tap.rs        copies of packets that are not queued (tap/filter.rs: which)
//! inject.rs     sends raftq's own packets
//! losses.rs     packets that a queue lost
//! heart.rs poll.rs sched.rs   the verdict loop's heartbeat, waiting and priority
//! block ptrace vdso heap   loop devices, tracing, clock functions and large buffers, for
//!               faults of hosts
//! ```

#![allow(
    clippy::cast_possible_truncation,
    reason = "the kernel's structures have small fields, and constants of other types"
)]

pub mod block;
pub mod caller;
pub mod capabilities;
pub mod chains;
pub mod clean;
pub mod container;
mod diag;
pub mod distribution;
pub mod doctor;
pub mod door;
pub mod foreign;
pub mod heap;
pub mod heart;
pub mod http;
pub mod inject;
pub mod iptables;
pub mod links;
pub mod listeners;
pub mod losses;
pub mod netlink;
pub mod netns;
mod nfnetlink;
pub mod nfq_twin;
pub mod nfqueue;
pub mod nftables;
pub mod orphans;
mod outbox;
pub mod owners;
pub mod pidfd;
pub mod poll;
pub mod ptrace;
pub mod queue;
pub mod record;
mod resident;
pub mod restore;
pub mod rootless;
pub mod round_trips;
pub mod run_folder;
pub mod sched;
pub mod signals;
pub mod standing;
pub mod tap;
pub mod terminal;
pub mod tone;
pub mod topology;
pub mod undo;
pub mod vdso;
