//! Removes chains of raftq that have no record: an `iptables-restore` has brought them back from a
//! save that was made while raftq was attached, as `iptables-persistent` does at boot.
//!
//! They queue packets under a number that another raftq may use by now. If a process is bound to a
//! chain's queue, the chain belongs to a raftq that keeps its records elsewhere (`RAFTQ_RUN_DIR`, a
//! container) and is left alone: a raftq stays bound for as long as its rules are installed.

use super::record;
use crate::firewall::restore::{self, Flavour};
use crate::firewall::{iptables, nftables};
use crate::net::netns::{self, NetNs};
use crate::net::topology::Family;
use crate::process::capabilities::Capability;
use std::collections::{BTreeMap, BTreeSet};
use std::{fs, io};

/// Number of digits in a run id.
const RUN_ID: usize = 8;

/// The result of the cleanup of one namespace.
#[derive(Debug, Default)]
pub struct Removed {
    /// The run ids of the chains that were removed.
    pub runs: BTreeSet<String>,
    /// What failed, one sentence each.
    pub failed: Vec<String>,
}

/// Removes such chains from a namespace. The caller holds the record lock, so that no raftq
/// attaches or detaches meanwhile.
#[must_use]
pub fn remove(ns: &NetNs) -> Removed {
    let mut removed = Removed::default();
    // Without the capability the rules cannot be read, and no raftq could have installed any.
    if !Capability::NetAdmin.is_held() {
        return removed;
    }
    for flavour in [Flavour::Nft, Flavour::Legacy] {
        for family in [Family::V4, Family::V6] {
            match remove_from(ns, flavour, family) {
                Ok(runs) => removed.runs.extend(runs),
                Err(e) => removed.failed.push(format!("old rules may be left in {ns}: {e}")),
            }
        }
    }
    removed
}

fn remove_from(ns: &NetNs, flavour: Flavour, family: Family) -> io::Result<BTreeSet<String>> {
    if !flavour.installed(family) || !ns.enter(|| has_mangle(flavour, family))?? {
        return Ok(BTreeSet::new());
    }
    let save = restore::save(ns, flavour, family)?;
    let mut runs = runs(&save);
    for record in record::all() {
        runs.remove(&record.run_id);
    }
    // Read after the rules, because a raftq that attaches binds its queue first.
    let bound = netns::bound_queues(ns)?;
    runs.retain(|_, run| run.queues.is_disjoint(&bound));
    let chains: Vec<String> = runs.values().flat_map(|run| run.chains.iter().cloned()).collect();
    iptables::remove_chains(ns, flavour, family, &save, &chains)?;
    Ok(runs.into_keys().collect())
}

/// Whether the mangle table exists. The check does not create it.
fn has_mangle(flavour: Flavour, family: Family) -> io::Result<bool> {
    let names = match (flavour, family) {
        (Flavour::Nft, _) => return nftables::has_table(family),
        (Flavour::Legacy, Family::V4) => "/proc/thread-self/net/ip_tables_names",
        (Flavour::Legacy, Family::V6) => "/proc/thread-self/net/ip6_tables_names",
    };
    match fs::read_to_string(names) {
        Ok(names) => Ok(names.lines().any(|name| name == "mangle")),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(e) => Err(e),
    }
}

/// The chains and queues of one run in a save.
#[derive(Debug, Default, PartialEq, Eq)]
struct Run {
    chains: Vec<String>,
    queues: BTreeSet<u16>,
}

/// The runs whose chains are in a save, by run id.
fn runs(save: &str) -> BTreeMap<String, Run> {
    let mut runs: BTreeMap<String, Run> = BTreeMap::new();
    for line in restore::table(save, "mangle") {
        let mut words = line.split_whitespace();
        let first = words.next().unwrap_or_default();
        let chain = first.strip_prefix(':').or_else(|| words.next().filter(|_| first == "-A"));
        let Some((chain, id)) = chain.and_then(|chain| Some((chain, run_id(chain)?))) else {
            continue;
        };
        let run = runs.entry(id.to_owned()).or_default();
        if first.starts_with(':') {
            run.chains.push(chain.to_owned());
        }
        let number = words.skip_while(|word| *word != "--queue-num").nth(1);
        run.queues.extend(number.and_then(|number| number.parse::<u16>().ok()));
    }
    runs
}

/// The run id in `RAFTQ-0123abcd` and `RAFTQ-0123abcd-D`.
fn run_id(chain: &str) -> Option<&str> {
    let id = chain.strip_prefix(crate::firewall::chains::CHAIN)?.split('-').next()?;
    (id.len() == RUN_ID && id.bytes().all(|b| b.is_ascii_hexdigit())).then_some(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_raftq_gives_are_taken_for_its_chains() {
        let save = "*mangle\n:INPUT ACCEPT [0:0]\n:RAFTQ-0123abcd - [0:0]\n\
                    :RAFTQ-0123abcd-P - [0:0]\n:RAFTQ-mine - [0:0]\n:RAFTQ - [0:0]\n\
                    -A INPUT -j RAFTQ-0123abcd\n\
                    -A RAFTQ-0123abcd-P -p tcp -j NFQUEUE --queue-num 4201\nCOMMIT\n";
        let chains = ["RAFTQ-0123abcd", "RAFTQ-0123abcd-P"].map(str::to_owned).to_vec();
        let expected = Run { chains, queues: [4201].into() };
        assert_eq!(runs(save), [("0123abcd".to_owned(), expected)].into());
    }
}
