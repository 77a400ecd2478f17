//! Does what iptables cannot do to the tables of its nft flavour: reads them and replaces jumps
//! without starting a process, and deletes an empty base chain or table.
//!
//! Sends `nf_tables` messages directly, so that the `nft` program need not be installed. It deletes
//! only with the kernel's own check for emptiness (`NLM_F_NONREC`), so a rule that another program
//! adds at the last moment stays, and so does its table. It creates no chain and no table.

use super::chains::{Jump, Jumps};
use crate::net::netlink::{self, Message, attribute};
use crate::net::topology::Family;
use netlink_sys::Socket;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;

const NETLINK_NETFILTER: i32 = 12;
const SUBSYS: u16 = 10 << 8;
const GETTABLE: u16 = SUBSYS | 1;
const DELTABLE: u16 = SUBSYS | 2;
const GETCHAIN: u16 = SUBSYS | 4;
const DELCHAIN: u16 = SUBSYS | 5;
const NEWRULE: u16 = SUBSYS | 6;
const DELRULE: u16 = SUBSYS | 8;
const GETGEN: u16 = SUBSYS | 16;
const BATCH_BEGIN: u16 = 16;
const BATCH_END: u16 = 17;
const TABLE_NAME: u16 = 1;
const CHAIN_TABLE: u16 = 1;
const CHAIN_NAME: u16 = 3;
const CHAIN_POLICY: u16 = 5;
const CHAIN_USE: u16 = 6;
const RULE_TABLE: u16 = 1;
const RULE_CHAIN: u16 = 2;
const RULE_EXPRESSIONS: u16 = 4;
const GEN_ID: u16 = 1;
/// `NLA_F_NESTED`.
const NESTED: u16 = 0x8000;
/// `NLM_F_CREATE` and `NLM_F_APPEND`.
const APPEND: u16 = 0xc00;
/// `NLM_F_NONREC`: refuse to delete what is not empty.
const NONREC: u16 = 0x100;
const POLICY_ACCEPT: u32 = 1;

/// The table that raftq's rules are in.
const TABLE: &str = "mangle";

/// A chain as the kernel has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chain {
    /// Number of rules in it plus number of jumps to it.
    pub uses: u32,
    /// Whether its policy is to accept; chains without a policy count as such.
    pub accepts: bool,
}

/// Whether the mangle table exists in this thread's namespace.
pub fn has_table(family: Family) -> io::Result<bool> {
    let ask = Message::new(GETTABLE, 0, &header(family)).text(TABLE_NAME, TABLE);
    Ok(one(ask)?.is_some())
}

/// The generation of all nft rules in this thread's namespace, which changes with every change.
pub fn generation() -> io::Result<Option<u32>> {
    let body = one(Message::new(GETGEN, 0, &[0; 4]))?;
    let id = body.as_deref().and_then(|body| netlink::attr(body.get(4..)?, GEN_ID));
    Ok(id.and_then(netlink::word).map(u32::from_be_bytes))
}

/// A chain of the mangle table in this thread's namespace.
pub fn chain(family: Family, name: &str) -> io::Result<Option<Chain>> {
    let ask =
        Message::new(GETCHAIN, 0, &header(family)).text(CHAIN_TABLE, TABLE).text(CHAIN_NAME, name);
    let Some(body) = one(ask)? else { return Ok(None) };
    let number = |kind| {
        let value = netlink::attr(body.get(4..)?, kind)?;
        netlink::word(value).map(u32::from_be_bytes)
    };
    Ok(Some(Chain {
        uses: number(CHAIN_USE).unwrap_or(0),
        accepts: number(CHAIN_POLICY).is_none_or(|policy| policy == POLICY_ACCEPT),
    }))
}

/// Deletes those of the given base chains that are empty and accept, and, if `table` is set, the
/// mangle table if it is empty then. What is in use stays, and that is no error.
pub fn delete_empty(family: Family, chains: &[String], table: bool) -> io::Result<()> {
    let mut deletions = Vec::new();
    for name in chains.iter().collect::<BTreeSet<_>>() {
        // An empty chain with another policy is a user's firewall.
        if chain(family, name)?.is_some_and(|c| c.uses == 0 && c.accepts) {
            deletions.push(del_chain(family, name));
        }
    }
    if table && has_table(family)? {
        deletions.push(Message::new(DELTABLE, NONREC, &header(family)).text(TABLE_NAME, TABLE));
    }
    // Every transaction waits some 20 ms for packets in flight, so one is tried for all deletions.
    if deletions.is_empty() || commit(deletions.clone()).is_ok() {
        return Ok(());
    }
    for delete in deletions {
        match commit(vec![delete]).map_err(|e| e.raw_os_error().ok_or(e)) {
            Ok(()) | Err(Ok(libc::ENOENT | libc::EBUSY)) => {}
            Err(Ok(code)) => return Err(io::Error::from_raw_os_error(code)),
            Err(Err(e)) => return Err(e),
        }
    }
    Ok(())
}

/// Replaces all rules of these chains in this thread's namespace, in one step. The result is the
/// same as that of `iptables-restore`, which takes milliseconds to start.
pub fn replace(family: Family, chains: &[Jumps]) -> io::Result<()> {
    let mut changes = Vec::new();
    for (name, jumps) in chains {
        let change = |kind, flags| {
            Message::new(kind, flags, &header(family))
                .text(RULE_TABLE, TABLE)
                .text(RULE_CHAIN, name)
        };
        changes.push(change(DELRULE, 0));
        let add =
            |jump| change(NEWRULE, APPEND).attr(RULE_EXPRESSIONS | NESTED, &expressions(jump));
        changes.extend(jumps.iter().map(add));
    }
    let socket = Socket::new(NETLINK_NETFILTER)?;
    let result = netlink::exchange_on(&socket, transaction(changes));
    // The new rules are in force, but closing waits some 20 ms until the former ones are freed.
    drop(std::thread::Builder::new().spawn(move || drop(socket)));
    result.map(drop)
}

