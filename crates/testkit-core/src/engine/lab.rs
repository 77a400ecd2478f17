//! A simulated network: takes rules as written in files, and packets, and returns what happened to
//! each packet. Time advances as in the loop, which wakes whenever the engine asks for it.
//!
//! The cluster is n1, n2 and n3 at `10.77.0.N:2380`. Nothing is compared here: the tests do that.

use super::packet::{Build, flags, transport_sum};
use raftq_common::time::Nanos;
use raftq_core::engine::held::COPIES;
use raftq_core::engine::{
    Changes, Content, Engine, Limits, Prepared, Release, Rst, Token, Verdict, mangle,
};
use raftq_core::packet::{NodeId, PacketView, Proto};
use raftq_core::rules::table::Reject;
use raftq_core::rules::table::binding::Draws;
use raftq_core::rules::{Diagnostic, Inputs, Source, Table};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

/// What happened to a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// It is still held.
    Waits,
    Arrived,
    /// Its bare acknowledgement arrived.
    Trimmed,
    Dropped,
    /// A RST with this sequence number arrived instead.
    Reset(u32),
    Rejected(Reject),
}

/// Everything known about a packet.
#[derive(Clone, Debug)]
pub struct Fate {
    pub sent: Nanos,
    pub end: End,
    /// The time of `end`; `Nanos::MAX` while the packet is held.
    pub at: Nanos,
    /// The times at which copies of it arrived.
    pub copies: Vec<Nanos>,
    /// Its new mark. The packet had none before.
    pub mark: Option<u32>,
    /// Its bytes, if they were changed.
    pub changed: Option<Vec<u8>>,
    /// Whether only its acknowledgement is held.
    trims: bool,
}

impl Fate {
    pub fn arrived(&self) -> bool {
        self.end == End::Arrived
    }

    /// The delay of the packet.
    pub fn late(&self) -> Nanos {
        self.at.saturating_sub(self.sent)
    }
}

/// A packet, and its parsed headers.
#[derive(Clone, Debug)]
pub struct Packet {
    pub bytes: Vec<u8>,
    pub view: PacketView,
}

impl Packet {
    pub fn of(build: &Build) -> Self {
        let bytes = build.bytes();
        let view = PacketView::parse(&bytes, bytes.len() as u32, 0).expect("a whole packet");
        Self { bytes, view }
    }

    /// A GSO packet, which counts as several wire segments, since the MTU of its device is smaller.
    pub fn gso(build: &Build, mtu: u32) -> Self {
        let bytes = build.bytes();
        let view = PacketView::parse(&bytes, bytes.len() as u32, mtu).expect("a whole packet");
        Self { bytes, view }
    }
}

/// The address of a node, with its peer port or another one.
pub fn node(node: u8, port: u16) -> SocketAddr {
    SocketAddr::from(([10, 77, 0, node], port))
}

/// A datagram from a port of one node to the peer port of another.
pub fn udp((from, port): (u8, u16), to: u8, payload: usize) -> Packet {
    Packet::of(&Build::new(node(from, port), node(to, 2380), Proto::Udp, 0, payload))
}

/// A TCP segment between the same ends; `kind` is a word such as `data`.
pub fn tcp((from, port): (u8, u16), to: u8, kind: &str, (seq, payload): (u32, usize)) -> Packet {
    let bits = flags(kind).expect("a kind of segment");
    let build = Build::new(node(from, port), node(to, 2380), Proto::Tcp, bits, payload);
    Packet::of(&Build { seq, ..build })
}

/// A segment from the peer port of one node to a port of another, which opened the connection.
pub fn answer(from: u8, (to, port): (u8, u16), kind: &str, (seq, payload): (u32, usize)) -> Packet {
    let bits = flags(kind).expect("a kind of segment");
    let build = Build::new(node(from, 2380), node(to, port), Proto::Tcp, bits, payload);
    Packet::of(&Build { seq, ..build })
}

