//! The second queue: GSO packets that are sent to it pass if it has no reader.

use super::queue::{LIMIT, Lab, QUEUE};
use raftq_common::clock;
use raftq_common::time::Nanos;
use raftq_kernel::poll::Poller;
use raftq_kernel::queue::nfqueue::NfQueue;
use raftq_kernel::queue::{Packet, PacketQueue, PacketVerdict, QueueOptions};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

const AT: &str = "127.0.0.1:7001";
const BULK: usize = 8 << 20;
const SECOND: u16 = QUEUE + 1;

fn open(lab: &Lab, options: QueueOptions) -> NfQueue {
    lab.inside(|| NfQueue::open(options)).expect("no other program is bound")
}

fn bytes() -> Vec<u8> {
    (0..BULK).map(|i| (i / 1000) as u8).collect()
}

/// A bulk transfer during which `round` is called repeatedly; its bytes must arrive unchanged.
fn transfer(lab: &Lab, queue: &mut NfQueue, mut round: impl FnMut(&mut NfQueue)) {
    let listener = lab.inside(|| TcpListener::bind(AT)).expect("the port is free");
    let (listener, sent) = (&listener, bytes());
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut stream = lab.inside(|| TcpStream::connect(AT)).expect("accepted");
            stream.write_all(&sent).expect("written");
        });
        let server = scope.spawn(|| {
            let (mut stream, _) = listener.accept().expect("dialled");
            let mut read = Vec::new();
            stream.read_to_end(&mut read).expect("it ends");
            assert!(read == sent, "{} bytes arrived, and not as they were sent", read.len());
        });
        let mut poller = Poller::new().expect("polling works");
        poller.add(queue.fd()).expect("polling works");
        let limit = clock::now_ns() + LIMIT;
        while !server.is_finished() {
            assert!(clock::now_ns() < limit, "the transfer takes too long");
            poller.wait(Nanos::from_millis(5)).expect("polling works");
            round(queue);
        }
        server.join().expect("it read what was sent");
    });
}

#[test]
fn packets_pass_a_queue_without_a_reader() {
    let lab = Lab::new();
    lab.be_ethernet();
    lab.queue("-p tcp --dport 7001", QUEUE);
    let mut second = Some(open(&lab, QueueOptions::of_segments(SECOND)));
    let mut first = open(&lab, QueueOptions::new(QUEUE, true).before(Some(SECOND)));
    let (mut before, mut after) = (0u32, 0u32);
    transfer(&lab, &mut first, |first| {
        let each = |packet: &Packet<'_>| {
            *(if second.is_some() { &mut before } else { &mut after }) += u32::from(packet.gso);
            PacketVerdict::Segment
        };
        first.receive(each).expect("receiving works");
        first.flush().expect("sending works");
        if let Some(queue) = &mut second {
            while queue.receive(|_| PacketVerdict::Accept).expect("receiving works") > 0 {
                queue.flush().expect("sending works");
            }
            if before > 10 {
                // This closes its socket, as when raftq is killed.
                second = None;
            }
        }
    });
    assert!(before > 10 && after > 10, "{before} before, {after} after it was gone");
    assert_eq!(lab.disorder(), [0, 0]);
    assert_eq!(first.faults().refused, 0);
}
