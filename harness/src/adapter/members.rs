//! Finds the members of a running cluster through any one of them: the URL of one node is enough
//! for a cluster that raftq did not start.

use super::file::MembersFields;
use super::response::{RawResponse, excerpt, text_of};
use super::session::NodeSession;
use super::texts::Expression;
use super::url::Endpoint;
use super::{Adapter, NodePlace, bracketed};
use crate::clock::Deadline;
use crate::error::Context as _;
use crate::system::Failure;
use crate::{Error, Result};
use minijinja::{Value, context};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

/// A member of a running cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its name in the system under test.
    pub name: String,
    /// Its id, as nodes report it in their status. `None` if the adapter does not define how to get
    /// it.
    pub id: Option<String>,
    /// The address for its peers.
    pub peer: SocketAddr,
    /// Further addresses, which its peers use if that one fails.
    pub other_peers: Vec<SocketAddr>,
    /// Whether its peers connect to it by TLS.
    pub is_peer_tls: bool,
    /// The URL that it reports to clients. It may be unreachable from here, or lead to another
    /// member.
    pub url: String,
}

/// Returns the address of a host name and port that members advertise, if the resolver of this host
/// is not the one to ask.
pub type Resolve<'a> = &'a dyn Fn(&str, u16) -> Option<IpAddr>;

impl Adapter {
    /// Checks that members can be queried at these URLs. The error contains what is missing in the
    /// adapter, or the invalid URL.
    pub fn check_members(&self, urls: &[String]) -> Result<()> {
        self.members_fields()?;
        urls.iter().try_for_each(|url| Endpoint::parse(url)?.address().map(drop))
    }

    fn members_fields(&self) -> Result<&MembersFields> {
        self.inner.file.members.as_ref().ok_or_else(|| {
            Error::new(format!(
                "the adapter {} cannot find the members of a cluster: it has no `members`; \
                 list the nodes in a rule file, or name their containers or pods",
                self.name()
            ))
        })
    }

    /// Queries the node at this URL for the members of its cluster. They are sorted by name.
    pub fn members(&self, url: &str, limit: Duration) -> Result<Vec<Member>> {
        self.members_by(url, limit, &|_, _| None)
    }

    /// The same, with another resolver for the names of peers.
    pub fn members_by(
        &self,
        url: &str,
        limit: Duration,
        resolve: Resolve<'_>,
    ) -> Result<Vec<Member>> {
        let members = self.ask_members(url, limit, resolve);
        members.map_err(|e| Error { message: self.inner.secrets.hide(&e.message), ..e })
    }

    /// The fields of the node at a URL. Its name is not known yet.
    fn asked_node(&self, url: &str) -> Result<Value> {
        let mut place = place_at(url, url, None)?;
        place.ports.remove("peer");
        let mut ports = self.with_all_ports(&place).ports;
        if Some(&ports["client"]) != self.ports().get("client") {
            ports.remove("peer");
        }
        Ok(context! { address => bracketed(place.address), ports })
    }