/// Whether the checksum of a packet over IPv4 is right.
pub fn checksum_is_right(bytes: &[u8]) -> bool {
    let head = usize::from(bytes[0] & 15) * 4;
    transport_sum(&bytes[12..16], &bytes[16..20], bytes[9], &bytes[head..]) == 0xffff
}

/// Compiles rules for the cluster; warnings are errors. `top` is a line next to `rules:`. Paths in
/// rules are relative to the directory of the tests that call this.
pub fn compile(list: &[String], top: &str, led: Option<Led>) -> Result<Table, String> {
    let nodes = [1, 2, 3].map(|n| format!("n{n}: \"{}\"", node(n, 2380))).join(", ");
    let entries = list.join(",\n  ");
    let text = format!(
        "cluster: {{ protocol: etcd, nodes: {{ {nodes} }} }}\n{top}\nrules: [\n  {entries}\n]\n"
    );
    let name = PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("../../crates/core/tests/core/equivalents/rules.yaml");
    let source = Source::new(name.to_string_lossy(), text);
    let inputs = Inputs {
        rules: source,
        cluster: None,
        sets: Vec::new(),
        knows_leader: true,
        seed: None,
        earlier_groups: [].into(),
        locator: None,
    };
    let compiled = inputs.compile().map_err(|report| report.render(false))?;
    // The twin of a bottleneck may also be one that lets nothing pass.
    let harmless = |d: &Diagnostic| d.message.ends_with("none ever passes");
    let quiet = compiled.warnings.diagnostics().iter().all(harmless);
    if !quiet {
        return Err(compiled.warnings.render(false));
    }
    let mut table = compiled.table;
    if let Some(Led { leader, choice }) = led {
        let unbound = table.clone();
        for rule in &mut table.rules {
            rule.bind(leader, choice, &unbound, &mut Draws::default()).apply_to(rule);
        }
    }
    Ok(table)
}

/// Which node leads when rules become active, and the number that selects among nodes.
#[derive(Clone, Copy)]
pub struct Led {
    leader: NodeId,
    choice: u64,
}

/// The engine, and all packets sent to it.
pub struct Lab {
    pub engine: Engine,
    pub now: Nanos,
    pub fates: Vec<Fate>,
    /// The packets in the order of their arrival, without copies.
    pub arrivals: Vec<usize>,
    /// RSTs that do not replace a packet.
    pub rsts: Vec<(Nanos, Rst)>,
    /// The packet whose copy is in each slot.
    copies: Vec<usize>,
    free: Vec<u16>,
}

impl Lab {
    /// Creates a lab with one rule, as written in a file.
    pub fn of(rule: &str) -> Self {
        Self::with(&[rule], "")
    }

    /// Creates a lab with several rules, and another top-level line such as `seed: 7`.
    pub fn with(rules: &[&str], top: &str) -> Self {
        let rules: Vec<String> = rules.iter().map(|rule| (*rule).to_owned()).collect();
        Self::new(compile(&rules, top, None).unwrap_or_else(|wrong| panic!("{rules:?}: {wrong}")))
    }

    /// Creates a lab whose rules are in force from time 0.
    pub fn new(table: Table) -> Self {
        let limits = Limits { queues: 1, held: 61_440, flows: 4_096 };
        let mut engine = Engine::new(Prepared::new(Arc::new(table), None, |_| false), limits);
        engine.start(Nanos::ZERO);
        let mut lab = Self {
            engine,
            now: Nanos::ZERO,
            fates: Vec::new(),
            arrivals: Vec::new(),
            rsts: Vec::new(),
            copies: vec![0; 4_096],
            free: (0..4_096).collect(),
        };
        lab.advance(Nanos::ZERO);
        lab
    }

