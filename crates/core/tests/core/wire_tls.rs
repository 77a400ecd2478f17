//! With the secrets of a session, its messages are read as if there were no TLS.

use raftq_common::time::Nanos;
use raftq_core::wire::tls::key_log::KeyLog;
use raftq_core::wire::{Message, Reader};
use raftq_testkit_core::captures::recut::{Dice, recut};
use raftq_testkit_core::captures::{Capture, Captured, made_up};
use raftq_testkit_traffic::{Framing, script, tls};
use std::sync::Arc;

/// Requests first: other segments may change the order between the directions.
fn read(capture: &Capture, segments: &[Captured], secrets: &Arc<KeyLog>) -> (Vec<Message>, f64) {
    let (mut reader, mut messages) = (Reader::new(capture.protocol, &capture.peers), Vec::new());
    reader.decrypt(secrets.clone());
    for segment in segments {
        reader.take(&segment.segment(), &mut |_, message, _| {
            messages.push(Message { exchange: None, ..*message });
        });
    }
    messages.sort_by_key(|it| it.kind.is_response());
    (messages, reader.coverage(Nanos::from_secs(60)).share())
}

#[test]
fn each_cipher_suite_is_read_in_any_segments_and_after_a_key_update() {
    let mut sent = script(60, true);
    let writes = Framing::Length.encode(&sent);
    sent.sort_by_key(|it| it.kind.is_response());
    assert_eq!(tls::suites().count(), 6);
    for (suite, seed) in tls::suites().zip(1..) {
        let (wire, secrets) = tls::encrypt(&writes, suite);
        let (capture, secrets) = (made_up("", Framing::Length.protocol(), &wire), secrets.into());
        assert_eq!(read(&capture, &capture.segments, &secrets).0, sent, "{suite:?}");
        assert_eq!(
            read(&capture, &recut(&capture, &mut Dice(seed)), &secrets).0,
            sent,
            "{suite:?}"
        );
    }
}

#[test]
fn what_cannot_be_decrypted_counts_as_unread() {
    let sent = script(60, true);
    for suite in tls::suites() {
        let (mut wire, secrets) = tls::encrypt(&Framing::Length.encode(&sent), suite);
        let capture = made_up("", Framing::Length.protocol(), &wire);
        let (messages, share) = read(&capture, &capture.segments, &Arc::default());
        assert!(messages.is_empty() && share < 0.5, "{suite:?} without secrets: {share}");
        let (_, changed) = wire.iter_mut().filter(|it| it.0).nth(20).expect("a request");
        *changed.last_mut().expect("a record") ^= 1;
        let capture = made_up("", Framing::Length.protocol(), &wire);
        let (messages, share) = read(&capture, &capture.segments, &secrets.into());
        assert!(messages.iter().all(|it| sent.contains(it)), "{suite:?}");
        assert!(messages.len() < sent.len() && share < 0.9, "{suite:?}: {share}");
    }
}

#[test]
fn a_first_byte_in_a_segment_of_its_own_selects_tls_or_begins_a_plain_message() {
    let sent = script(20, true);
    let mut plain = Framing::Length.encode(&sent);
    let (mut encrypted, secrets) = tls::encrypt(&plain, tls::suites().next().expect("a suite"));
    encrypted.insert(0, (true, vec![4]));
    let first = (plain[0].0, vec![plain[0].1.remove(0)]);
    plain.insert(0, first);
    let secrets = Arc::new(secrets);
    for wire in [encrypted, plain] {
        let capture = made_up("", Framing::Length.protocol(), &wire);
        let (mut reader, mut count) = (Reader::new(capture.protocol, &capture.peers), 0);
        reader.decrypt(secrets.clone());
        for segment in &capture.segments {
            reader.take(&segment.segment(), &mut |_, _, _| count += 1);
        }
        assert_eq!((count, reader.balance().unread), (sent.len(), Vec::new()));
    }
}
