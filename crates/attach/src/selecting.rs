//! Queues only the packets that a rule can affect. All others pass at once, and raftq reads copies
//! of them (`datapath/copies.rs`).
//!
//! Before a rule begins, its links are selected in the firewall, and some time after its end they
//! are no longer selected (`control/selecting.rs`). Where that is not possible, all packets are
//! queued, and there are no copies.

use super::attached::Attached;
use super::{Options, QueueKind};
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_core::engine::counters::Count;
use raftq_core::packet::{LinkId, NodeId};
use raftq_core::rules::Table;
use raftq_core::rules::table::affected::{Always, Links};
use raftq_core::rules::table::{Node, Unattributed};
use raftq_datapath::arrived::{Arrived, Traffic};
use raftq_datapath::copies::Place;
use raftq_datapath::mailbox::Order;
use raftq_datapath::monitor::MessageReader;
use raftq_datapath::monitor::counts::Tally;
use raftq_kernel::firewall::chains::Spec;
use raftq_kernel::firewall::iptables::{self, Prepared};
use raftq_kernel::net::links;
use raftq_kernel::net::topology::{Plan, Site, Topology, ips};
use raftq_kernel::packets::tap;
use std::sync::Arc;

/// How long before a rule begins its links are selected. Changing the firewall takes some
/// milliseconds, or longer on a busy host.
pub const AHEAD: Nanos = Nanos::from_millis(500);

/// Why all packets have to be queued. `None` if a selection is possible.
pub(super) fn all_needed(table: &Table, plan: &Plan, options: &Options<'_>) -> Option<String> {
    let drops_unknown =
        table.unattributed == Unattributed::Drop && plan.sites.iter().any(|site| site.shared);
    let by_queue = (options.queue == QueueKind::Nfq).then_some("--queue nfq");
    let by_sender = drops_unknown.then_some("`unattributed: drop`");
    // Copies have the fragments of a large datagram, and the queue has all of it.
    let by_protocol = table.protocol.filter(|it| it.quirks.has_datagrams).map(|_| "`framing: udp`");
    let by_host = options.alone.map(|_| "only one node is on this host");
    let why =
        options.inline.or(by_host).or(by_queue).or(by_sender).or(by_protocol).map(str::to_owned);
    let by_rule = || {
        let (rule, why) = table.needs_all_links()?;
        Some(format!("rule \"{rule}\": {}", why.why()))
    };
    let (links, again) = table.affected(Nanos::ZERO, Nanos::ZERO, AHEAD);
    let always = links.is_all() && again == Nanos::MAX;
    let by_rules = || always.then(|| "rules affect all links all the time".to_owned());
    why.or_else(by_rule).or_else(by_rules)
}

/// Where to read copies of all peer packets, or why all packets have to be queued.
pub(super) fn places(
    table: &Table,
    plan: &Plan,
    options: &Options<'_>,
) -> Result<Vec<Place>, String> {
    // A decoder program reads copies, also if all packets are queued.
    if let Some(why) = all_needed(table, plan, options).filter(|_| !table.has_decoder_program()) {
        return Err(why);
    }
    // To read messages, or to capture everything.
    let whole = table.protocol.is_some() || options.pcap.is_some_and(|pcap| pcap.all);
    let places = plan.sites.iter().map(|site| place(site, plan.sites.len(), &table.nodes, whole));
    let places: std::io::Result<_> = places.collect();
    places.map_err(|e| format!("copies of packets cannot be read ({e})"))
}

/// Where to read copies of the packets to a site, one of `sites`; with `whole`, of all their bytes.
fn place(site: &Site, sites: usize, nodes: &[Node], whole: bool) -> std::io::Result<Place> {
    let taps = tap::open_all(site, sites, nodes, whole)?;
    let nodes = site.local.iter().map(|node| &nodes[usize::from(node.0)]);
    let mtu = links::mtu_towards(&site.ns, &nodes.flat_map(ips).collect::<Vec<_>>())?;
    Ok(Place { taps, mtu, translates: site.translates })
}

/// What the rules of each site were made from.
fn specs<'a>(plan: &'a Plan, nodes: &'a [Node], queues: &[u16], chain: &'a str) -> Vec<Spec<'a>> {
    let spec = |(site, &queue)| Spec { site, nodes, chain, queue };
    plan.sites.iter().zip(queues).map(spec).collect()
}

impl Attached {
    /// The links whose packets are queued; `None` if all are, for the whole run.
    #[must_use]
    pub fn selected(&self) -> Option<&Links> {
        self.selected.as_ref()
    }

    /// Selects what the first table needs, in rules that are not installed yet.
    pub(super) fn select_first(&mut self, prepared: &mut [Prepared], options: &Options<'_>) {
        if self.queues_all.is_some() {
            return;
        }
        let (links, _) = self.needed(&self.table, Nanos::ZERO, Nanos::ZERO);
        // Connecting the rules later takes some milliseconds, for which only a request can wait.
        let is_idle = links.iter().next().is_none()
            && self.table.rules.iter().all(|rule| rule.window.by_switch())
            && (options.local.is_none() && !options.observes);
        let chain = self.record.chain();
        let specs = specs(&self.plan, &self.table.nodes, &self.record.queues, &chain);
        for (one, recorded) in prepared.iter_mut().zip(&mut self.record.installed) {
            if let Some(spec) = specs.iter().find(|spec| spec.site.ns.id() == one.installed.ns.id) {
                one.select(spec, &links);
                if is_idle {
                    one.disconnect();
                }
                recorded.uses.clone_from(&one.installed.uses);
                recorded.jumps.clone_from(&one.installed.jumps);
            }
        }
        self.expect_rules();
        self.selected = Some(links);
    }

