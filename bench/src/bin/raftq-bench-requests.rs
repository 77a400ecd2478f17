//! Measures the CPU time that a client of raftq needs for one read of etcd, by HTTP and by gRPC.

use nix::time::{ClockId, clock_gettime};
use raftq_common::Result;
use raftq_harness::adapter::Adapter;
use raftq_harness::cluster::{Cluster, Options, Topology};
use raftq_harness::owner::Scratch;
use raftq_harness::system::{Request, Response, Session};
use std::time::Duration;

const ADAPTER: &str = "tests/systems/strangers/etcd.yaml";
const ROUNDS: usize = 9;
const REQUESTS: u32 = 1_000;

fn main() -> Result<()> {
    let (grpc, http) = (Adapter::load(ADAPTER)?, Adapter::load(&format!("{ADAPTER}:http"))?);
    let logs = Scratch::new("rqbench")?;
    let options =
        Options { nodes: 1, topology: Topology::Namespaces, directory: logs.path().into() };
    let cluster = Cluster::start(&grpc, &options)?;
    let mut sessions = [http.session(cluster.places(), 0)?, grpc.session(cluster.places(), 0)?];
    let round = |()| sessions.each_mut().map(|session| micros(&mut **session));
    let mut rounds = cluster.clients().inside(|| [(); ROUNDS].map(round))?;
    let ratio = |[http, grpc]: &[f64; 2]| grpc / http;
    rounds.sort_by(|a, b| ratio(a).total_cmp(&ratio(b)));
    let [least, median, most] = [0, ROUNDS / 2, ROUNDS - 1].map(|i| ratio(&rounds[i]));
    let [http, grpc] = rounds[ROUNDS / 2];
    println!("CPU time of a request: HTTP {http:.0} us, gRPC {grpc:.0} us");
    println!("gRPC / HTTP: {median:.2} ({least:.2} to {most:.2} in {ROUNDS} rounds)");
    Ok(())
}

/// The CPU time of this thread for one request.
fn micros(session: &mut dyn Session) -> f64 {
    let cpu = || Duration::from(clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).expect("a clock"));
    // raftq has written this key to find the leader.
    let (read, before) = (Request::Read { key: "probe/leader".into() }, cpu());
    for _ in 0..REQUESTS {
        let response = session.call(&read, Duration::from_secs(5));
        assert_eq!(response, Ok(Response::Value(Some("1".into()))));
    }
    cpu().saturating_sub(before).as_secs_f64() * 1e6 / f64::from(REQUESTS)
}