/// A jump as iptables writes it. The numbers of attributes are those of `nf_tables.h`.
fn expressions(jump: &Jump) -> Vec<u8> {
    const VERDICT_REGISTER: i32 = 0;
    const REGISTER: i32 = 1;
    const NETWORK_HEADER: i32 = 1;
    const EQUAL: i32 = 0;
    const JUMP: i32 = -3;
    let number = |kind, value: i32| attribute(kind, &value.to_be_bytes());
    let text = |kind, value: &str| attribute(kind, format!("{value}\0").as_bytes());
    let nested = |kind, parts: &[Vec<u8>]| attribute(kind | NESTED, &parts.concat());
    let mut all = Vec::new();
    let mut add = |name, data: &[Vec<u8>]| all.extend(nested(1, &[text(1, name), nested(2, data)]));
    // In an IP header the destination follows the source.
    for (place, address) in [(0, jump.from), (1, jump.to)] {
        let (source, len, bytes) = match address {
            None => continue,
            Some(IpAddr::V4(ip)) => (12, 4, ip.octets().to_vec()),
            Some(IpAddr::V6(ip)) => (8, 16, ip.octets().to_vec()),
        };
        let offset = number(3, source + place * len);
        add("payload", &[number(1, REGISTER), number(2, NETWORK_HEADER), offset, number(4, len)]);
        add("cmp", &[number(1, REGISTER), number(2, EQUAL), nested(3, &[attribute(1, &bytes)])]);
    }
    add("counter", &[]);
    let verdict = nested(2, &[number(1, JUMP), text(2, &jump.chain)]);
    add("immediate", &[number(1, VERDICT_REGISTER), nested(2, &[verdict])]);
    all
}

fn del_chain(family: Family, name: &str) -> Message {
    Message::new(DELCHAIN, NONREC, &header(family)).text(CHAIN_TABLE, TABLE).text(CHAIN_NAME, name)
}

/// Sends one request without acknowledgement; `None` if the kernel has no such object, or no
/// `nf_tables` at all.
fn one(ask: Message) -> io::Result<Option<Vec<u8>>> {
    match netlink::exchange(NETLINK_NETFILTER, vec![ask]) {
        Ok(answers) => Ok(answers.into_iter().next().map(|answer| answer.body)),
        Err(e) if matches!(e.raw_os_error(), Some(libc::ENOENT | libc::EOPNOTSUPP)) => Ok(None),
        Err(e) => Err(e),
    }
}

fn commit(changes: Vec<Message>) -> io::Result<()> {
    netlink::exchange(NETLINK_NETFILTER, transaction(changes)).map(drop)
}

/// The messages of one transaction. The kernel reports an error for any change, but success only
/// for the last, which requests an acknowledgement.
fn transaction(mut changes: Vec<Message>) -> Vec<Message> {
    let batch = |kind| Message::new(kind, 0, &[0, 0, 0, 10]);
    if let Some(last) = changes.last_mut() {
        last.ask_for_ack();
    }
    changes.insert(0, batch(BATCH_BEGIN));
    changes.push(batch(BATCH_END));
    changes
}

/// `struct nfgenmsg`.
fn header(family: Family) -> [u8; 4] {
    const NFPROTO_IPV4: u8 = 2;
    const NFPROTO_IPV6: u8 = 10;
    let number = match family {
        Family::V4 => NFPROTO_IPV4,
        Family::V6 => NFPROTO_IPV6,
    };
    [number, 0, 0, 0]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::firewall::restore::{self, Flavour, Running};
    use crate::net::netns::NetNs;

    #[test]
    #[ignore = "needs root; make test runs it"]
    fn live_iptables_reads_replaced_jumps_as_its_own() {
        for (family, a, b, bits) in
            [(Family::V4, "10.0.0.1", "10.0.0.2", 32), (Family::V6, "fd00::1", "fd00::2", 128)]
        {
            let ns = NetNs::fresh().expect("a namespace");
            let script = "*mangle\n-N A\n-N B\n-A A -j RETURN\nCOMMIT\n".into();
            let made = restore::start(&ns, Flavour::Nft, family, script, None);
            made.and_then(Running::finish).expect("two chains");
            let set = |jumps: &[(&str, &str, &str)]| {
                let jumps = jumps.iter().map(|&(from, to, chain)| Jump {
                    from: from.parse().ok(),
                    to: to.parse().ok(),
                    chain: chain.into(),
                });
                let chains = [("A".into(), jumps.collect())];
                let result = ns.enter(|| replace(family, &chains)).expect("entered");
                let save = restore::save(&ns, Flavour::Nft, family).expect("saved");
                let rules = save.lines().filter_map(|line| line.strip_prefix("-A A "));
                (result.is_ok(), rules.collect::<Vec<_>>().join(", "))
            };
            let both = format!("-s {a}/{bits} -d {b}/{bits} -j B, -d {a}/{bits} -j B");
            assert_eq!(set(&[(a, b, "B"), ("", a, "B")]), (true, both.clone()));
            assert_eq!(set(&[(a, "", "MISSING"), (b, "", "B")]), (false, both), "all or nothing");
            assert_eq!(set(&[]), (true, String::new()));
        }
    }
}
