//! A running cluster whose members and leader an adapter has found.
//!
//! Requests are sent from the network namespace that raftq runs in, like those of the cluster's
//! clients. If clients are in another one, run raftq there (`ip netns exec NAME raftq ...`). raftq
//! did not start the cluster's processes, so nothing is done to them here; `foreign/`
//! sends them signals.
//!
//! A URL does not identify the member that answers: all members on one host may name `localhost`,
//! and several may share one address. So each response counts for the member whose id is in it
//! (`claims.rs`). If a file has all members, its nodes are used (`listed.rs`).

mod claims;
mod inspect;
mod listed;
pub mod restarts;
pub mod target;

use claims::{Claim, Claims};
use raftq_attach::attached::Attached;
use raftq_common::Error;
use raftq_common::clock::wait_for;
use raftq_common::exit_codes::BAD_INPUT;
use raftq_common::text::shown;
use raftq_core::packet::{Endpoint, mapped};
use raftq_core::rules::table::Node;
use raftq_core::rules::{Source, Table};
use raftq_core::wire::Protocol;
use raftq_discover::names::{Names, likely_client_port};
use raftq_discover::{member_states, pinned};
use raftq_harness::adapter::{
    Adapter, Member, NodePlace, NotFound, gives_up_tls, is_same_place, place_at,
};
use raftq_harness::cluster::{Roles, View};
use raftq_harness::system::NodeStatus;
use raftq_kernel::net::topology::ips;
use raftq_kernel::net::translations::{self, Translations};
use std::fmt::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// How long a member may take to list the others.
const ANSWER_MAX: Duration = Duration::from_secs(3);
const STEP: Duration = Duration::from_millis(10);

/// A cluster that was found.
#[derive(Debug)]
pub struct Found {
    members: Vec<Member>,
    /// One entry for each URL that is asked, in the order of `asked`.
    roles: Roles,
    /// For each URL, the members that name it.
    asked: Vec<Vec<usize>>,
    asked_places: Vec<NodePlace>,
    /// The URL that has listed the members; empty if none has.
    by: String,
    /// The nodes of a file if they are used, or the members if all are containers. They are in the
    /// order of `members`.
    listed: Option<Vec<Node>>,
    is_listed: bool,
    /// The ports for peers besides that of `members`, if they are known.
    more_ports: Option<Vec<u16>>,
    protocol: Option<Protocol>,
    adapter: Adapter,
    /// Where clients reach each member, if they can.
    places: Vec<Option<NodePlace>>,
    /// The members that are asked at the address of their container.
    followed: Vec<usize>,
    /// It has the ports that lead to pods.
    names: Arc<Names>,
}

impl Found {
    /// Whether the nodes of a table can be asked without a list of members: at the adapter's port
    /// for clients, or at one URL each.
    #[must_use]
    pub fn needs_no_members(urls: &[String], table: &Table) -> bool {
        urls.is_empty() || urls.len() == table.nodes.len()
    }

