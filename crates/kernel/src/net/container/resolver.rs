//! Resolves a host name as a container does: by its `/etc/hosts`, and then by the DNS servers of
//! its `/etc/resolv.conf`, from its network namespace.
//!
//! The C library is not used for this. In the root directory of a container it would load the
//! container's libraries into raftq.

use super::Container;
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, TYPE};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::time::Duration;

/// How long a server may take to respond. It is on the same host or network.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The most search domains that are tried, as in the C library.
const DOMAINS_MAX: usize = 6;

impl Container {
    /// The addresses of a host name; none if it is not known there.
    #[must_use]
    pub fn resolve(&self, host: &str) -> Vec<IpAddr> {
        let hosts = self.file("etc/hosts").unwrap_or_default();
        let listed = in_hosts(&String::from_utf8_lossy(&hosts), host);
        let settings = self.file("etc/resolv.conf").filter(|_| listed.is_empty());
        let settings = settings.map(|text| resolv_conf::Config::parse_with_errors(&text).0);
        let Some((settings, network)) = settings.zip(self.network()) else { return listed };
        let Some(server) = settings.nameservers.first().map(IpAddr::from) else { return listed };
        let domains = settings.get_last_search_or_domain().take(DOMAINS_MAX);
        let mut names: Vec<String> = domains.map(|domain| format!("{host}.{domain}")).collect();
        let is_whole = host.ends_with('.') || host.matches('.').count() >= settings.ndots as usize;
        names.insert(if is_whole { 0 } else { names.len() }, host.to_owned());
        let first = || {
            for name in &names {
                for kind in [TYPE::A, TYPE::AAAA] {
                    let found = ask(server, name, kind)?;
                    if !found.is_empty() {
                        return Some(found);
                    }
                }
            }
            None
        };
        network.enter(first).ok().flatten().unwrap_or_default()
    }
}

fn in_hosts(text: &str, host: &str) -> Vec<IpAddr> {
    let address = |line: &str| {
        let mut words = line.split('#').next()?.split_whitespace();
        let address = words.next()?.parse().ok()?;
        words.any(|name| name.eq_ignore_ascii_case(host)).then_some(address)
    };
    text.lines().filter_map(address).collect()
}

/// `None` if the server does not respond.
fn ask(server: IpAddr, name: &str, kind: TYPE) -> Option<Vec<IpAddr>> {
    let mut query = Packet::new_query(fastrand::u16(..));
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    let name = Name::new_unchecked(name);
    query.questions.push(Question::new(name, kind.into(), CLASS::IN.into(), false));
    let any: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((server, 53)).ok()?;
    socket.set_read_timeout(Some(TIMEOUT)).ok()?;
    socket.send(&query.build_bytes_vec().ok()?).ok()?;
    let mut bytes = [0; 4096];
    let size = socket.recv(&mut bytes).ok()?;
    let response = Packet::parse(&bytes[..size]).ok().filter(|it| it.id() == query.id())?;
    let addresses = response.answers.iter().filter_map(|answer| match &answer.rdata {
        RData::A(a) => Some(Ipv4Addr::from(a.address).into()),
        RData::AAAA(a) => Some(Ipv6Addr::from(a.address).into()),
        _ => None,
    });
    Some(addresses.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hosts_file_has_aliases_and_comments() {
        let text = "# 10.0.0.9 a\n10.0.0.1\ta.example A # b\n::1 b\nnone a\n";
        assert_eq!(in_hosts(text, "a"), [IpAddr::from([10, 0, 0, 1])]);
        assert_eq!(in_hosts(text, "b"), [IpAddr::from(Ipv6Addr::LOCALHOST)]);
    }
}
