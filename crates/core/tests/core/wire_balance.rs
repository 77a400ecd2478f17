//! Each byte between peers is accounted for, or is in the balance with its cause.

use raftq_common::time::Nanos;
use raftq_core::packet::tcp_flags::{ACK, RST, SYN};
use raftq_core::packet::{Endpoint, NodeId};
use raftq_core::wire::reader::FLOWS_MAX;
use raftq_core::wire::tls::key_log::KeyLog;
use raftq_core::wire::tls::{Label, Random, Secret, Secrets};
use raftq_core::wire::{Protocol, Reader, protocols};
use raftq_testkit_core::captures::{Capture, Captured, all_names, capture, made_up};
use raftq_testkit_traffic::{Framing, script, tls};
use std::sync::{Arc, OnceLock};

const NONE: [&str; 0] = [];
const OLDER: &str = "the connection is older than raftq";

fn feed(reader: &mut Reader, segments: &[Captured]) {
    for one in segments {
        reader.take(&one.segment(), &mut |_, _, _| ());
        reader.attribute(NodeId(0), NodeId(1));
    }
}

fn causes_of(reader: &Reader) -> Vec<String> {
    reader.balance().unread.into_iter().map(|it| it.cause.into()).collect()
}

fn causes(capture: &Capture) -> Vec<String> {
    let mut reader = Reader::new(capture.protocol, &capture.peers);
    feed(&mut reader, &capture.segments);
    causes_of(&reader)
}

/// A connection: its SYN, its SYN-ACK, and messages.
fn talk(framing: Framing) -> Capture {
    made_up("", framing.protocol(), &framing.encode(&script(8, true)))
}

fn bare(like: &Captured, seq: u32, flags: u8) -> Captured {
    Captured { seq, flags, payload: Vec::new(), ..like.clone() }
}

#[test]
fn healthy_traffic_leaves_nothing_wherever_reading_begins_or_ends() {
    let mut open = Vec::new();
    for name in all_names() {
        let mut capture = capture(&name);
        let mut reader = Reader::new(capture.protocol, &capture.peers);
        let is_startup = name.contains("startup") || capture.protocol.quirks.is_described;
        for some in capture.segments.chunks(7) {
            feed(&mut reader, some);
            assert!(!is_startup || causes_of(&reader).is_empty(), "{name}: {:?}", reader.balance());
        }
        assert_eq!(causes_of(&reader), NONE, "{name}");
        let step = capture.segments.len() / 16;
        for round in (0..8).filter(|_| !is_startup) {
            capture.segments.drain(..step);
            open.extend(causes(&capture).iter().map(|why| format!("{name}, {round}: {why}")));
        }
    }
    assert_eq!(open, NONE);
}

#[test]
fn a_missing_or_truncated_segment_is_noticed_in_each_framing() {
    for (_, framing) in Framing::ALL {
        let mut missing = talk(framing);
        missing.segments.remove(6);
        assert_eq!(causes(&missing), ["bytes are missing"]);
        let mut truncated = talk(framing);
        truncated.segments.last_mut().expect("a segment").whole = false;
        assert_eq!(causes(&truncated), ["bytes are missing"]);
    }
}

/// As for a container that was away: later segments reach its successor, or a cut.
#[test]
fn bytes_after_a_hole_are_unread_only_once_the_receiver_has_acknowledged_it() {
    for (_, framing) in Framing::ALL {
        let mut capture = talk(framing);
        let mut after = capture.segments.split_off(6);
        let lost = after.remove(0);
        let (mut later, responses): (Vec<_>, Vec<_>) =
            after.into_iter().partition(|it| it.src == lost.src);
        for (one, second) in later.iter_mut().zip(1..) {
            (one.at, one.ack) = (Nanos::from_secs(second), lost.ack);
        }
        capture.segments.extend(later);
        assert_eq!(causes(&capture), NONE);
        capture.segments.push(bare(&responses[0], responses[0].seq, ACK));
        assert_eq!(causes(&capture), ["bytes are missing"]);
    }
}

#[test]
fn an_older_connection_is_excused_only_by_a_footing_or_the_reset_by_raftq() {
    let older = |framing| {
        let mut capture = talk(framing);
        capture.segments.drain(..6);
        capture
    };
    assert_eq!(causes(&older(Framing::JsonLines)), NONE);
    assert_eq!(causes(&older(Framing::Grpc)), [OLDER]);
    for (second, wanted) in [(0, &NONE[..]), (9, &[OLDER])] {
        let mut capture = older(Framing::Grpc);
        capture.segments.last_mut().expect("a segment").at = Nanos::from_secs(second);
        let mut reader = Reader::new(capture.protocol, &capture.peers);
        reader.set_start(Nanos::ZERO, Some(Nanos::ZERO));
        feed(&mut reader, &capture.segments);
        assert_eq!(causes_of(&reader), wanted);
    }
    let mut late = older(Framing::JsonLines);
    for (one, second) in late.segments.iter_mut().zip(0..6) {
        one.at = Nanos::from_secs(second);
        one.payload.fill(b'x');
    }
    assert_eq!(causes(&late), [OLDER]);
}

#[test]
fn a_connection_that_had_no_room_is_not_excused() {
    let mut capture = talk(Framing::Grpc);
    let syn = Captured { at: Nanos::from_secs(9), ..capture.segments[0].clone() };
    let dial = |port| Captured { src: Endpoint { port, ..syn.src }, ..syn.clone() };
    capture.segments.splice(8..8, (1..=FLOWS_MAX as u16).map(dial));
    assert_eq!(causes(&capture), ["more than 1,024 connections were open"]);
}

