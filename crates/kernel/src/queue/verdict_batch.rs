//! Verdicts on their way to the kernel, as bytes: one after the other, and one `VERDICT_BATCH` for
//! a run of equal ones if that is safe.
//!
//! A batch verdict releases every packet up to the one it names, in whatever order they were
//! answered. With packet 3 kept, a batch for 4 to 9 would release 3 as well. So a run is written as
//! a batch only while no packet is kept: one that is kept later has a larger id than the run, and
//! keeping one ends the run. Packets with a mark, other bytes or the number of a second queue are
//! answered one by one.
//!
//! The kernel drops all packets of a queue when a netfilter hook is removed (`nfqnl_nf_hook_drop`),
//! and refuses their verdicts. A batch is refused only if none of its packets is left, so the first
//! packet of a run is answered by itself: it is gone if any of them is.
//!
//! An accepted packet gets a priority that no other has ([`JUDGED`]). The kernel remembers our hook
//! by its position among all hooks. If another program adds one before it meanwhile, the packet is
//! queued for us again, and is recognized by its priority. Only the queue discipline of a device
//! reads the priority, behind a bridge, and none has classes of this number; the next network stack
//! clears it. Kernels before 5.18 ignore it.
//!
//! It sends nothing itself, and relies on its caller to call [`Outbox::late`] once for each packet
//! that was kept, and for no other.

use super::nfnetlink::{Builder, messages};
use super::{LateVerdict, Packet, PacketVerdict, REPLACE_MAX};
use std::io;

/// Netfilter's subsystem of packet queues, as part of message types.
pub(crate) const SUBSYS_QUEUE: u16 = 3 << 8;
const MSG_VERDICT: u16 = SUBSYS_QUEUE | 1;
const MSG_VERDICT_BATCH: u16 = SUBSYS_QUEUE | 3;

const ATTR_VERDICT_HDR: u16 = 2;
const ATTR_MARK: u16 = 3;
const ATTR_PAYLOAD: u16 = 10;
pub(crate) const ATTR_PRIORITY: u16 = 21;

/// The priority of packets that raftq has accepted.
pub(crate) const JUDGED: u32 = 0x7271_0000;

const NF_DROP: u32 = 0;
const NF_ACCEPT: u32 = 1;
const NF_QUEUE: u32 = 3;
/// Lets packets pass if no process reads the queue that they are sent to.
const BYPASS: u32 = 0x8000;

/// Verdicts should be sent before they exceed this many bytes.
const FULL: usize = 32 * 1024;

/// Bytes of a verdict without payload, and with a mark.
const VERDICT_LEN: usize = 48;

/// The most bytes that are sent at once. A nearly full buffer still has room for the longest
/// verdict, and the run that it ends. There are more bytes only if the kernel had no memory to take
/// them.
pub(crate) const PIECE_MAX: usize = FULL + 3 * VERDICT_LEN + REPLACE_MAX + 8;

/// Verdict messages of one queue, until they are sent.
#[derive(Debug)]
pub(crate) struct Outbox {
    buffer: Builder,
    /// How many of its bytes the kernel has.
    sent: usize,
    number: u16,
    /// The verdict that sends a packet to the second queue; accepts it if there is none.
    segment: u32,
    run: Option<Run>,
    /// Packets that were kept and not answered yet.
    kept: usize,
}

/// Packets in a row with one verdict.
#[derive(Clone, Copy, Debug)]
struct Run {
    verdict: u32,
    first: u32,
    last: u32,
    len: u32,
}

impl Outbox {
    /// An empty outbox for the queue with that number and its second queue.
    pub(crate) fn new(number: u16, second: Option<u16>) -> Self {
        let buffer = Builder::with_capacity(PIECE_MAX);
        let to = |second| u32::from(second) << 16 | BYPASS | NF_QUEUE;
        Self { buffer, sent: 0, number, segment: second.map_or(NF_ACCEPT, to), run: None, kept: 0 }
    }

    /// Adds the immediate verdict on a packet; packets come in the order of their ids.
    pub(crate) fn answer(&mut self, packet: &Packet<'_>, answer: PacketVerdict<'_>) {
        match answer {
            PacketVerdict::Accept => self.extend_run(packet.id, NF_ACCEPT),
            PacketVerdict::Drop => self.extend_run(packet.id, NF_DROP),
            PacketVerdict::Keep => {
                self.end_run();
                self.kept += 1;
            }
            PacketVerdict::Mark(mark) => self.alone(packet.id, NF_ACCEPT, Some(mark), None),
            PacketVerdict::Segment => self.alone(packet.id, self.segment, None, None),
            PacketVerdict::Replace(bytes, mark) if bytes.len() <= REPLACE_MAX => {
                self.alone(packet.id, NF_ACCEPT, mark, Some(bytes));
            }
            PacketVerdict::Replace(..) => self.alone(packet.id, NF_DROP, None, None),
        }
    }

