//! raftq's rules in the host's firewall.
//!
//! ```text
//! chains         the rules of one site as text
//! iptables       installs and removes them atomically; restore: runs the programs
//! nftables       the few nf_tables messages that iptables cannot send
//! foreign_rules  rules of other programs that hide packets from ours, or ours from them
//! bypass_check   repeats that check while raftq is attached
//! ```

pub mod bypass_check;
pub mod chains;
pub mod foreign_rules;
pub mod iptables;
pub mod nftables;
pub mod restore;