    /// Sends a packet, and returns its number.
    pub fn send(&mut self, at: Nanos, packet: &Packet) -> usize {
        self.run_until(at);
        let (number, view) = (self.fates.len(), &packet.view);
        let payload = &packet.bytes[usize::from(view.header_len)..];
        let content = Content { payload, ..Content::default() };
        let decision = self.engine.decide_with(at, view, &content);
        let extras = decision.extras;
        let changed = extras.damage.map(|damage| {
            let mut out = vec![0; packet.bytes.len()];
            mangle::corrupt(&packet.bytes, view, &damage, &mut out).expect("a whole packet");
            out
        });
        let trims = matches!(decision.verdict, Verdict::Hold(keep) if keep.trim);
        let mut keep = None;
        let end = match decision.verdict {
            Verdict::Accept => End::Arrived,
            Verdict::Drop => End::Dropped,
            Verdict::Trim => End::Trimmed,
            Verdict::Reset { seq } => End::Reset(seq),
            Verdict::Reject(with) => End::Rejected(with),
            Verdict::Ask(_) => panic!("every node has a stack of its own"),
            Verdict::Hold(until) => {
                let token = Token { queue: 0, id: number as u32 };
                match self.engine.hold(token, until, Changes { slot: None, mark: extras.mark }) {
                    Ok(()) => {
                        keep = Some(until);
                        End::Waits
                    }
                    Err(_) => End::Dropped,
                }
            }
        };
        let passes = matches!(end, End::Arrived | End::Trimmed);
        self.arrivals.extend(passes.then_some(number));
        let mark = extras.mark.map(|mark| mark.of(0));
        let when = if end == End::Waits { Nanos::MAX } else { at };
        self.fates.push(Fate { sent: at, end, at: when, copies: Vec::new(), mark, changed, trims });
        if let (Some(copies), Some(facts)) = (extras.copies, decision.facts) {
            for _ in 0..copies.count {
                let slot = self.free.pop().expect("a free place");
                self.copies[usize::from(slot)] = number;
                let held = self.engine.hold_copy(slot, facts, at, keep, copies.after);
                held.expect("room for it");
            }
        }
        number
    }

    /// Sends the same packet `count` times, from now on, with this time between them.
    pub fn stream(&mut self, count: usize, apart: Nanos, packet: &Packet) {
        let start = self.now;
        for i in 0..count {
            self.send(start + Nanos(apart.0 * i as u64), packet);
        }
    }

    /// Advances the time; packets that are due by then leave.
    pub fn run_until(&mut self, end: Nanos) {
        while let Some(next) = self.engine.poll_at().filter(|next| *next <= end) {
            let next = next.max(self.now);
            self.advance(next);
            let again = self.engine.poll_at().is_some_and(|asked| asked <= next);
            assert!(!again, "the engine asks to be woken at {next:?}, and had been");
        }
        self.advance(end);
    }

    fn advance(&mut self, now: Nanos) {
        assert!(now >= self.now, "time goes forward");
        self.now = now;
        let Self { engine, fates, arrivals, copies, free, rsts, .. } = self;
        let mut release = |release: Release| {
            let id = release.token.id as usize;
            if release.token.queue == COPIES {
                free.push(id as u16);
                if !release.drop {
                    fates[copies[id]].copies.push(now);
                }
                return;
            }
            fates[id].end = match (release.drop, fates[id].trims) {
                (true, _) => End::Dropped,
                (false, true) => End::Trimmed,
                (false, false) => End::Arrived,
            };
            fates[id].at = now;
            arrivals.extend((!release.drop).then_some(id));
        };
        engine.advance(now, |_| {}, &mut release);
        engine.release(now, &mut release);
        engine.take_resets(|rst| rsts.push((now, *rst)));
    }

    /// The number of matches on which each rule has acted.
    pub fn acted(&self) -> Vec<u64> {
        self.engine.counters().rules.iter().map(|rule| rule.acted.get()).collect()
    }
}

pub fn led_by(node: u8, choice: u64) -> Led {
    Led { leader: NodeId(u16::from(node) - 1), choice }
}