    /// Adds the verdict on a packet that was kept.
    pub(crate) fn late(&mut self, id: u32, answer: LateVerdict<'_>) -> io::Result<()> {
        match answer {
            LateVerdict::Accept => self.alone(id, NF_ACCEPT, None, None),
            LateVerdict::Mark(mark) => self.alone(id, NF_ACCEPT, Some(mark), None),
            LateVerdict::Drop => self.alone(id, NF_DROP, None, None),
            LateVerdict::Replace(bytes, mark) if bytes.len() <= REPLACE_MAX => {
                self.alone(id, NF_ACCEPT, mark, Some(bytes));
            }
            LateVerdict::Replace(..) => return Err(super::too_long()),
            LateVerdict::Segment => self.alone(id, self.segment, None, None),
        }
        self.kept = self.kept.saturating_sub(1);
        Ok(())
    }

    /// Writes the run so far; to be called before the bytes are sent.
    pub(crate) fn end_run(&mut self) {
        let Some(run) = self.run.take() else { return };
        self.verdict(MSG_VERDICT, run.first, run.verdict, None, None);
        if run.len > 1 {
            self.verdict(MSG_VERDICT_BATCH, run.last, run.verdict, None, None);
            self.buffer.number(run.len - 1);
        }
    }

    /// What to send next: whole messages, at most [`PIECE_MAX`] bytes.
    pub(crate) fn piece(&self) -> &[u8] {
        let rest = &self.buffer.bytes()[self.sent..];
        if rest.len() <= PIECE_MAX {
            return rest;
        }
        let ends = messages(rest).scan(0, |end, message| {
            *end += message.len();
            Some(*end)
        });
        &rest[..ends.take_while(|end| *end <= PIECE_MAX).last().unwrap_or_default()]
    }

    /// Whether the kernel has all verdicts.
    pub(crate) fn is_empty(&self) -> bool {
        self.buffer.len() == 0 && self.run.is_none()
    }

    /// Whether it is time to send.
    pub(crate) fn is_full(&self) -> bool {
        self.buffer.len() > FULL
    }

    /// Records that the kernel has taken the next `len` bytes.
    pub(crate) fn was_sent(&mut self, len: usize) {
        self.sent += len;
        if self.sent == self.buffer.len() {
            self.buffer.clear();
            self.sent = 0;
        }
    }

    fn extend_run(&mut self, id: u32, verdict: u32) {
        if self.kept > 0 {
            self.alone(id, verdict, None, None);
            return;
        }
        match &mut self.run {
            Some(run) if run.verdict == verdict => {
                run.last = id;
                run.len += 1;
            }
            _ => {
                self.end_run();
                self.run = Some(Run { verdict, first: id, last: id, len: 1 });
            }
        }
    }

    /// Adds a verdict on one packet only. The current run has to be written before it.
    fn alone(&mut self, id: u32, verdict: u32, mark: Option<u32>, payload: Option<&[u8]>) {
        self.end_run();
        self.verdict(MSG_VERDICT, id, verdict, mark, payload);
    }

