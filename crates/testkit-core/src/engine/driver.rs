//! An engine with the surrounding parts of the loop. It counts each way in which packets are
//! handled.

use crate::engine::words::TableLines;
use raftq_common::time::Nanos;
use raftq_core::engine::held::COPIES;
use raftq_core::engine::stored_packets::StoredPackets;
use raftq_core::engine::{
    Changes, Content, Engine, Extras, Keep, Limits, Prepared, Question, Release, SocketOwner,
    Token, Verdict, mangle,
};
use raftq_core::packet::{NodeId, PacketView};
use raftq_core::wire::{Entry, Message};
use std::sync::Arc;

/// How often packets were handled in each way.
#[derive(Debug, Default)]
pub struct Ways {
    pub accepted: u64,
    pub dropped: u64,
    pub trimmed: u64,
    pub reset: u64,
    pub held: u64,
    pub held_trimmed: u64,
    pub overflowed: u64,
    pub asked: u64,
    pub waited: u64,
    pub too_many: u64,
    pub released: u64,
    pub dropped_late: u64,
    pub silences: u64,
    pub edges: u64,
    pub marked: u64,
    pub damaged: u64,
    pub copies: u64,
    pub rejected: u64,
    pub healed: u64,
}

/// An engine with the surrounding parts of the loop.
pub struct Bench {
    pub engine: Engine,
    pub parcels: StoredPackets,
    pub questions: Vec<Question>,
    pub next: u32,
    pub ways: Ways,
}

impl Bench {
    pub fn new(lines: &TableLines, limits: Limits) -> Self {
        let mut engine = Engine::new(prepared(lines, None), limits);
        engine.start(Nanos::ZERO);
        Self {
            engine,
            parcels: StoredPackets::new(),
            questions: Vec::with_capacity(100_000),
            next: 0,
            ways: Ways::default(),
        }
    }

    pub fn round(&mut self, now: Nanos) {
        let Self { engine, parcels, ways, .. } = self;
        let edges = &mut 0;
        let mut release = |r: Release| {
            ways.released += u64::from(!r.drop);
            ways.dropped_late += u64::from(r.drop);
            if let Some(slot) = r.slot {
                assert!(parcels.get(slot).len() >= 40);
            }
            if r.token.queue == COPIES {
                ways.copies += u64::from(!r.drop);
                parcels.free(Some(r.token.id as u16));
            }
            parcels.free(r.slot);
        };
        engine.report_silences(
            |_| {
                ways.silences += 1;
                true
            },
            &mut release,
        );
        engine.advance(now, |_| *edges += 1, &mut release);
        engine.release(now, &mut release);
        engine.take_resets(|rst| {
            let mut out = [0; mangle::COMPOSED_MAX];
            ways.healed += u64::from(mangle::rst(rst, &mut out).is_some());
        });
        ways.edges += *edges;
    }

    pub fn packet(&mut self, now: Nanos, bytes: &[u8], mtu: u32) {
        self.packet_with(now, bytes, mtu, &[], &[]);
    }

    pub fn packet_with(
        &mut self,
        now: Nanos,
        bytes: &[u8],
        mtu: u32,
        messages: &[Message],
        entries: &[Entry],
    ) {
        let Self { engine, parcels, questions, next, ways } = self;
        let len = bytes.len() as u32 + if mtu > 0 { 4_000 } else { 0 };
        let Ok(view) = PacketView::parse(bytes, len, mtu) else {
            engine.unreadable();
            return;
        };
        *next += 1;
        let token = Token { queue: (*next % 2) as u16, id: *next };
        let payload = bytes.get(usize::from(view.header_len)..).unwrap_or_default();
        let decision = engine.decide_with(now, &view, &Content { payload, messages, entries });
        let Extras { mark, damage, copies } = decision.extras;
        ways.marked += u64::from(mark.is_some());
        let damaged = damage
            .and_then(|damage| parcels.put(|out| mangle::corrupt(bytes, &view, &damage, out)));
        ways.damaged += u64::from(damaged.is_some());
        parcels.free(damaged);
        for _ in 0..copies.map_or(0, |copies| copies.count) {
            let slot = parcels.put(|out| {
                out[..bytes.len()].copy_from_slice(bytes);
                Some(bytes.len())
            });
            let (Some(slot), Some(facts)) = (slot, decision.facts) else { continue };
            if engine.hold_copy(slot, facts, now, None, Nanos::ZERO).is_err() {
                parcels.free(Some(slot));
            }
        }
        match decision.verdict {
            Verdict::Accept => ways.accepted += 1,
            Verdict::Drop => ways.dropped += 1,
            Verdict::Reset { .. } => ways.reset += 1,
            Verdict::Trim => {
                let trimmed = parcels.write(|out| mangle::trim(bytes, &view, out));
                trimmed.expect("a whole packet");
                ways.trimmed += 1;
            }
            Verdict::Reject(with) => {
                let mut out = [0; mangle::COMPOSED_MAX];
                ways.rejected +=
                    u64::from(mangle::rejection(bytes, &view, with, &mut out).is_some());
            }
            Verdict::Hold(keep) => {
                let Keep { due, trim, .. } = keep;
                let trimmed = |out: &mut [u8]| mangle::trim(bytes, &view, out);
                let slot = if trim { parcels.put(trimmed) } else { None };
                if engine.hold(token, keep, Changes { slot, mark }).is_ok() {
                    ways.held += 1;
                    ways.held_trimmed += u64::from(trim);
                    engine.left(keep.facts.link, due, due + Nanos(u64::from(*next)));
                } else {
                    parcels.free(slot);
                    ways.overflowed += 1;
                }
            }
            Verdict::Ask(half) => match engine.wait(now, token, 0, &view, &half) {
                Ok(Some(question)) => {
                    questions.push(question);
                    ways.asked += 1;
                }
                Ok(None) => ways.waited += 1,
                Err(_) => ways.too_many += 1,
            },
        }
    }

    pub fn answer(&mut self, now: Nanos, i: usize) {
        let Self { engine, questions, ways, .. } = self;
        let Some(&Question { flow, generation, .. }) = questions.get(i) else { return };
        let answer = match i % 5 {
            0 => SocketOwner::Stranger,
            1 => SocketOwner::Unknown,
            n => SocketOwner::Node(NodeId(n as u16 - 2)),
        };
        engine.answered(now, flow, generation, answer, &mut |r: Release| {
            ways.released += u64::from(!r.drop);
            ways.dropped_late += u64::from(r.drop);
        });
    }
}

pub fn prepared(lines: &TableLines, former: Option<&TableLines>) -> Box<Prepared> {
    let table = Arc::new(lines.table.clone());
    Prepared::new(table, former.map(|former| &former.table), |_| lines.shared)
}
