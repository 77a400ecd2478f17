//! Reads the cluster's own list of members again and again, and finds the node of each.

use crate::discovered::Found;
use crossbeam_channel::{RecvTimeoutError, Sender, bounded};
use raftq_common::Error;
use raftq_common::clock::now;
use raftq_core::membership::NodeBits;
use raftq_harness::adapter::{Inspector, ListedMember};
use raftq_harness::process::leave_signals_to_others;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The pause between two requests, and the time limit of one.
const EVERY: Duration = Duration::from_millis(250);
const CALL: Duration = Duration::from_secs(2);

/// The voters in a list.
#[derive(Clone, Debug)]
pub(super) struct Voters {
    /// When the list was asked for.
    pub(super) at: Duration,
    pub(super) nodes: NodeBits,
    /// The nodes that the leader does not hear from.
    pub(super) unhealthy: NodeBits,
    /// The names of those that are none of the nodes.
    pub(super) absent: Vec<String>,
}

/// The last list that was read, and why the last request failed, if it did.
#[derive(Clone, Debug, Default)]
pub(super) struct Latest {
    pub(super) voters: Option<Voters>,
    pub(super) error: Option<String>,
    /// Whether raftq may not read it.
    pub(super) is_denied: bool,
}

/// The thread that reads the list. It ends soon after this is dropped.
#[derive(Debug)]
pub(super) struct VoterWatch {
    latest: Arc<Mutex<Latest>>,
    _alive: Sender<()>,
}

impl VoterWatch {
    pub(super) fn start(found: &Arc<Found>) -> Result<Self, Error> {
        let (latest, (alive, dropped)) = (Arc::<Mutex<Latest>>::default(), bounded(0));
        let (shared, mut inspectors) = (Arc::clone(&latest), found.inspectors()?);
        // Its tunnels and drivers have to end with raftq, whatever this thread waits for.
        let (found, mut known) = (Arc::downgrade(found), BTreeMap::new());
        let mut read = move |turn: usize| {
            let (at, leader) = (now(), found.upgrade()?.leader());
            let inspector = choose(&mut inspectors, leader, turn)?;
            let listed = inspector.members(CALL).map_err(|why| (why, inspector.was_denied()));
            let found = found.upgrade()?;
            Some(listed.map(|listed| voters(&found, &listed, &mut known, at)))
        };
        let thread = std::thread::Builder::new().name("raftq-voters".into()).spawn(move || {
            leave_signals_to_others();
            for result in (0..usize::MAX).map_while(&mut read) {
                let mut latest = shared.lock().unwrap_or_else(PoisonError::into_inner);
                let failure = result.map(|voters| latest.voters = Some(voters)).err();
                latest.is_denied |= failure.as_ref().is_some_and(|it| it.1);
                latest.error = failure.map(|it| it.0);
                drop(latest);
                if dropped.recv_timeout(EVERY) != Err(RecvTimeoutError::Timeout) {
                    return;
                }
            }
        });
        thread.map_err(|e| Error::new(format!("cannot start a thread ({e})")))?;
        Ok(Self { latest, _alive: alive })
    }

    pub(super) fn latest(&self) -> Latest {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// The leader has the newest list. Without one, the nodes take turns.
fn choose(
    all: &mut [(Option<usize>, Inspector)],
    leader: Option<usize>,
    turn: usize,
) -> Option<&mut Inspector> {
    let of_leader = all.iter().position(|(node, _)| node.is_some() && *node == leader);
    Some(&mut all[of_leader.or(turn.checked_rem(all.len()))?].1)
}

/// `known` has the node of each member that was found before, since names are slow to resolve.
fn voters(
    found: &Found,
    listed: &[ListedMember],
    known: &mut BTreeMap<String, Option<usize>>,
    at: Duration,
) -> Voters {
    let (mut nodes, mut absent, mut is_any_found) = (0, Vec::new(), false);
    let mut unhealthy = 0;
    for member in listed {
        let by_name =
            || *known.entry(member.name.clone()).or_insert_with(|| found.node_by_host_name(member));
        let node = found.node_of(member).or_else(by_name);
        is_any_found |= node.is_some();
        match node {
            _ if !member.votes => {}
            Some(node) => {
                nodes |= 1 << node;
                unhealthy |= NodeBits::from(!member.is_healthy) << node;
            }
            None => absent.push(member.name.clone()),
        }
    }
    if !is_any_found {
        // The members know each other by other addresses than raftq does. Only their number counts.
        let missing = listed.len().saturating_sub(found.node_names().len());
        (nodes, absent) = (NodeBits::MAX, vec!["a member".into(); missing]);
    }
    Voters { at, nodes, unhealthy, absent }
}