    /// Asks one URL after the other until a member answers. The nodes of `table` are used if all
    /// members are among them.
    pub fn ask(
        adapter: &Adapter,
        urls: &[String],
        table: Option<&Table>,
        names: &Arc<Names>,
    ) -> Result<Self, Error> {
        let failed = |why: String| Error::new(why);
        let nodes = table.map_or(&[][..], |table| &table.nodes);
        let (reported, by) = match ask_members(adapter, urls, nodes, names) {
            Ok(found) => found,
            Err(error) if table.is_some_and(|table| Self::needs_no_members(urls, table)) => {
                if !urls.is_empty() && adapter.check_members(&[]).is_ok() {
                    log::warn!("{}; each node of the file is asked at its URL", error.message);
                }
                (Vec::new(), "")
            }
            Err(error) => return Err(error),
        };
        let known: Vec<Node> = reported.iter().map(listed::node).chain(nodes.to_vec()).collect();
        if target::adopt_port(adapter, &known) {
            return Self::ask(adapter, urls, table, names);
        }
        let has_all = |table: &&Table| {
            reported.iter().all(|member| listed::node_of(member, &table.nodes).is_some())
        };
        let table = table.filter(has_all);
        let client = adapter.ports().get("client").copied();
        let (members, listed) = if let Some(table) = table {
            (listed::members(&table.nodes, &reported, urls, client), Some(table.nodes.clone()))
        } else {
            let nodes = reported.iter().map(|one| names.container_at(&one.name, one.peer));
            let or_unit = |(node, one): (Option<Node>, &Member)| {
                node.or_else(|| names.unit_at(&one.name, one.peer))
            };
            let nodes = nodes.zip(&reported).map(or_unit).collect();
            (reported, nodes)
        };
        let (mut places, mut asked, mut all, mut followed) = (vec![], vec![], vec![], vec![]);
        for (i, member) in members.iter().enumerate() {
            let is_first =
                |(i, one): (usize, &Member)| is_same_place(&one.url, &member.url).then_some(i);
            let mut named_by: Vec<usize> =
                members.iter().enumerate().filter_map(is_first).collect();
            // A URL of this host may be the only way to a container: it is a published port.
            let is_published = named_by.len() == 1 && listed::is_of_this_host(&member.url);
            let advertised = member.client_port().filter(|port| *port != member.peer.port());
            let node = listed.as_ref().map(|nodes| &nodes[i]).filter(|_| !is_published);
            let likely = node.zip(client).and_then(|(node, usual)| likely_client_port(node, usual));
            let ports: Vec<u16> = advertised.into_iter().chain(client).chain(likely).collect();
            let own = node.map(|node| names.client_address(node, &ports)).transpose()?.flatten();
            if let Some((node, at)) = node.zip(own) {
                target::check_owner(adapter, node, at)?;
                named_by = vec![i];
                followed.extend((!names.forwards()).then_some(i));
            }
            // A host name that is known only where the node runs cannot be used here.
            let by_url = || place_at(&member.url, &member.name, Some(member.peer)).ok();
            let mut place = own.map(|at| member.place_at(at)).or_else(by_url);
            if let Some(place) = place.as_ref().filter(|_| own.is_none()) {
                target::check_unnamed(adapter, urls, &listed::node(member), place)?;
            }
            if let Some((node, place)) = node.zip(place.as_mut()).filter(|_| names.forwards()) {
                forward_other_ports(adapter, names, node, place)?;
            }
            let place =
                place.filter(|_| !gives_up_tls(by, &member.url) && !asked.contains(&named_by));
            asked.extend(place.is_some().then(|| named_by.clone()));
            places.extend(place.clone());
            all.push(place.filter(|_| named_by.len() == 1));
        }
        // The URL that has just answered can be used in any case, whatever URLs the members name.
        let has_ids = members.iter().any(|member| member.id.is_some());
        let is_asked =
            |member: &Member| is_same_place(&member.url, by) && !gives_up_tls(by, &member.url);
        if has_ids && !members.iter().any(is_asked) && followed.is_empty() {
            places.push(place_at(by, by, None).map_err(|e| failed(e.to_string()))?);
            asked.push(Vec::new());
        }
        if by.is_empty() && asked.iter().flatten().count() < members.len() {
            return Err(Error::with_hint(
                "raftq does not know where to ask each node who leads",
                "give --attach http://HOST:PORT for each node, in the order of `cluster.nodes`",
            ));
        }
        adapter.check_status_access(&places)?;
        let own = Path::new("/proc/self/ns/net");
        let roles =
            Roles::start(adapter, &places, own).map_err(|e| failed(format!("no roles: {e}")))?;
        // Messages between peers that use TLS cannot be read.
        let is_readable = !members.iter().any(|member| member.is_peer_tls);
        let written = table.and_then(|table| table.protocol);
        let protocol = choose_protocol(adapter.protocol().filter(|_| !by.is_empty()), written);
        let more_ports = listed::more_ports(adapter, &members);
        Ok(Self {
            more_ports,
            members,
            roles,
            asked,
            asked_places: places,
            by: by.to_owned(),
            is_listed: table.is_some(),
            listed,
            protocol: protocol.filter(|_| is_readable),
            adapter: adapter.clone(),
            places: all,
            followed,
            names: Arc::clone(names),
        })
    }

