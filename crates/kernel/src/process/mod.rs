//! Processes and threads.
//!
//! ```text
//! capabilities  the privileges of a thread; rootless: experiments of ordinary users
//! unprivileged  programs that run without root; as_user: a user's own commands
//! apparmor      raftq's profile, and that of its container
//! sched         real-time priority; heap: the allocator's settings
//! heartbeat     shows the guardian that the verdict loop runs
//! signals       signals as a descriptor; environment: variables for all children
//! go_probe      the secrets of TLS in Go processes
//! perf_records  the forks and mappings of a process and its descendants
//! file_calls    their calls that open files and make names
//! ptrace, vdso  tracing, and the clock functions of another process
//! ```

pub mod apparmor;
pub mod as_user;
pub mod capabilities;
pub mod environment;
pub mod file_calls;
pub mod go_probe;
pub mod heap;
pub mod heartbeat;
pub mod perf_records;
pub mod ptrace;
pub mod rootless;
pub mod sched;
mod signal_table;
pub mod signals;
pub mod unprivileged;
pub mod vdso;
