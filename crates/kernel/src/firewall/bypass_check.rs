//! Checks whether peer packets still reach raftq's rules, for as long as it is attached.
//!
//! Other programs change the firewall meanwhile: an `iptables-restore` of an old save removes our
//! rules, and a rule that is inserted before ours takes packets away. With the nft flavour one
//! short request shows whether any rule has changed since the last check, and `iptables-save` is
//! read only then; with the legacy flavour it is read each time. Runs on the main thread, about
//! once a second; a rule that existed for less than that may be missed.

use super::chains::{Spec, base_chains};
use super::foreign_rules::{self, EarlierRule, Peers};
use super::iptables::Installed;
use super::nftables;
use super::restore::{self, Flavour};
use crate::net::netns::{NetNs, NsId};
use crate::net::topology::{self, Hook};
use std::collections::BTreeMap;
use std::io;

/// The rules of one family in one namespace, and what other programs do to them.
#[derive(Debug)]
pub struct BypassCheck {
    installed: Installed,
    ns: NetNs,
    peers: Peers,
    bases: Vec<&'static str>,
    /// The generation of the rules at the last check (nft only).
    generation: Option<u32>,
    /// Rules that can hide peer packets from ours, and how many packets each had taken when raftq
    /// attached; [`REPORTED`] once it was reported.
    takers: BTreeMap<String, u64>,
    removed: bool,
    unbridged: bool,
    /// How many checks in a row have failed.
    failures: u32,
}

/// Replaces the count of a rule that was reported, because no count exceeds it.
const REPORTED: u64 = u64::MAX;

/// This many failed checks in a row are reported. Fewer are not, because another program may change
/// the rules while they are read.
const FAILURES_MAX: u32 = 3;

/// A reason why raftq may miss peer packets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gap {
    /// Our rules were removed or changed.
    Removed,
    /// The bridge now hides its packets from iptables.
    Unbridged(String),
    /// The rules cannot be read any more.
    Unread(String),
    /// A rule before ours takes packets.
    Taken {
        /// As `iptables-save` prints it, without its chain.
        rule: String,
        /// Whether it was added after ours.
        is_new: bool,
        /// How many packets it has taken since raftq attached.
        packets: u64,
    },
}

impl BypassCheck {
    /// Must be called before the rules are installed. Also returns warnings for the user about the
    /// rules that exist already.
    #[must_use]
    pub fn new(spec: &Spec<'_>, installed: &Installed) -> (Self, Vec<String>) {
        let mut standing = Self {
            installed: installed.clone(),
            ns: spec.site.ns.clone(),
            peers: Peers::of(spec, installed.family),
            bases: base_chains(spec.site),
            generation: None,
            takers: BTreeMap::new(),
            removed: false,
            unbridged: false,
            failures: 0,
        };
        let warnings = match standing.save() {
            Ok(save) => {
                let takers = standing.takers_in(&save).into_iter();
                standing.takers = takers.map(|taker| (taker.rule, taker.packets)).collect();
                foreign_rules::warnings_in(&save, spec, installed.family)
            }
            Err(e) => vec![e.to_string()],
        };
        (standing, warnings)
    }

    /// raftq has changed its rules: from now on these are the right ones.
    pub fn expect(&mut self, all: &[Installed]) {
        let now = |one: &&Installed| {
            (one.ns.id, one.family) == (self.installed.ns.id, self.installed.family)
        };
        if let Some(now) = all.iter().find(now) {
            self.installed.uses.clone_from(&now.uses);
            self.installed.jumps.clone_from(&now.jumps);
        }
    }

    /// The namespace that they are in.
    #[must_use]
    pub fn ns_id(&self) -> NsId {
        self.ns.id()
    }

    /// The gaps that have opened since the last check; each gap is returned once.
    pub fn look(&mut self) -> Vec<Gap> {
        let mut gaps = Vec::new();
        self.look_at_bridge(&mut gaps);
        match self.look_at_rules(&mut gaps) {
            Ok(()) => self.failures = 0,
            Err(e) => {
                self.failures += 1;
                if self.failures == FAILURES_MAX {
                    gaps.push(Gap::Unread(e.to_string()));
                }
            }
        }
        gaps
    }

    fn look_at_rules(&mut self, gaps: &mut Vec<Gap>) -> io::Result<()> {
        let generation = match self.installed.flavour {
            Flavour::Nft => self.ns.enter(nftables::generation)??,
            Flavour::Legacy => None,
        };
        // Rules that existed before matter only once they take packets, so their counts are read.
        let counts = self.takers.values().any(|taken| *taken != REPORTED);
        if generation.is_some() && generation == self.generation && !counts {
            return Ok(());
        }
        if !self.removed && !self.installed.is_installed()? {
            self.removed = true;
            gaps.push(Gap::Removed);
        }
        for EarlierRule { rule, packets } in self.takers_in(&self.save()?) {
            let before = self.takers.get(&rule).copied();
            if before.is_none_or(|before| packets > before) {
                self.takers.insert(rule.clone(), REPORTED);
                let packets = packets - before.unwrap_or(0);
                gaps.push(Gap::Taken { rule, is_new: before.is_none(), packets });
            }
        }
        self.generation = generation;
        Ok(())
    }

    /// The name of the namespace of these rules, for the user.
    #[must_use]
    pub fn place(&self) -> &str {
        &self.installed.ns.label
    }

    fn look_at_bridge(&mut self, gaps: &mut Vec<Gap>) {
        if self.installed.hook == Hook::Bridge && !self.unbridged {
            let why = topology::hidden_by_bridge(&self.ns, self.installed.family);
            self.unbridged = why.is_some();
            gaps.extend(why.map(Gap::Unbridged));
        }
    }

    fn save(&self) -> io::Result<String> {
        restore::save_with_counts(&self.ns, self.installed.flavour, self.installed.family)
    }

    fn takers_in(&self, save: &str) -> Vec<EarlierRule> {
        let of =
            |base: &&str| foreign_rules::takers(save, base, &self.installed.chains[0], &self.peers);
        self.bases.iter().flat_map(of).collect()
    }
}
