//! Installs and removes raftq's rules in the mangle table, with one atomic restore for each family.
//!
//! The name of every chain has the run id in it, and the jump to our first chain is the last rule
//! of its base chain. What existed before is recorded, so that removal leaves the firewall as it
//! was. `iptables-restore` removes the rules. Then the empty base chains and the table of the nft
//! flavour are deleted if they were created with our rules (`nftables.rs`); iptables 1.8.2 to 1.8.6
//! creates all five chains of the table. Rules of other programs are never changed, except jumps to
//! our chain. The legacy flavour registers its table with the kernel for good; nothing can undo
//! that.

use super::chains::{self, Script, Spec, script};
use super::nftables;
use super::restore::{self, Running};
use crate::net::netns::{NetNs, NsRef};
use crate::net::topology::{Family, Hook};
use raftq_common::Error;
use raftq_core::rules::table::affected::Links;
use serde::{Deserialize, Serialize};
use std::io;
use std::os::fd::BorrowedFd;

pub use super::restore::Flavour;

/// All base chains that iptables makes in the mangle table.
const BASE_CHAINS: [&str; 5] = ["PREROUTING", "INPUT", "FORWARD", "OUTPUT", "POSTROUTING"];

/// The rules of one family in one namespace, with all that is needed to remove them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Installed {
    /// The namespace.
    pub ns: NsRef,
    /// The address family, and with it the table.
    pub family: Family,
    /// The kernel interface.
    pub flavour: Flavour,
    /// The base chain.
    pub hook: Hook,
    /// Our chains; the base chain jumps to the first.
    pub chains: Vec<String>,
    /// For each chain, the number of its rules plus the number of our jumps to it.
    pub uses: Vec<u32>,
    /// The rules of base chains that jump to the first, without `-A`.
    #[serde(default)]
    pub jumps: Vec<String>,
    /// Whether the table was created with our rules (nft only).
    pub made_table: bool,
    /// Base chains that may have been created with our rules (nft only).
    #[serde(default)]
    pub made_chains: Vec<String>,
    /// The open namespace, which is faster than finding it again.
    #[serde(skip)]
    open: Option<NetNs>,
}

/// Rules that are ready to be installed.
#[derive(Clone, Debug)]
pub struct Prepared {
    /// What will be installed; it is recorded before the rules are installed.
    pub installed: Installed,
    script: Script,
}

/// The result of a removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    /// Everything was there and is removed now.
    Removed,
    /// Another program had removed a part; the rest is removed now.
    RestRemoved,
    /// Nothing of it was there.
    WasGone,
    /// The namespace is gone, and its rules with it.
    NamespaceGone,
}

/// Prepares the rules of a site, one [`Prepared`] for each family, and notes what exists. The
/// caller holds the record lock, so that no other raftq attaches or detaches meanwhile.
pub fn prepare(spec: &Spec<'_>, flavour: Flavour) -> Result<Vec<Prepared>, Error> {
    let site = spec.site;
    let ready = |&family: &Family| {
        let script = script(spec, family, None)?;
        let absent = match flavour {
            Flavour::Legacy => Ok((false, Vec::new())),
            Flavour::Nft => site.ns.enter(|| absent(family)).and_then(|r| r),
        };
        Some(absent.map_err(|e| unasked(&site.ns, &e)).map(|(made_table, made_chains)| Prepared {
            installed: Installed {
                ns: site.ns.reference().clone(),
                family,
                flavour,
                hook: site.hook,
                chains: script.chains.clone(),
                jumps: script.jumps.clone(),
                uses: script.chains.iter().map(|c| uses(&script.text, c)).collect(),
                made_table,
                made_chains,
                open: Some(site.ns.clone()),
            },
            script,
        }))
    };
    site.families.iter().filter_map(ready).collect()
}

/// Whether the table is missing, and which of its base chains are.
fn absent(family: Family) -> io::Result<(bool, Vec<String>)> {
    let mut chains = Vec::new();
    for name in BASE_CHAINS {
        if nftables::chain(family, name)?.is_none() {
            chains.push(name.to_owned());
        }
    }
    Ok((!nftables::has_table(family)?, chains))
}

/// Installs all of them in parallel; if one fails, the others are removed again.
pub fn install_all(prepared: &[Prepared]) -> Result<(), Error> {
    install(prepared, None)
}

/// Like [`install_all`], but the programs that install the rules hold the record lock as well. They
/// continue if raftq is killed, and a cleanup has to wait for them.
pub fn install_all_under(lock: BorrowedFd<'_>, prepared: &[Prepared]) -> Result<(), Error> {
    install(prepared, Some(lock))
}