    /// Whether the nodes are those of a file.
    #[must_use]
    pub const fn is_listed(&self) -> bool {
        self.is_listed
    }

    /// Where clients reach each node.
    pub fn places(&self) -> Result<Vec<NodePlace>, Error> {
        let place = |(place, member): (&Option<NodePlace>, &Member)| {
            let why = format!("raftq cannot reach {} as a client", shown(&member.name));
            let hint = "each member has to advertise a URL of its own, or run in a container";
            place.clone().ok_or_else(|| Error::with_hint(why, hint))
        };
        self.places.iter().zip(&self.members).map(place).collect()
    }

    /// The name of each node.
    #[must_use]
    pub fn node_names(&self) -> Vec<String> {
        self.members.iter().map(|member| member.name.clone()).collect()
    }

    /// The nodes, if they are those of a file, or containers.
    #[must_use]
    pub fn nodes(&self) -> Option<&[Node]> {
        self.listed.as_deref()
    }

    /// The protocol by which the messages of the nodes can be read.
    #[must_use]
    pub const fn protocol(&self) -> Option<Protocol> {
        self.protocol
    }

    /// The members as the `cluster` section of a rule file.
    #[must_use]
    pub fn cluster(&self) -> Source {
        Source::new(
            format!("the members reported by {}", self.by),
            self.yaml(|node| listed::written(node).to_string()),
        )
    }

    /// The line of that section with the Raft group that the nodes report, if there are several.
    #[must_use]
    pub fn group_line(&self) -> String {
        let group = self.adapter.running_group().filter(|_| self.protocol.is_some());
        group.map_or(String::new(), |group| format!("  group: {}\n", scalar(group)))
    }

    /// Both without the addresses of containers, for a file that outlasts them.
    #[must_use]
    pub fn lasting_cluster(&self) -> String {
        let yaml = self.yaml(|node| match node.container() {
            Some(name) => {
                let key = if name.contains('/') { "pod" } else { "container" };
                let mut ports: Vec<u16> = node.endpoints.iter().map(|at| at.port).collect();
                ports.dedup();
                let at = if let [one] = ports[..] { one.to_string() } else { format!("{ports:?}") };
                format!("{{ {key}: {}, at: {at} }}", scalar(name))
            }
            None => listed::written(node).to_string(),
        });
        yaml + &self.group_line()
    }

    fn yaml(&self, written: impl Fn(&Node) -> String) -> String {
        let mut yaml = String::from("cluster:\n");
        if let Some(protocol) = self.protocol {
            let _ = writeln!(yaml, "  protocol: {}", protocol.yaml());
        }
        yaml.push_str("  nodes:\n");
        for (i, member) in self.members.iter().enumerate() {
            let name = scalar(&member.name);
            let more = self.more_ports.as_deref().unwrap_or_default();
            let known = self.listed.as_ref().map(|nodes| nodes[i].clone());
            let node = known.unwrap_or_else(|| listed::node(member));
            let node = listed::with_ports(listed::with_other_peers(node, member), more);
            let is_plain = self.listed.is_none() && node.endpoints.len() == 1;
            let at = if is_plain { scalar(&member.peer.to_string()) } else { written(&node) };
            let _ = writeln!(yaml, "    {name}: {at}");
        }
        yaml
    }

    /// What a member reported last.
    #[must_use]
    pub fn view(&self, i: usize) -> View {
        let claims = self.claims();
        let own = (0..self.asked.len()).filter(|&url| claims.speaker(url) == Some(i));
        own.map(|url| self.roles.view(url)).max_by_key(|view| view.at).unwrap_or_default()
    }

    /// The id of each member.
    #[must_use]
    pub fn ids(&self) -> pinned::Members {
        self.members.iter().map(|it| (it.name.clone(), it.id.clone())).collect()
    }