    fn ask_members(&self, url: &str, limit: Duration, resolve: Resolve<'_>) -> Result<Vec<Member>> {
        let fields = self.members_fields()?;
        let at = Endpoint::parse(url)?;
        let at = format!("{}://{}", at.scheme.unwrap_or(self.scheme()), at.host);
        let node = self.asked_node(url)?;
        let known = context! { node };
        let mut session = NodeSession::new(self, &[place_at(url, url, None)?], 0)?;
        (session.node.base, session.node.alias) = (at.clone(), None);
        let answer = session.ask_first(&fields.ask, &known, limit);
        let refusal = session.refusal.take();
        let (fields, answer) = match session.public_members(self, &known, limit) {
            Some((public, raw)) => (public, Ok(raw)),
            None => refusal.map_or(Ok((fields, answer)), Err)?,
        };
        let raw = answer.map_err(|silent| {
            let (Failure::NotDone(why) | Failure::Unknown(why)) = silent;
            Error::new(format!("{at}: {why}"))
        })?;
        let not_understood =
            |what: &str| Error::new(format!("{at} {what}: {} {}", raw.kind, raw.excerpt()));
        if raw.body.is_none() && fields.list.0.contains("body") {
            return Err(not_understood("did not answer with JSON"));
        }
        let ask = |text: &Expression, context: &Value| {
            self.inner.templates.evaluate(&text.0, context).map_err(|failure| {
                let (Failure::NotDone(why) | Failure::Unknown(why)) = failure;
                Error::new(format!("{at}: {why}"))
            })
        };
        let list = ask(&fields.list, &raw.context(&known))?;
        let list: Vec<Value> = list.try_iter().map_or_default(Iterator::collect);
        if list.is_empty() {
            return Err(not_understood("did not name any members"));
        }
        let mut members: BTreeMap<String, Member> = BTreeMap::new();
        // A member that was added and has never started is no node yet. It still counts as a voter.
        let has_name = |member: &Value| {
            ask(&fields.name, &context! { node, member })
                .map_or(true, |it| text_of(&it).is_some_and(|it| !it.is_empty()))
        };
        let is_any_named = list.iter().any(has_name);
        for member in list.into_iter().filter(|it| !is_any_named || has_name(it)) {
            let context = context! { node, member };
            let text = |text: &Expression| {
                let text = text_of(&ask(text, &context)?);
                Ok::<_, Error>(text.filter(|text| !text.is_empty()))
            };
            let peers = ask(&fields.peer, &context)?;
            let peers = match peers.try_iter() {
                Ok(all) if peers.as_str().is_none() => all.filter_map(|it| text_of(&it)).collect(),
                _ => Vec::from_iter(text_of(&peers)),
            };
            let one = member_of(fields, &peers, text, resolve)?;
            let one = Member { url: self.client_url(one.url, at.starts_with("https:")), ..one };
            if let Some(other) = members.insert(one.name.clone(), one.clone()) {
                return Err(Error::new(format!(
                    "the members at {} and {} are both called `{}`: name the nodes in the \
                     `cluster` of the rule file, and give --attach once for each node in that \
                     order, or leave it out",
                    other.peer, one.peer, one.name
                )));
            }
        }
        Ok(members.into_values().collect())
    }
}

impl NodeSession {
    /// `running.public_members` and its response, if the last request was denied. That list may
    /// come from another port, so it could be of another cluster, and TLS would not cover it.
    pub(super) fn public_members<'a>(
        &mut self,
        adapter: &'a Adapter,
        known: &Value,
        limit: Duration,
    ) -> Option<(&'a MembersFields, RawResponse)> {
        let applies = self.was_denied && !self.node.base.starts_with("https:");
        let public = adapter.inner.file.running.public_members.as_ref().filter(|_| applies)?;
        let deadline = Deadline::after(limit);
        let own = self.public_status(limit).ok()?.member?;
        let raw = self.send(&public.ask, &[], known, deadline.left()).ok()?;
        let response = raw.context(known);
        let evaluate = |it: &Expression, context: &Value| {
            adapter.inner.templates.evaluate_part(&it.0, context).0.ok()
        };
        let id = |member: Value| {
            text_of(&evaluate(public.id.as_ref()?, &context! { member, ..response.clone() })?)
        };
        let mut ids = evaluate(&public.list, &response)?.try_iter().ok()?.filter_map(id);
        ids.any(|id| id == own).then_some((public, raw))
    }
}

fn member_of(
    fields: &MembersFields,
    peers: &[String],
    text: impl Fn(&Expression) -> Result<Option<String>>,
    resolve: Resolve<'_>,
) -> Result<Member> {
    let peer = peers.first().map_or("", String::as_str);
    let (Some(name), Some(client)) = (text(&fields.name)?, text(&fields.client)?) else {
        return Err(Error::new(format!(
            "the member at {peer} has no name yet: it was added and has not started; start it, or \
             remove it"
        )));
    };
    let parse =
        |url| Endpoint::parse(url).context(|| format!("`members.peer` of {}", excerpt(&name)));
    let address = |at: &Endpoint<'_>| {
        let (host, port) = at.host_and_port();
        let resolved = host.parse::<IpAddr>().is_err().then(|| resolve(host, port)).flatten();
        resolved.map_or_else(|| at.address(), |address| Ok((address, port).into()))
    };
    let at = parse(peer)?;
    let peer = address(&at).context(|| format!("the member {} was not found", excerpt(&name)))?;
    let mut other_peers = Vec::new();
    for other in peers.iter().skip(1) {
        let other = parse(other)?;
        // A name that only the nodes know, or their own `localhost`, gives no address.
        let known = address(&other).ok().map(|it| it.ip());
        let ip = known.filter(|ip| ip.is_loopback() == peer.ip().is_loopback());
        other_peers.push(SocketAddr::new(ip.unwrap_or(peer.ip()), other.host_and_port().1));
    }
    Ok(Member {
        name,
        id: fields.id.as_ref().map(text).transpose()?.flatten(),
        peer,
        other_peers,
        is_peer_tls: at.scheme == Some("https"),
        url: client,
    })
}