fn install(prepared: &[Prepared], lock: Option<BorrowedFd<'_>>) -> Result<(), Error> {
    let start = |p: &Prepared| p.installed.start(p.script.text.clone(), lock);
    let running: Vec<_> = prepared.iter().map(start).collect();
    let (mut done, mut failed) = (Vec::new(), Vec::new());
    for (p, running) in prepared.iter().zip(running) {
        match running.and_then(Running::finish) {
            Ok(()) => done.push(p.installed.clone()),
            Err(e) => failed.push((&p.installed, e)),
        }
    }
    if failed.is_empty() {
        return Ok(());
    }
    for (installed, removal) in done.iter().zip(remove_all(&done)) {
        if let Err(e) = removal {
            log::error!("{}: {e}", installed.ns.label);
        }
    }
    Err(refused(&failed))
}

/// Removes all of them: first the rules in all namespaces in parallel, because packets may be
/// waiting for that; then the empty chains and tables that raftq created.
#[must_use]
pub fn remove_all(installed: &[Installed]) -> Vec<Result<Removal, Error>> {
    remove_all_with(installed, || {})
}

/// The same, and calls `between` after the first step. The second one drops all packets that are
/// still queued in a namespace, if it deletes a base chain there.
pub fn remove_all_with(
    installed: &[Installed],
    between: impl FnOnce(),
) -> Vec<Result<Removal, Error>> {
    let found: Vec<_> = installed.iter().map(Installed::reopened).collect();
    let start = |i: &Installed| i.start(i.removal_script(), None);
    let running: Vec<_> =
        found.iter().map(|found| found.as_ref().ok()?.as_ref().map(start)).collect();
    let removed = installed.iter().zip(found).zip(running).map(|((i, found), running)| {
        let Some(open) = found.map_err(|e| hidden(i, &e))? else {
            return Ok((Removal::NamespaceGone, None));
        };
        let result = running.expect("it was started where the namespace is open");
        let removal = match result.and_then(Running::finish) {
            Ok(()) => Removal::Removed,
            Err(_) => open.remove_rest()?,
        };
        Ok((removal, Some(open)))
    });
    // All rules are removed before any namespace is tidied up; that is done in parallel as well.
    let removed: Vec<_> = removed.collect();
    between();
    std::thread::scope(|scope| {
        for open in removed.iter().flatten().filter_map(|(_, open)| open.as_ref()) {
            let tidy = || tidied(open);
            if std::thread::Builder::new().spawn_scoped(scope, tidy).is_err() {
                tidied(open);
            }
        }
    });
    removed.into_iter().map(|result| result.map(|(removal, _)| removal)).collect()
}

/// The second step of a removal. If it fails, the removal has succeeded all the same.
fn tidied(installed: &Installed) {
    if let Err(e) = installed.tidy() {
        log::warn!("{}: an empty chain or table could not be removed ({e})", installed.ns.label);
    }
}