    fn verdict(
        &mut self,
        kind: u16,
        id: u32,
        verdict: u32,
        mark: Option<u32>,
        payload: Option<&[u8]>,
    ) {
        let mut header = [0; 8];
        header[..4].copy_from_slice(&verdict.to_be_bytes());
        header[4..].copy_from_slice(&id.to_be_bytes());
        self.buffer.begin(kind, 0, self.number);
        self.buffer.attribute(ATTR_VERDICT_HDR, &header);
        if verdict == NF_ACCEPT {
            self.buffer.attribute(ATTR_PRIORITY, &JUDGED.to_be_bytes());
        }
        if let Some(mark) = mark {
            self.buffer.attribute(ATTR_MARK, &mark.to_be_bytes());
        }
        if let Some(bytes) = payload {
            self.buffer.attribute(ATTR_PAYLOAD, bytes);
        }
        self.buffer.end();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::netlink::attrs;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    /// A verdict, the mark that came with it, and the payload.
    type Given = (u32, Option<u32>, Vec<u8>);

    /// A model of the kernel: the packets that it holds, and the verdicts that it applied.
    #[derive(Default)]
    struct Kernel {
        held: Vec<u32>,
        given: BTreeMap<u32, Given>,
        messages: usize,
    }

    /// The verdict that sends a packet to queue 9.
    const TO_SECOND: u32 = 0x0009_8003;

    fn outbox() -> Outbox {
        Outbox::new(7, Some(9))
    }

    impl Kernel {
        fn act(&mut self, out: &mut Outbox) {
            out.end_run();
            while !out.is_empty() {
                self.take(out);
            }
        }

        /// One send.
        fn take(&mut self, out: &mut Outbox) {
            assert!((1..=PIECE_MAX).contains(&out.piece().len()), "{}", out.piece().len());
            for message in messages(out.piece()) {
                self.messages += 1;
                let attributes: Vec<_> = attrs(&message.body[4..]).collect();
                let (kind, header) = attributes[0];
                assert_eq!(kind, ATTR_VERDICT_HDR);
                let word = |at| u32::from_be_bytes(header[at..at + 4].try_into().expect("four"));
                let (verdict, id) = (word(0), word(4));
                let value = |kind| attributes.iter().find(|(k, _)| *k == kind).map(|(_, v)| *v);
                let mark = value(ATTR_MARK).map(|v| u32::from_be_bytes(v.try_into().expect("4")));
                let payload = value(ATTR_PAYLOAD).unwrap_or_default().to_vec();
                assert!(self.held.contains(&id), "a verdict for a packet that is gone: {id}");
                let batch = message.kind == MSG_VERDICT_BATCH;
                let runs = verdict <= NF_ACCEPT && mark.is_none() && payload.is_empty();
                assert!(runs || !batch, "a batch may only accept or drop: {attributes:?}");
                let named = |held: &u32| if batch { *held <= id } else { *held == id };
                for id in self.held.iter().copied().filter(named) {
                    self.given.insert(id, (verdict, mark, payload.clone()));
                }
                self.held.retain(|held| !named(held));
            }
            out.was_sent(out.piece().len());
        }
    }

    #[derive(Clone, Debug)]
    enum Step {
        /// Packets arrive, and each is answered or kept.
        Receive(Vec<u8>),
        /// One of those that are kept is answered: which, and how.
        Late(prop::sample::Index, u8),
        Send,
    }

    fn steps() -> impl Strategy<Value = Vec<Step>> {
        // Runs are common, and kept packets are rare enough for runs to form.
        let answer = prop_oneof![60 => Just(0u8), 30 => Just(1), 10 => Just(2), 5 => 3u8..7];
        let step = prop_oneof![
            prop::collection::vec(answer, 1..20).prop_map(Step::Receive),
            (any::<prop::sample::Index>(), 0u8..6).prop_map(|(i, how)| Step::Late(i, how)),
            Just(Step::Send),
        ];
        prop::collection::vec(step, 1..60)
    }

    fn packet(id: u32) -> Packet<'static> {
        Packet { id, bytes: &[], len: 0, gso: false, mark: 0, from: None }
    }

    /// Verdicts, and what the kernel should do for each; `None` if the packet is kept.
    fn immediate(how: u8) -> (PacketVerdict<'static>, Option<Given>) {
        static TOO_LONG: [u8; REPLACE_MAX + 1] = [0; REPLACE_MAX + 1];
        match how {
            0 => (PacketVerdict::Accept, Some((NF_ACCEPT, None, vec![]))),
            1 => (PacketVerdict::Drop, Some((NF_DROP, None, vec![]))),
            2 => (PacketVerdict::Keep, None),
            3 => (PacketVerdict::accept(Some(77)), Some((NF_ACCEPT, Some(77), vec![]))),
            4 => (
                PacketVerdict::Replace(b"other", Some(78)),
                Some((NF_ACCEPT, Some(78), b"other".to_vec())),
            ),
            5 => (PacketVerdict::Replace(&TOO_LONG, Some(79)), Some((NF_DROP, None, vec![]))),
            _ => (PacketVerdict::Segment, Some((TO_SECOND, None, vec![]))),
        }
    }

    fn late(how: u8) -> (LateVerdict<'static>, Given) {
        match how {
            0 => (LateVerdict::accept(None), (NF_ACCEPT, None, vec![])),
            1 => (LateVerdict::Drop, (NF_DROP, None, vec![])),
            2 => (LateVerdict::Replace(b"other", None), (NF_ACCEPT, None, b"other".to_vec())),
            3 => (LateVerdict::Mark(80), (NF_ACCEPT, Some(80), vec![])),
            4 => (LateVerdict::Replace(b"x", Some(81)), (NF_ACCEPT, Some(81), b"x".to_vec())),
            _ => (LateVerdict::Segment, (TO_SECOND, None, vec![])),
        }
    }