/// Whether two URLs name the same host and port.
#[must_use]
pub fn is_same_place(one: &str, other: &str) -> bool {
    let host = |url| Endpoint::parse(url).map(|endpoint| endpoint.host);
    host(one).is_ok() && host(one) == host(other)
}

/// Whether a request to `next` would send in plain text what was sent to `first` by TLS, including
/// `headers` with secrets.
#[must_use]
pub fn gives_up_tls(first: &str, next: &str) -> bool {
    let scheme = |url| Endpoint::parse(url).ok().and_then(|endpoint| endpoint.scheme);
    scheme(first) == Some("https") && scheme(next) != Some("https")
}

/// Creates the place of a node that is known only by its URL. Only its responses show which member
/// it is.
pub fn place_at(url: &str, name: &str, peer: Option<SocketAddr>) -> Result<NodePlace> {
    let endpoint = Endpoint::parse(url)?;
    Ok(place(&endpoint, endpoint.address()?, name, peer))
}

fn place(
    url: &Endpoint<'_>,
    client: SocketAddr,
    name: &str,
    peer: Option<SocketAddr>,
) -> NodePlace {
    let ports = [("peer", peer.map_or(0, |peer| peer.port())), ("client", client.port())];
    NodePlace {
        name: name.to_owned(),
        address: client.ip(),
        ports: ports.map(|(name, port)| (name.to_owned(), port)).into(),
        data: PathBuf::new(),
        netns: None,
        url: url.scheme.map(|_| url.url()),
    }
}

impl Member {
    /// The port of its URL for clients, if it has one.
    #[must_use]
    pub fn client_port(&self) -> Option<u16> {
        Endpoint::parse(&self.url).ok().map(|url| url.host_and_port().1)
    }