/// Makes rules that are installed queue only the packets of these links: in one step for each
/// place, and in all places at about the same time. Each of `specs` is what some of the rules were
/// made from.
pub fn select(installed: &mut [Installed], specs: &[Spec<'_>], links: &Links) -> Result<(), Error> {
    let mut running = Vec::new();
    for one in installed {
        let Some(spec) = specs.iter().find(|spec| spec.site.ns.id() == one.ns.id) else { continue };
        let connects = one.jumps.is_empty();
        if !connects && one.select_directly(spec, links) {
            one.expect(spec, links);
        } else if let Some(text) = chains::selection(spec, one.family, links, connects) {
            running.push((one.start(text, None), spec, one));
        }
    }
    let mut failed = Vec::new();
    for (running, spec, one) in running {
        match running.and_then(Running::finish) {
            Ok(()) => one.expect(spec, links),
            Err(e) => failed.push((&*one, e)),
        }
    }
    if failed.is_empty() { Ok(()) } else { Err(refused(&failed)) }
}

impl Prepared {
    /// Makes the rules queue only the packets of these links. `spec` is what they were made from.
    pub fn select(&mut self, spec: &Spec<'_>, links: &Links) {
        if let Some(script) = script(spec, self.installed.family, Some(links)) {
            self.script = script;
            self.installed.expect(spec, links);
        }
    }

    /// Leaves out the jumps to our chains until the next [`select`]. Each packet of a namespace
    /// pays for a base chain, even if it leads nowhere.
    pub fn disconnect(&mut self) {
        for jump in std::mem::take(&mut self.installed.jumps) {
            self.script.text = self.script.text.replacen(&format!("-A {jump}\n"), "", 1);
            self.installed.uses[0] -= 1;
        }
    }
}

impl Installed {
    /// Removes these rules; does nothing if they are gone.
    pub fn remove(&self) -> Result<Removal, Error> {
        remove_all(std::slice::from_ref(self)).pop().expect("one result for each")
    }

    /// Whether our chains are as installed and the first is still jumped to. All are checked,
    /// because the queue rules are in the last. Cheap on nft; legacy has to run a program.
    pub fn is_installed(&self) -> io::Result<bool> {
        let Some(ns) = self.reopened()?.and_then(|i| i.open) else { return Ok(false) };
        let mut expected = self.chains.iter().zip(&self.uses);
        match self.flavour {
            // The kernel's count includes the same rules and jumps.
            Flavour::Nft => ns.enter(|| {
                for (name, uses) in expected {
                    let chain = nftables::chain(self.family, name)?;
                    if chain.is_none_or(|chain| chain.uses < *uses) {
                        return Ok(false);
                    }
                }
                Ok(true)
            })?,
            Flavour::Legacy => {
                let save = restore::save(&ns, self.flavour, self.family)?;
                let whole = expected.all(|(name, uses_then)| uses(&save, name) >= *uses_then);
                let there =
                    |jump: &String| save.lines().any(|line| line.strip_prefix("-A ") == Some(jump));
                Ok(whole && self.jumps.iter().all(there))
            }
        }
    }

    /// Selects links without starting a program, if that is possible. Otherwise nothing has
    /// changed, and a restore does it or names the cause.
    fn select_directly(&self, spec: &Spec<'_>, links: &Links) -> bool {
        let family = self.family;
        let replace = || nftables::replace(family, &chains::by_address(spec, family, Some(links)));
        self.flavour == Flavour::Nft
            && !spec.site.shared
            && matches!(spec.site.ns.enter(replace), Ok(Ok(())))
    }

    /// From now on these are the rules for certain links.
    fn expect(&mut self, spec: &Spec<'_>, links: &Links) {
        if let Some(script) = script(spec, self.family, Some(links)) {
            self.uses = self.chains.iter().map(|chain| uses(&script.text, chain)).collect();
            self.jumps = script.jumps;
        }
    }

    /// Makes this run delete the tables and chains that other runs created as well: only the last
    /// run to detach finds them empty.
    pub fn inherit(&mut self, others: &[Self]) {
        let same = |o: &&Self| {
            o.ns.id == self.ns.id && o.family == self.family && o.flavour == self.flavour
        };
        for other in others.iter().filter(same) {
            self.made_table |= other.made_table;
            self.made_chains.extend(other.made_chains.iter().cloned());
        }
    }

    /// A copy with its namespace open; `None` if the namespace is gone.
    fn reopened(&self) -> io::Result<Option<Self>> {
        let open = match &self.open {
            Some(open) => Some(open.clone()),
            None => NetNs::find(&self.ns)?,
        };
        Ok(open.map(|open| Self { open: Some(open), ..self.clone() }))
    }

    fn start(&self, text: String, held: Option<BorrowedFd<'_>>) -> io::Result<Running> {
        let ns = self.open.as_ref().ok_or_else(|| io::Error::other("its namespace is gone"))?;
        restore::start(ns, self.flavour, self.family, text, held)
    }

    /// A script that removes everything, or fails and removes nothing.
    fn removal_script(&self) -> String {
        let mut lines = vec!["*mangle".to_owned()];
        lines.extend(self.jumps.iter().map(|jump| format!("-D {jump}")));
        lines.extend(self.chains.iter().map(|chain| format!("-F {chain}")));
        lines.extend(self.chains.iter().map(|chain| format!("-X {chain}")));
        lines.push("COMMIT\n".into());
        lines.join("\n")
    }

    /// Removes what is left after a removal has failed. Another program may have changed our rules,
    /// or may have held the iptables lock for longer than ours waits: then the rules are complete.
    /// Tries several times, because another program may interfere again, such as the last one that
    /// a killed raftq started.
    fn remove_rest(&self) -> Result<Removal, Error> {
        let ns = self.open.as_ref().expect("only called on a reopened one");
        let is_whole = self.is_installed().unwrap_or(false);
        let mut failed = None;
        for _ in 0..3 {
            let rest = restore::save(ns, self.flavour, self.family)
                .map(|save| leftovers(&save, &self.chains))
                .map_err(|e| unasked(ns, &e))?;
            let Some(script) = rest else { return Ok(Removal::WasGone) };
            // Another program may also have added a jump to our chain.
            let removal = match script.matches("\n-D ").count() {
                jumps if is_whole && jumps == self.jumps.len() => Removal::Removed,
                _ => Removal::RestRemoved,
            };
            match self.start(script, None).and_then(Running::finish) {
                Ok(()) => return Ok(removal),
                Err(e) => failed = Some(e),
            }
        }
        Err(stays(self, &failed.unwrap_or_else(|| io::Error::other("it could not be removed"))))
    }

    /// Deletes what the nft flavour leaves behind, if raftq created it and it is unused.
    fn tidy(&self) -> io::Result<()> {
        let Some(ns) = self.open.as_ref().filter(|_| self.flavour == Flavour::Nft) else {
            return Ok(());
        };
        ns.enter(|| nftables::delete_empty(self.family, &self.made_chains, self.made_table))?
    }
}

/// Removes those of the given chains that are in a save, with every jump to them.
pub(crate) fn remove_chains(
    ns: &NetNs,
    flavour: Flavour,
    family: Family,
    save: &str,
    chains: &[String],
) -> io::Result<()> {
    leftovers(save, chains).map_or(Ok(()), |script| {
        restore::start(ns, flavour, family, script, None).and_then(Running::finish)
    })
}

/// The number of rules in a chain plus the number of jumps to it, in a script or a save.
fn uses(text: &str, chain: &str) -> u32 {
    let (rule, jump) = (format!("-A {chain} "), format!(" -j {chain}"));
    text.lines().map(|l| u32::from(l.starts_with(&rule)) + u32::from(l.ends_with(&jump))).sum()
}

/// A script that removes our chains that are still in a save, and the jumps to them.
fn leftovers(save: &str, chains: &[String]) -> Option<String> {
    let ours = |name: &str| chains.iter().any(|chain| chain == name);
    let mangle = restore::table(save, "mangle");
    let mut jumps = Vec::new();
    let mut declared = Vec::new();
    for line in mangle {
        let mut words = line.split_whitespace();
        let first = words.next().unwrap_or_default();
        if let Some(name) = first.strip_prefix(':') {
            declared.extend(ours(name).then_some(name));
        } else if first == "-A" && !words.next().is_some_and(ours) {
            let jumps_here = words.clone().zip(words.skip(1));
            let mut jumps_here = jumps_here.filter(|(flag, _)| matches!(*flag, "-j" | "-g"));
            if jumps_here.any(|(_, target)| ours(target)) {
                jumps.push(line.replacen("-A", "-D", 1));
            }
        }
    }
    if declared.is_empty() {
        return None;
    }
    let flush = declared.iter().map(|chain| format!("-F {chain}"));
    let delete = declared.iter().map(|chain| format!("-X {chain}"));
    let lines = std::iter::once("*mangle".to_owned()).chain(jumps).chain(flush).chain(delete);
    Some(lines.collect::<Vec<_>>().join("\n") + "\nCOMMIT\n")
}

/// An error that names every place where installing failed.
fn refused(failed: &[(&Installed, io::Error)]) -> Error {
    let places: Vec<_> = failed.iter().map(|(i, e)| format!("{}: {e}", i.ns.label)).collect();
    let cause = format!("the rules could not be installed in {}", places.join("; in "));
    let hint = if cause.contains("exists") {
        "`raftq clean` removes what a killed raftq left behind"
    } else {
        "`raftq doctor` shows what is missing on this host"
    };
    Error::with_hint(cause, hint)
}

fn stays(installed: &Installed, e: &io::Error) -> Error {
    Error::with_hint(format!("rules are left in {}: {e}", installed.ns.label), "run `raftq clean`")
}

fn hidden(installed: &Installed, e: &io::Error) -> Error {
    Error::with_hint(
        format!("{} was not found again ({e}); rules may be left there", installed.ns.label),
        "run `raftq clean` as root; in a container it needs CAP_SYS_PTRACE",
    )
}

fn unasked(ns: &NetNs, e: &io::Error) -> Error {
    Error::with_hint(
        format!("cannot read the firewall of {ns} ({e})"),
        "`raftq doctor` shows what is missing on this host",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAVE: &str = "\
*filter
:C - [0:0]
-A INPUT -j C
COMMIT
*mangle
:INPUT ACCEPT [0:0]
:C - [0:0]
:USER - [0:0]
-A INPUT -p tcp -j USER
-A INPUT -j C
-A USER -s 10.0.0.1/32 -g C
-A C -p udp -j NFQUEUE --queue-num 1
COMMIT
";

    #[test]
    fn leftovers_are_our_chains_and_jumps_to_them_and_nothing_else() {
        let expected = "*mangle\n-D INPUT -j C\n-D USER -s 10.0.0.1/32 -g C\n-F C\n-X C\nCOMMIT\n";
        let chains = ["C".to_owned(), "C-D".to_owned()];
        assert_eq!(leftovers(SAVE, &chains).as_deref(), Some(expected));
        assert_eq!(leftovers(SAVE, &["OTHER".to_owned()]), None);
    }
}