    proptest! {
        #[test]
        fn the_kernel_does_what_was_answered_and_nothing_kept_escapes(steps in steps()) {
            let (mut out, mut kernel) = (outbox(), Kernel::default());
            let (mut next, mut kept, mut answered) = (0, Vec::new(), BTreeMap::new());
            for step in steps {
                match step {
                    Step::Receive(answers) => {
                        for how in answers {
                            next += 1;
                            kernel.held.push(next);
                            let (answer, expected) = immediate(how);
                            out.answer(&packet(next), answer);
                            match expected {
                                Some(expected) => drop(answered.insert(next, expected)),
                                None => kept.push(next),
                            }
                        }
                        // As the queue does at the end of each batch.
                        out.end_run();
                    }
                    Step::Late(which, how) if !kept.is_empty() => {
                        let id = kept.swap_remove(which.index(kept.len()));
                        let (answer, expected) = late(how);
                        out.late(id, answer).expect("short enough");
                        answered.insert(id, expected);
                    }
                    Step::Late(..) => {}
                    Step::Send => kernel.act(&mut out),
                }
            }
            kernel.act(&mut out);
            prop_assert_eq!(&kernel.given, &answered);
            prop_assert_eq!(kernel.held.len(), kept.len());
        }
    }

    #[test]
    fn a_run_is_two_messages_until_something_is_kept() {
        let (mut out, mut kernel) = (outbox(), Kernel::default());
        let receive = |kernel: &mut Kernel, out: &mut Outbox, ids: std::ops::Range<u32>, a| {
            kernel.messages = 0;
            for id in ids {
                kernel.held.push(id);
                out.answer(&packet(id), a);
            }
            kernel.act(out);
            kernel.messages
        };
        assert_eq!(receive(&mut kernel, &mut out, 1..65, PacketVerdict::Accept), 2);
        assert_eq!(receive(&mut kernel, &mut out, 65..66, PacketVerdict::Keep), 0);
        assert_eq!(receive(&mut kernel, &mut out, 66..70, PacketVerdict::Accept), 4);
        assert_eq!(kernel.held, [65]);
        out.late(65, LateVerdict::Accept).expect("no bytes");
        assert_eq!(receive(&mut kernel, &mut out, 70..134, PacketVerdict::Drop), 3);
        assert_eq!(kernel.held, [] as [u32; 0]);
    }

    #[test]
    fn a_replacement_that_no_attribute_can_hold_is_refused_and_the_packet_stays_kept() {
        let (mut out, mut kernel) = (outbox(), Kernel::default());
        kernel.held.extend([1, 2, 3]);
        out.answer(&packet(1), PacketVerdict::Keep);
        assert!(out.late(1, LateVerdict::Replace(&vec![0; REPLACE_MAX + 1], None)).is_err());
        out.answer(&packet(2), PacketVerdict::Accept);
        out.answer(&packet(3), PacketVerdict::Accept);
        kernel.act(&mut out);
        assert_eq!(kernel.held, [1]);
        out.late(1, LateVerdict::Replace(&vec![9; REPLACE_MAX], None)).expect("just fits");
        kernel.act(&mut out);
        assert_eq!(kernel.given[&1].2.len(), REPLACE_MAX);
    }
    #[test]
    fn marked_packets_and_those_for_the_second_queue_are_answered_alone() {
        for how in 3..7 {
            let (mut out, mut kernel) = (outbox(), Kernel::default());
            let (answer, expected) = immediate(how);
            for id in 1..=9 {
                kernel.held.push(id);
                out.answer(&packet(id), if id == 5 { answer } else { PacketVerdict::Accept });
            }
            kernel.act(&mut out);
            assert_eq!(kernel.messages, 5, "a run of two messages, a verdict and another run");
            assert_eq!(kernel.given[&5], expected.expect("it is not kept"));
            assert_eq!(
                kernel.given.values().filter(|g| **g == (NF_ACCEPT, None, vec![])).count(),
                8
            );
        }
    }

    #[test]
    fn what_has_piled_up_goes_in_pieces_of_whole_messages() {
        let (mut out, mut kernel) = (outbox(), Kernel::default());
        let large = vec![7; REPLACE_MAX];
        for id in 1..=6_000 {
            kernel.held.push(id);
            let answer = if id % 600 == 0 {
                PacketVerdict::Replace(&large, None)
            } else {
                PacketVerdict::Keep
            };
            out.answer(&packet(id), answer);
            if id % 600 != 0 {
                out.late(id, LateVerdict::Accept).expect("no bytes");
            }
        }
        kernel.take(&mut out);
        assert!(!out.is_empty(), "it takes more than one send");
        // A verdict that is added meanwhile is sent after the others.
        kernel.held.push(6_001);
        out.answer(&packet(6_001), PacketVerdict::Drop);
        kernel.act(&mut out);
        assert!(kernel.held.is_empty() && kernel.given.len() == 6_001);
        assert_eq!(kernel.given[&6_001].0, NF_DROP);
    }

    #[test]
    fn without_a_second_queue_packets_go_on() {
        let (mut out, mut kernel) = (Outbox::new(7, None), Kernel::default());
        kernel.held.push(1);
        out.answer(&packet(1), PacketVerdict::Segment);
        kernel.act(&mut out);
        assert_eq!(kernel.given[&1], (NF_ACCEPT, None, vec![]));
    }
}
