//! Starts one node of a key-value server that runs on openraft.

#![expect(clippy::unused_async_trait_impl, reason = "the traits of openraft are async throughout")]

mod admin;
mod append;
mod http;
mod id;
mod join;
mod kv;
mod network;
mod store;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Parser;
use openraft::{BasicNode, Config, SnapshotPolicy};
use tokio::net::TcpListener;

use id::Id;

openraft::declare_raft_types!(Types: D = kv::Command, R = kv::Reply, NodeId = Id);

type Raft = openraft::Raft<Types, store::Machine>;
type Error = Box<dyn std::error::Error + Send + Sync>;

/// One node of a key-value server that runs on openraft.
#[derive(Parser)]
#[command(args_override_self = true)]
struct Args {
    /// The id of this node. Node 1 initializes the cluster, unless it joins.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    id: u64,
    /// The directory for the vote, the log and the snapshot.
    #[arg(long)]
    data: PathBuf,
    /// The address to listen on for peers.
    #[arg(long)]
    peer: SocketAddr,
    /// The address to listen on for clients.
    #[arg(long)]
    client: SocketAddr,
    /// All nodes, as ID=PEER or ID=PEER/CLIENT. CLIENT defaults to the IP address of PEER with
    /// the port of --client.
    #[arg(long, required = true, value_delimiter = ',', value_parser = parse_member)]
    members: Vec<Member>,
    /// Wait to be added to a running cluster.
    #[arg(long)]
    join: bool,
    /// Take a snapshot after this many entries [default: only on request].
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    snapshot_every: Option<u64>,
    /// How many entries of a snapshot stay in the log.
    #[arg(long, default_value_t = 1000)]
    keep_entries: u64,
    /// The fewest entries that are removed from the log at once.
    #[arg(long, default_value_t = Config::default().purge_batch_size)]
    purge_batch: u64,
    /// The most entries in one append.
    #[arg(long, default_value_t = Config::default().max_payload_entries)]
    entries_per_append: u64,
    /// The time between heartbeats.
    #[arg(long, default_value_t = 100)]
    heartbeat_ms: u64,
    /// The shortest election timeout. The longest is twice as long.
    #[arg(long, default_value_t = 600)]
    election_ms: u64,
}

#[derive(Clone)]
struct Member {
    id: u64,
    peer: SocketAddr,
    client: Option<SocketAddr>,
}

fn parse_member(text: &str) -> Result<Member, Error> {
    let (id, addresses) = text.split_once('=').ok_or("expected ID=PEER or ID=PEER/CLIENT")?;
    let (peer, client) = match addresses.split_once('/') {
        Some((peer, client)) => (peer, Some(client.parse()?)),
        None => (addresses, None),
    };
    Ok(Member { id: id.parse()?, peer: peer.parse()?, client })
}

#[tokio::main(worker_threads = 2)]
async fn main() -> Result<(), Error> {
    let args = Args::parse();
    let peers: BTreeMap<_, _> = args.members.iter().map(|m| (m.id, m.peer)).collect();
    if peers.len() != args.members.len() || !peers.contains_key(&args.id) {
        return Err("--members must name each node once, including this one".into());
    }
    let clients = args
        .members
        .iter()
        .map(|m| (m.id, m.client.unwrap_or(SocketAddr::new(m.peer.ip(), args.client.port()))))
        .collect();
    let nodes: BTreeMap<_, _> =
        peers.iter().map(|(id, at)| (Id::first(*id), BasicNode::new(at))).collect();

    // Bind first, so that a second copy of this node stops before it opens the log.
    let peer_port = TcpListener::bind(args.peer).await?;
    let client_port = TcpListener::bind(args.client).await?;

    let config = Config {
        heartbeat_interval: args.heartbeat_ms,
        election_timeout_min: args.election_ms,
        election_timeout_max: args.election_ms.saturating_mul(2),
        snapshot_policy: args
            .snapshot_every
            .map_or(SnapshotPolicy::Never, SnapshotPolicy::LogsSinceLast),
        max_in_snapshot_log_to_keep: args.keep_entries,
        purge_batch_size: args.purge_batch,
        max_payload_entries: args.entries_per_append,
        enable_pre_vote: Some(false),
        // The commit index is not saved, so a leader that resumes its term could read stale data.
        enable_leader_restore: Some(false),
        ..Config::default()
    };
    let directory = store::Directory::open(&args.data)?;
    let id = match directory.load("id")? {
        Some(id) => id,
        None if args.join => {
            let id = join::ask(args.id, &clients).await;
            directory.save("id", &id)?;
            id
        }
        None => Id::first(args.id),
    };
    let log = store::Log::open(directory.clone())?;
    let machine = store::Machine::open(directory).await?;
    let network = network::Network(peers.clone());
    let raft = Raft::new(id, config.validate()?.into(), network, log, machine.clone()).await?;
    if id == Id::first(1) && !args.join && !raft.is_initialized().await? {
        raft.initialize(nodes).await?;
    }

    let watch = raft.wait(None);
    let server = Arc::new(http::Server { id, raft, machine, peers, clients });
    tokio::spawn(http::serve(peer_port, http::Port::Peer, server.clone()));
    tokio::spawn(http::serve(client_port, http::Port::Client, server));

    // Exit when Raft stops, so that a fatal error does not look like a slow node.
    let last = watch.metrics(|metrics| metrics.running_state.is_err(), "fatal error").await?;
    Ok(last.running_state?)
}