    /// A line with the state of each member. This takes up to two seconds.
    #[must_use]
    pub fn states(&self) -> String {
        // An experiment may have had another way to ask them.
        let is_mute = self.adapter.creates_store() && !self.has_status();
        let running = self.nodes().filter(|_| is_mute).and_then(member_states::of_containers);
        running.unwrap_or_else(|| member_states::reported(&self.node_names(), |i| self.view(i)))
    }

    fn has_status(&self) -> bool {
        (0..self.asked.len()).any(|url| self.roles.view(url).status.is_some())
    }

    /// Waits a moment until any member reports its status. The error is that of the first one.
    pub fn await_status(&self) -> Result<(), String> {
        let waited = wait_for("a status", ANSWER_MAX, STEP, || self.has_status().then_some(()));
        waited.map_err(|_| shown(&self.view(0).why).into_owned())
    }

    /// Keeps the protocol also if the peers use TLS, which is then decrypted.
    pub fn read_through_tls(&mut self) {
        self.protocol = self.protocol.or(self.adapter.protocol());
    }

    /// Describes the members, for people.
    #[must_use]
    pub fn names(&self) -> String {
        let names: Vec<String> = self
            .members
            .iter()
            .map(|one| format!("{} at {}", shown(&one.name), one.peer))
            .collect();
        let mut said = names.join(", ");
        if self.more_ports.is_none() {
            said += "; they share an address, so raftq cannot know their `node.peer_ports`, and \
                     rules apply only to the ports that are named";
        }
        if self.protocol.is_none() && self.members.iter().any(|member| member.is_peer_tls) {
            said += "; they use TLS between each other, so their messages cannot be read";
        }
        if self.members.iter().any(|member| gives_up_tls(&self.by, &member.url)) {
            said += "; some report http:// URLs for clients, which raftq does not use, since \
                     --attach is https://";
        }
        if self.members.iter().any(|member| member.id.is_none())
            && self.asked.iter().any(|named_by| named_by.len() > 1)
        {
            said += "; several of them report the same URL for clients, so raftq cannot tell who \
                     leads: add `id` to `members` in the adapter";
        }
        for member in self.members.iter().filter(|member| member.url.is_empty()) {
            let _ = write!(
                said,
                "; the cluster did not report {}, so raftq cannot ask it whether it leads: give \
                 --attach for each node, in the order of `cluster.nodes`",
                shown(&member.name)
            );
        }
        said
    }

    /// The paths of the adapter that no response has had.
    #[must_use]
    pub fn not_found(&self) -> Vec<NotFound> {
        self.adapter.not_found()
    }

    /// A text without the adapter's secrets.
    #[must_use]
    pub fn hide_secrets(&self, text: &str) -> String {
        self.adapter.secrets().hide(text)
    }

    /// Removes the adapter's secrets from the directory of a session.
    pub fn erase_secrets(&self, directory: &Path) -> Result<(), String> {
        self.adapter.secrets().erase_in(directory).map_err(|e| e.to_string())
    }

    fn claims(&self) -> Claims {
        let answer = |(url, named_by): (usize, &Vec<usize>)| Claim {
            named_by: named_by.clone(),
            member: self.roles.member(url),
            status: self.roles.fresh(url),
        };
        Claims {
            ids: self.members.iter().map(|member| member.id.clone()).collect(),
            answers: self.asked.iter().enumerate().map(answer).collect(),
        }
    }
}

/// The `cluster` section that a table was compiled from, as far as rules depend on it.
#[must_use]
pub fn cluster_of(table: &Table) -> String {
    let mut yaml = format!("cluster:\n  max_rate: {}\n", table.max_rate);
    if let Some(protocol) = table.protocol {
        let _ = writeln!(yaml, "  protocol: {}", protocol.yaml());
    }
    if let Some(group) = &table.group {
        let _ = writeln!(yaml, "  group: {}", serde_json::json!(group));
    }
    yaml.push_str("  nodes:\n");
    for node in table.members() {
        let _ = writeln!(yaml, "    {}: {}", serde_json::json!(node.name), listed::written(node));
    }
    yaml
}