#[test]
fn a_restart_of_the_acceptor_during_the_handshake_loses_nothing() {
    let mut capture = talk(Framing::Grpc);
    let former = [(1 << 31, SYN | ACK), (0, RST | ACK)];
    let former = former.map(|(seq, flags)| bare(&capture.segments[1], seq, flags));
    capture.segments.splice(1..1, former);
    assert_eq!(causes(&capture), NONE);
}

#[test]
fn a_connection_is_read_whole_if_its_syn_is_missed_or_seen_late() {
    // Consul selects Raft with a byte that is valid only at the start.
    let writes = [vec![1], b"\x03\x81\xafProtocolVersion\x03".to_vec()].map(|it| (true, it));
    let consul = made_up("", protocols::hashicorp::PROTOCOL, &writes);
    for mut capture in Framing::ALL.map(|it| talk(it.1)).into_iter().chain([consul]) {
        capture.segments.swap(0, 1);
        assert_eq!(causes(&capture), NONE);
        capture.segments.remove(1);
        assert_eq!(causes(&capture), NONE);
    }
}

#[test]
fn a_reset_that_both_ends_ignore_hides_nothing() {
    let mut capture = talk(Framing::Length);
    let reset = bare(&capture.segments[6], capture.segments[6].seq, RST);
    capture.segments[6..].iter_mut().for_each(|one| one.at = one.at + Nanos::from_secs(1));
    capture.segments.insert(6, reset);
    assert_eq!(causes(&capture), ["the connection went on after a reset"]);
}

#[test]
fn other_protocols_have_to_be_known_or_declared() {
    let with = |protocol: Protocol, bytes: &[u8], skipped: usize| {
        let mut capture = made_up("", protocol, &[(true, bytes.to_vec())]);
        capture.segments.drain(..skipped);
        capture
    };
    let (hashicorp, yamux) = (protocols::hashicorp::PROTOCOL, [0, 2, 0, 1, 0, 0, 0, 0, 0, 0, 0, 9]);
    assert_eq!(causes(&with(hashicorp, b"\x08PRI * HTTP/2.0", 0)), NONE);
    assert_eq!(causes(&with(hashicorp, b"\x16\x03\x01\0\0\x01", 0)), ["TLS"]);
    assert_eq!(causes(&with(hashicorp, &yamux, 2)), NONE);
    assert_eq!(causes(&with(hashicorp, &[0; 36], 2)), [OLDER]);
    let mut both = with(Framing::JsonLines.protocol(), b"HELLO\n", 0);
    both.segments.iter_mut().for_each(|one| one.seq += 5_000);
    both.segments.splice(..0, talk(Framing::JsonLines).segments);
    assert_eq!(causes(&both), ["the connection does not begin as described"]);
    both.protocol.quirks.has_other_connections = true;
    assert_eq!(causes(&both), NONE);
}

#[derive(Debug, Default)]
struct LateSecrets(OnceLock<KeyLog>);

impl Secrets for LateSecrets {
    fn expect(&self, _: &Random) {}

    fn find(&self, session: &Random, label: Label) -> Option<Secret> {
        self.0.get()?.find(session, label)
    }

    fn forget(&self, _: &Random) {}
}

#[test]
fn a_handshake_before_the_probes_is_excused_by_the_reset_that_follows_them() {
    let suite = tls::suites().next().expect("a suite");
    let (wire, _) = tls::encrypt(&Framing::Http.encode(&script(1, true)), suite);
    let mut capture = made_up("", Framing::Http.protocol(), &wire);
    capture.segments.iter_mut().for_each(|one| one.at = Nanos::from_millis(25));
    let unread = ["TLS, and no node has given away its secrets"];
    for (reset_ms, wanted) in [(80, &NONE[..]), (10, &unread)] {
        let mut reader = Reader::new(capture.protocol, &[]);
        reader.decrypt(Arc::<LateSecrets>::default());
        reader.set_start(Nanos::ZERO, Some(Nanos::from_millis(reset_ms)));
        feed(&mut reader, &capture.segments);
        assert_eq!(causes_of(&reader), wanted);
    }
}

#[test]
fn records_are_unread_until_their_secret_comes_also_after_their_connection() {
    let sent = script(1, true);
    for suite in tls::suites() {
        let (wire, log) = tls::encrypt(&Framing::Http.encode(&sent), suite);
        let capture = made_up("", Framing::Http.protocol(), &wire);
        let (mut reader, secrets) =
            (Reader::new(capture.protocol, &[]), Arc::<LateSecrets>::default());
        reader.decrypt(secrets.clone());
        feed(&mut reader, &capture.segments[..4]);
        assert_eq!(causes_of(&reader), NONE, "half a handshake has no data");
        feed(&mut reader, &capture.segments[4..]);
        let last = capture.segments.last().expect("a segment");
        feed(&mut reader, &[bare(last, last.seq + last.payload.len() as u32, RST)]);
        assert_eq!(causes_of(&reader), ["TLS, and no node has given away its secrets"]);
        secrets.0.get_or_init(|| log);
        let mut read = 0;
        reader.catch_up(Nanos::ZERO, last.at, &mut |link, _, _, _| read += link.iter().count());
        assert_eq!((read, causes_of(&reader)), (sent.len(), Vec::new()), "{suite:?}");
    }
}
