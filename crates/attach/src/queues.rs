//! The packet queues of all sites: opened before the first rule is put in, and again when a node
//! starts in another namespace (`attached/address_changes.rs`).

use super::attached::address_changes::{Reopen, Reopened, may_move};
use raftq_common::Error;
use raftq_core::rules::Table;
use raftq_datapath::verdict_loop::Lane;
use raftq_kernel::net::topology::{Plan, Site, ips};
use raftq_kernel::net::{links, netns};
use raftq_kernel::queue::losses::LossReader;
use raftq_kernel::queue::movable::{Movable, Place};
use raftq_kernel::queue::{PacketQueue, QueueOptions};
use std::io;
use std::sync::Arc;

/// How queues are opened.
pub(super) struct Opening<Q> {
    pub(super) open: fn(QueueOptions) -> io::Result<Q>,
    /// Whether the first queue of a site receives GSO packets unsegmented.
    pub(super) gso: bool,
    /// Whether packets are copied to user space with all their bytes.
    pub(super) whole: bool,
    pub(super) has_second: bool,
}

impl<Q> Clone for Opening<Q> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<Q> Copy for Opening<Q> {}

/// Everything that is opened before the first rule is put in.
pub(super) struct Opened<Q> {
    pub(super) lanes: Vec<Lane<Movable<Q>>>,
    /// The queue numbers that rules point at, one for each site.
    pub(super) numbers: Vec<u16>,
    /// The numbers of the second queues.
    pub(super) seconds: Vec<u16>,
    pub(super) losses: Vec<LossReader>,
    /// How to reopen the queues of each site whose node may move to another namespace.
    pub(super) reopens: Vec<Option<Reopen>>,
}

/// The queues of one site.
struct Pair<Q> {
    first: Q,
    second: Option<Q>,
    number: u16,
    behind: Option<u16>,
    losses: Vec<LossReader>,
}

pub(super) fn open_queues<Q: PacketQueue + Send + 'static>(
    table: &Table,
    plan: &Plan,
    opening: Opening<Q>,
) -> Result<Opened<Q>, Error> {
    let mut all = Opened {
        lanes: Vec::new(),
        numbers: Vec::new(),
        seconds: Vec::new(),
        losses: Vec::new(),
        reopens: Vec::new(),
    };
    for site in &plan.sites {
        let pair = open_pair(site, opening).map_err(|e| unopened(site, &e))?;
        let addrs: Vec<_> =
            site.local.iter().flat_map(|n| ips(&table.nodes[usize::from(n.0)])).collect();
        let mtu = links::mtu_towards(&site.ns, &addrs).unwrap_or(1500);
        all.numbers.push(pair.number);
        all.seconds.extend(pair.behind);
        all.losses.extend(pair.losses);
        if may_move(&table.nodes, site) {
            let place = |queue| Movable::new(queue).map_err(|e| unopened(site, &e));
            let (queue, first) = place(pair.first)?;
            let (second, behind) = pair.second.map(place).transpose()?.unzip();
            all.lanes.push(Lane { queue, second, mtu });
            all.reopens.push(Some(reopening(first, behind, opening)));
        } else {
            let (queue, second) = (Movable::fixed(pair.first), pair.second.map(Movable::fixed));
            all.lanes.push(Lane { queue, second, mtu });
            all.reopens.push(None);
        }
    }
    Ok(all)
}

/// Returns a function that opens both queues in another namespace and replaces the former ones.
fn reopening<Q: PacketQueue + Send + 'static>(
    first: Arc<Place<Q>>,
    second: Option<Arc<Place<Q>>>,
    opening: Opening<Q>,
) -> Reopen {
    Box::new(move |site| {
        let pair = open_pair(site, opening).map_err(|e| unopened(site, &e))?;
        // The first queue sends packets to the second, which has to be open by then.
        if let Some((place, queue)) = second.as_ref().zip(pair.second) {
            place.put(queue).map_err(|e| unopened(site, &e))?;
        }
        first.put(pair.first).map_err(|e| unopened(site, &e))?;
        Ok(Reopened { number: pair.number, second: pair.behind, losses: pair.losses })
    })
}

fn open_pair<Q: Send>(site: &Site, opening: Opening<Q>) -> io::Result<Pair<Q>> {
    let mut taken = Vec::new();
    let mut open = |how: &(dyn Fn(u16) -> QueueOptions + Sync)| {
        open_queue(site, &mut taken, &|number| (opening.open)(how(number)))
    };
    let second = opening.has_second.then(|| open(&QueueOptions::of_segments)).transpose()?;
    let behind = second.as_ref().map(|(_, _, number)| *number);
    let how = |number| QueueOptions::new(number, opening.gso).whole(opening.whole).before(behind);
    let (first, counted, number) = open(&how)?;
    let mut losses = vec![counted];
    let second = second.map(|(queue, counted, _)| {
        losses.push(counted);
        queue
    });
    Ok(Pair { first, second, number, behind, losses })
}

/// Binds a free queue in the site's namespace. If another process takes the number between the
/// search and the bind, the next number is tried.
fn open_queue<Q: Send>(
    site: &Site,
    taken: &mut Vec<u16>,
    open: &(dyn Fn(u16) -> io::Result<Q> + Sync),
) -> io::Result<(Q, LossReader, u16)> {
    loop {
        let number = netns::free_queue(&site.ns, taken)?;
        let bind = || -> io::Result<_> { Ok((open(number)?, LossReader::open(number)?)) };
        match site.ns.enter(bind)? {
            Ok((queue, losses)) => return Ok((queue, losses, number)),
            Err(e) if e.kind() == io::ErrorKind::PermissionDenied && taken.len() < 16 => {
                taken.push(number);
            }
            Err(e) => return Err(e),
        }
    }
}

fn unopened(site: &Site, e: &io::Error) -> Error {
    Error::with_hint(
        format!("cannot open a packet queue in {} ({e})", site.ns.reference().label),
        "`raftq doctor` names what is missing on this host",
    )
}