/// The members that the first URL that answers reports, and this URL.
fn ask_members<'u>(
    adapter: &Adapter,
    urls: &'u [String],
    nodes: &[Node],
    names: &Names,
) -> Result<(Vec<Member>, &'u str), Error> {
    let mut silent = Vec::new();
    for url in urls {
        let asked = place_at(url, url, None).map(|it| (it.address, it.ports["client"]).into());
        let resolve = |name: &str, port| names.resolve(asked.clone().ok()?, nodes, name, port);
        match adapter.members_by(url, ANSWER_MAX, &resolve) {
            Ok(mut members) => {
                let known = Translations::new(&translations::find(nodes), nodes);
                for member in &mut members {
                    member.peer = known.real(Endpoint::new(member.peer)).socket_addr();
                }
                return Ok((members, url));
            }
            // It is about the credentials, which all nodes get.
            Err(e) if e.code == BAD_INPUT => return Err(e),
            Err(e) => silent.push(e.to_string()),
        }
    }
    silent.dedup();
    Err(Error::with_hint(
        format!("cannot ask the cluster for its members: {}", silent.join("; ")),
        "give the client URL of a running node; if it is reachable only in a network namespace, \
         run raftq there: ip netns exec NAME raftq ...",
    ))
}

/// Leads the further ports for clients, such as that for monitoring, to a pod.
fn forward_other_ports(
    adapter: &Adapter,
    names: &Names,
    node: &Node,
    place: &mut NodePlace,
) -> Result<(), Error> {
    for (name, port) in adapter.ports() {
        if name != "client" && !adapter.peer_ports().contains(&name.as_str()) {
            let at = names.client_address(node, &[port])?;
            place.ports.extend(at.map(|at| (name, at.port())));
        }
    }
    Ok(())
}

/// What a node reports of its role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoleReport {
    /// Whether it considers itself the leader.
    pub leads: bool,
    /// Its term, if the adapter reads one.
    pub term: Option<u64>,
}

impl From<NodeStatus> for RoleReport {
    fn from(status: NodeStatus) -> Self {
        Self { leads: status.leads, term: status.term }
    }
}

impl Found {
    /// The leader, as last reported.
    #[must_use]
    pub fn leader(&self) -> Option<usize> {
        self.claims().leader()
    }

    /// Follows the members to their present addresses.
    pub fn attached(&self, to: &Attached) {
        for (i, node) in self.followed.iter().filter_map(|&i| Some((i, to.nodes().get(i)?))) {
            // Of several networks, clients stay in theirs.
            let first = self.places[i].as_ref().map_or(0, |place| mapped(place.address));
            let address = ips(node).min_by_key(|ip| mapped(*ip) ^ first);
            let address = address.filter(|_| node.is_located());
            self.adapter.move_node(&self.members[i].name, address);
        }
    }

    /// What each member has reported in the last second.
    #[must_use]
    pub fn reports(&self) -> Vec<Option<RoleReport>> {
        let claims = self.claims();
        let of = |node| (0..claims.answers.len()).find(|url| claims.speaker(*url) == Some(node));
        (0..self.members.len())
            .map(|node| claims.answers[of(node)?].status.clone().map(Into::into))
            .collect()
    }
}

/// A text in YAML, in quotes unless it is a plain name. A JSON string is also a YAML string.
fn scalar(text: &str) -> String {
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "-_/.".contains(c));
    // Not a number, and no word such as `null`.
    let stays_text =
        text.starts_with(char::is_alphabetic) && !text.chars().all(char::is_alphabetic);
    if is_plain && stays_text { text.to_owned() } else { serde_json::json!(text).to_string() }
}

/// The adapter's protocol, unless a rule file changes what is checked in that one.
fn choose_protocol(of_adapter: Option<Protocol>, written: Option<Protocol>) -> Option<Protocol> {
    let is_other = |own: &Protocol| {
        written.is_none_or(|written| written.name != own.name || written.description.is_none())
    };
    of_adapter.filter(is_other).or(written)
}