    /// Its place if clients reach it at this address, whatever host its URL names.
    #[must_use]
    pub fn place_at(&self, client: SocketAddr) -> NodePlace {
        let url = Endpoint::parse(&self.url).unwrap_or(Endpoint { scheme: None, host: "" });
        place(&url, client, &self.name, Some(self.peer))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adapter::tests::asked;
    use std::io::Write;
    use std::net::TcpListener;

    const LIMIT: Duration = Duration::from_secs(5);

    /// A server that answers one request with `body`.
    fn answering(body: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("bound"));
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().expect("a call");
            assert!(asked(&mut stream).starts_with("POST /v3/cluster/member/list"));
            let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len());
            stream.write_all((head + body).as_bytes()).expect("an answer");
        });
        url
    }

    fn etcd() -> Adapter {
        Adapter::load("etcd").expect("the adapter")
    }

    fn refused(url: &str) -> String {
        etcd().members(url, LIMIT).expect_err("refused").to_string()
    }

    #[test]
    fn members_come_with_both_addresses_in_the_order_of_names() {
        let url = answering(
            r#"{"members":[{"name":"b","peerURLs":["http://10.0.0.2:2380"],
            "clientURLs":["http://10.0.0.2:2379/"]},{"peerURLs":["http://10.0.0.9:1"]},{"name":"a",
            "peerURLs":["http://127.0.0.1:2380"],"clientURLs":["http://127.0.0.1:2379"]}]}"#,
        );
        let members = etcd().members(&url, LIMIT).expect("members");
        let names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
        assert_eq!(names, ["a", "b"]);
        assert_eq!(members[1].peer.to_string(), "10.0.0.2:2380");
        assert_eq!(members[1].url, "http://10.0.0.2:2379/");
        let place = place_at(&members[1].url, "b", Some(members[1].peer)).expect("a place");
        assert_eq!(place.url.as_deref(), Some("http://10.0.0.2:2379"));
        assert_eq!(place.ports, [("client".into(), 2379), ("peer".into(), 2380)].into());
    }

    #[test]
    fn a_member_has_all_its_peer_urls() {
        let url = answering(
            r#"{"members":[{"name":"a","clientURLs":["http://10.0.0.1:2379"],"peerURLs":
            ["http://10.0.0.1:2380","http://10.0.1.1:2390","http://127.0.0.1:2391"]}]}"#,
        );
        let members = etcd().members(&url, LIMIT).expect("members");
        assert_eq!(members[0].peer.to_string(), "10.0.0.1:2380");
        assert_eq!(format!("{:?}", members[0].other_peers), "[10.0.1.1:2390, 10.0.0.1:2391]");
    }

    #[test]
    fn the_node_that_is_asked_is_known_in_members() {
        let text = include_str!("../../adapters/etcd.yaml")
            .replace("member.peerURLs", "node.address ~ ':' ~ member.port")
            .replace("member.clientURLs[0]", "node.address ~ ':' ~ node.ports.client");
        let adapter = Adapter::read(&text, "a.yaml".as_ref(), "a", &[]).expect("an adapter");
        let url = answering(r#"{"members":[{"name":"a","port":7}]}"#);
        let members = adapter.members(&url, LIMIT).expect("members");
        assert_eq!(members[0].peer.to_string(), "127.0.0.1:7");
        assert_eq!(format!("http://{}", members[0].url), url);
        let said = adapter.members(&answering(r#"{"members":[{"name":"a"}]}"#), LIMIT);
        let said = said.expect_err("no port").to_string();
        assert!(said.contains("`members.peer` of a: `127.0.0.1:` is not a URL"), "{said}");
    }

    #[test]
    fn a_running_node_has_all_ports_of_its_adapter() {
        let nats = Adapter::load("nats").expect("the adapter");
        for (url, monitor) in [("127.0.0.1:4222", 8222), ("http://127.0.0.1:8223", 8223)] {
            let place = place_at(url, "a", None).expect("a place");
            assert_eq!(nats.with_all_ports(&place).ports["monitor"], monitor);
            assert!(nats.watch(&[place], 0).is_ok(), "`base` uses that port");
        }
    }

    #[test]
    fn a_wrong_list_of_members_is_reported() {
        assert!(refused(&answering("hello")).contains("did not answer with JSON: HTTP 200 hello"));
        assert!(refused(&answering("{}")).contains("did not name any members"));
        let learner = r#"{"members":[{"peerURLs":["http://10.0.0.9:2380"]}]}"#;
        let said = refused(&answering(learner));
        assert!(said.contains("http://10.0.0.9:2380 has no name yet"), "{said}");
        let twice = r#"{"members":[
            {"name":"default","peerURLs":["http://10.0.0.1:2380"],"clientURLs":["http://10.0.0.1:1"]},
            {"name":"default","peerURLs":["http://10.0.0.2:2380"],"clientURLs":["http://10.0.0.2:1"]}
        ]}"#;
        let said = refused(&answering(twice));
        assert!(
            said.contains("10.0.0.1:2380 and 10.0.0.2:2380 are both called `default`"),
            "{said}"
        );
        assert!(refused("ftp://n1:1").contains("raftq supports http and https, not ftp"));
        let said = refused("http://me:hidden@n1:1");
        assert!(said.contains("with --user") && !said.contains("hidden"), "{said}");
        assert!(refused("n1").contains("write http://HOST:PORT"));
        assert!(
            gives_up_tls("https://n1:1", "http://n2:1") && gives_up_tls("https://n1:1", "n2:1")
        );
        assert!(!gives_up_tls("https://n1:1", "https://n2:1") && !gives_up_tls("n1:1", "n2:1"));
        let gone = TcpListener::bind("127.0.0.1:0").expect("a port").local_addr().expect("bound");
        assert!(refused(&format!("http://{gone}")).contains("refused"));
        let embedded = Adapter::load("embedded").expect("the adapter");
        let said = embedded.members("http://127.0.0.1:1", LIMIT).expect_err("none").to_string();
        assert!(said.contains("it has no `members`"), "{said}");
    }
}