    /// Queues only packets of these links from now on.
    pub fn select(&mut self, links: Links) -> Result<(), Error> {
        let is_more = self.selected.as_ref().is_some_and(|before| !links.is_within(before));
        let looks_up = is_more && self.plan.sites.iter().any(|site| site.shared);
        // Connections have come and gone unseen. What is known of them is looked up again, but not
        // before every new one is seen.
        if looks_up {
            self.order(Order::ForgetDiallers)?;
        }
        let result = self.write_selection(&links);
        // After an error some places may have the former selection, so none is relied on.
        let is_done = result.is_ok();
        self.selected = Some(if is_done { links } else { Links::none(links.nodes()) });
        // Without this, a sender is looked up when its first packet comes.
        if looks_up && let Ok(known) = self.known_connections() {
            self.order(Order::Know(known))?;
        }
        result
    }

    /// Writes the same selection again, after the addresses that it applies to have changed.
    pub(super) fn select_again(&mut self) -> Result<(), Error> {
        let links = self.selected.clone().unwrap_or_else(|| Links::all(self.table.nodes.len()));
        self.write_selection(&links)
    }

    fn write_selection(&mut self, links: &Links) -> Result<(), Error> {
        let (chain, nodes) = (self.record.chain(), self.following.addressed());
        let specs = specs(&self.plan, &nodes, &self.record.queues, &chain);
        let result = iptables::select(&mut self.record.installed, &specs, links);
        self.expect_rules();
        result
    }

    fn expect_rules(&mut self) {
        for standing in &mut self.standing {
            standing.expect(&self.record.installed);
        }
    }

    /// The links that rules affected since `from`, or may affect soon after `now`; and when to ask
    /// again.
    #[must_use]
    pub fn needed(&self, table: &Table, from: Nanos, now: Nanos) -> (Links, Nanos) {
        // Behind a bridge raftq learns from packets of a node where to send it packets of its own.
        if self.plan.topology == Topology::Bridge && table.needs().injects {
            return (Links::all(table.nodes.len()), Nanos::MAX);
        }
        let (mut links, again) = table.affected(from, now, AHEAD);
        // Packets of a node that is starting again are dropped where they arrive.
        for node in self.following.silent() {
            links.add_node(node);
        }
        (links, again)
    }

    /// Queues all packets from and to a node.
    pub(super) fn select_node(&mut self, node: NodeId) -> Result<(), Error> {
        let Some(mut links) = self.selected.clone() else { return Ok(()) };
        links.add_node(node);
        self.select(links)
    }

    /// Reads copies of a site's packets where it is now.
    pub(super) fn observe_again(&self, i: usize, site: &Site) -> std::io::Result<()> {
        if let Some(copies) = &self.copies {
            copies.move_to(i, place(site, self.plan.sites.len(), self.nodes(), copies.whole)?);
        }
        Ok(())
    }

    /// Selects what a table needs before it comes into force at `t`.
    pub fn prepare_for(&mut self, table: &Table, t: Nanos) -> Result<(), Error> {
        let Some(selected) = &self.selected else { return Ok(()) };
        let (mut links, _) = self.needed(table, t, t);
        let needs_messages = table.rules.iter().any(|rule| rule.always() == Some(Always::Messages));
        if !links.is_within(selected) {
            links.add(selected.iter());
            self.select(links)?;
        }
        if needs_messages && !self.listens && !table.has_decoder_program() {
            self.listen(table)?;
        }
        Ok(())
    }

    /// Makes the verdict loop read Raft messages, for rules that depend on them.
    fn listen(&mut self, table: &Table) -> Result<(), Error> {
        let (Some(copies), Some(protocol)) = (&self.copies, table.protocol) else { return Ok(()) };
        let known = copies.hand_over();
        self.order(Order::Listen(Box::new((MessageReader::alone(table, protocol), known))))?;
        self.listens = true;
        Ok(())
    }

    /// Lets the terms of leaders begin again, if all nodes have lost their data.
    pub fn follow_wipes(&self) -> Result<(), Error> {
        if self.tally().is_some_and(Tally::take_wiped) { self.all_wiped() } else { Ok(()) }
    }

    /// Passes on to each reader of leaders that all nodes have lost their data.
    pub fn all_wiped(&self) -> Result<(), Error> {
        if let Some(copies) = &self.copies {
            copies.all_wiped();
        }
        self.order(Order::AllWiped)
    }

    /// The traffic of a link so far.
    #[must_use]
    pub fn traffic(&self, link: LinkId) -> Traffic {
        let counts = self.counters.link(link);
        let judged =
            Traffic { segments: counts.packets.get(), bytes: counts.bytes.get(), judged: None };
        self.arrived.as_ref().map_or(judged, |arrived| arrived.with(link, judged))
    }

    /// Packets between nodes so far.
    #[must_use]
    pub fn packets(&self) -> u64 {
        let judged = Count::get(&self.counters.totals.packets);
        self.arrived.as_ref().map_or(judged, |arrived| arrived.packets().max(judged))
    }

    /// What copies have shown, if any are read.
    #[must_use]
    pub fn arrived(&self) -> Option<Arc<Arrived>> {
        self.arrived.as_ref().map(Arc::clone)
    }
}
