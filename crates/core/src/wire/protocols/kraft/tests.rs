//! Frames that the captures do not have: other versions, large and damaged ones, and gaps.

use super::*;
use crate::wire::balance::{UNKNOWN_API, UNKNOWN_VERSION};
use crate::wire::message::{Member, Position};
use crate::wire::test_driver::{Driven, connection};

const ID: [u8; 4] = [0, 0, 1, 7];
const BY_NAME: &[u8] = b"\x02\x13__cluster_metadata\x02\0\0\0\0";
const BY_ID: &[u8] = b"\x02\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x01\x02\0\0\0\0";
/// Node 1 leads in epoch 5.
const LEADER: &[u8] = &[1, 9, 0, 0, 0, 1, 0, 0, 0, 5, 0];

fn int(value: usize) -> [u8; 4] {
    u32::try_from(value).unwrap().to_be_bytes()
}

fn long(value: u64) -> [u8; 8] {
    value.to_be_bytes()
}

fn frame(parts: &[&[u8]]) -> Vec<u8> {
    let body = parts.concat();
    [&int(body.len())[..], &body].concat()
}

fn request(key: u8, version: u8, body: &[&[u8]]) -> Vec<u8> {
    frame(&[&[0, key, 0, version], &ID, b"\0\x0draft-client-2", &body.concat()])
}

/// Of node 2 in epoch 5, whose log has 10 records, the last of epoch 4.
fn fetch(version: u8) -> Vec<u8> {
    let state = [&[1, 1, 13][..], &int(2), &[0xff; 8], &[0]].concat();
    let (id, tags) = if version < 15 { (int(2).to_vec(), vec![0]) } else { (vec![], state) };
    let topic = if version < 13 { BY_NAME } else { BY_ID };
    let partition = [&int(5)[..], &long(10), &int(4), &[0; 12]].concat();
    request(1, version, &[&[0], &id, &[0; 21], topic, &partition, &[0, 0, 1, 1], &tags])
}

/// A response with the high watermark 9.
fn fetched(error: u8, records: &[u8], tags: &[&[u8]]) -> Vec<u8> {
    let mut len = [0, 7, 14, 21].map(|shift| int((records.len() + 1) >> shift)[3] | 0x80);
    len[3] &= 0x7f;
    let partition = [&[0, error][..], &long(9), &[0; 21], &len, records].concat();
    frame(&[&ID, &[0; 11], BY_ID, &partition, &int(tags.len())[3..], &tags.concat(), &[0, 0]])
}

fn batch(base: u64, count: usize, attributes: u8, records: &[u8]) -> Vec<u8> {
    let header = [&int(5)[..], &[2], b"crc!", &[0, attributes], &int(count - 1), &[0; 34]].concat();
    [&long(base)[..], &frame(&[&header, records])].concat()
}

fn driven() -> Driven<Kraft> {
    Driven::new(Kraft::new(&connection([40_000, 9093], Some(Way::There))))
}

/// The messages of a call, and why bytes were not read.
fn call(request: &[u8], response: &[u8]) -> (Vec<Message>, Option<&'static str>) {
    let mut driven = driven();
    request.chunks(3).for_each(|part| driven.feed(Way::There, part));
    response.chunks(50).for_each(|part| driven.feed(Way::Back, part));
    assert_eq!(driven.lost, [None; 2]);
    (driven.take().into_iter().map(|it| it.1).collect(), driven.known.unread)
}

#[test]
fn a_fetch_of_each_version_acknowledges_the_end_of_the_log() {
    for version in 12..=18 {
        let Message { kind, from, term, previous, .. } = call(&fetch(version), &[]).0[0];
        assert_eq!((kind, from, term), (Kind::AppendResponse, Some(Member(2)), Some(5)));
        assert_eq!(previous, Some(Position { index: 10, term: 4 }));
    }
}

#[test]
fn what_the_quorum_may_mean_otherwise_is_a_gap() {
    let response = fetched(0, &[], &[LEADER]);
    for (key, version) in [(1, 11), (1, 19), (52, 3), (53, 2), (54, 2), (59, 2)] {
        assert_eq!(call(&request(key, version, &[]), &response), (vec![], Some(UNKNOWN_VERSION)));
    }
    assert_eq!(call(&request(120, 0, &[]), &response), (vec![], Some(UNKNOWN_API)));
    assert_eq!(call(&request(52, 2, &[&[0]]), &response), (vec![], Some(MALFORMED)));
    assert_eq!(call(&[], &response), (vec![], Some(NO_REQUEST)));
    assert_eq!(call(&fetch(17), &fetched(0, &[], &[])).1, Some(MALFORMED));
    let with_hole = fetched(0, &batch(11, 1, 0, &[]), &[LEADER]);
    assert_eq!(call(&fetch(17), &with_hole).1, Some(NO_BATCH));
    let of_client = frame(&[&[0, 120, 0, 9], &ID, b"\0\x05admin"]);
    assert_eq!(call(&of_client, &response), (vec![Message::new(Kind::Other); 2], None));
}

#[test]
fn a_large_response_is_read_up_to_its_last_whole_batch() {
    for cut in [1, batches::HEADER, 100] {
        let whole = [batch(10, 2, 0, &vec![0; KEPT_MAX + 1]), batch(12, 3, 0, &[0; 30])].concat();
        let records = [&whole, &batch(15, 1, 0, &[0; 100])[..cut]].concat();
        let (messages, unread) = call(&fetch(18), &fetched(0, &records, &[LEADER]));
        let Message { kind, entries, commit, from, .. } = messages[1];
        assert_eq!((kind, entries, commit, from), (Kind::Append, 5, Some(9), Some(Member(1))));
        assert_eq!(unread, None);
    }
}

#[test]
fn only_a_response_with_records_confirms_the_log_of_the_follower() {
    let response = |error, tags: &[&[u8]]| {
        let message = call(&fetch(17), &fetched(error, &[], tags)).0[1];
        (message.kind, message.previous, message.index)
    };
    let diverging = [&[0, 13][..], &int(3), &long(8), &[0]].concat();
    assert_eq!(response(0, &[&diverging, LEADER]), (Kind::Heartbeat, None, Some(8)));
    let snapshot = [&[2, 13][..], &long(70), &int(5), &[0]].concat();
    let end = Some(Position { index: 70, term: 5 });
    assert_eq!(response(0, &[LEADER, &snapshot]), (Kind::Snapshot, end, None));
    // A follower names its leader.
    assert_eq!(response(6, &[LEADER]), (Kind::Other, None, None));
}

#[test]
fn version_0_names_no_receiver() {
    let vote = request(52, 0, &[&[0, 0], BY_NAME, &int(6), &int(2), &int(4), &long(10), &[0; 3]]);
    let granted = frame(&[&ID, &[0; 3], BY_NAME, &[0; 2], &[0xff; 4], &int(6), &[1, 0, 0, 0]]);
    let topic = b"\0\0\0\x01\0\x12__cluster_metadata\0\0\0\x01\0\0\0\0";
    let begin = request(53, 0, &[&[0xff; 2], topic, &int(2), &int(6)]);
    let accepted = frame(&[&ID, &[0; 2], topic, &[0; 2], &int(2), &int(6)]);
    for (request, response) in [(vote, granted), (begin, accepted)] {
        let Message { term, from, to, granted, .. } = call(&request, &response).0[1];
        assert_eq!((term, from, to, granted), (Some(6), None, Some(Member(2)), Some(true)));
    }
}

#[test]
fn the_fetch_of_a_stranger_counts_only_if_the_log_lists_it_as_a_voter() {
    for (voter, kind) in [(3, Kind::Other), (2, Kind::AppendResponse)] {
        let value = [&[0, 0][..], &int(1), &[2], &int(voter), &[0, 1, 0]].concat();
        let record = [&[48, 0, 0, 0, 8, 0, 0, 0, 2, 28][..], &value, &[0]].concat();
        let mut driven = driven();
        driven.feed(Way::There, &fetch(17));
        driven.feed(Way::Back, &fetched(0, &batch(10, 1, 0x20, &record), &[LEADER]));
        driven.known.is_of_stranger = true;
        driven.feed(Way::There, &fetch(17));
        let messages = driven.take();
        assert_eq!((messages[2].1.kind, driven.known.unread), (kind, None));
        assert_eq!(messages[1].1.member_changes.unchanged(), driven.known.voters);
    }
}

#[test]
fn after_a_gap_reading_continues_with_a_request_and_its_response() {
    let (request, response) = (fetch(18), fetched(0, &batch(10, 1, 0, &[7; 20]), &[LEADER]));
    let mut driven = Driven::new(Kraft::new(&connection([9093, 9093], None)));
    driven.gap(Way::There);
    driven.gap(Way::Back);
    (0..response.len()).for_each(|from| driven.feed(Way::There, &response[from..]));
    (1..request.len()).for_each(|from| driven.feed(Way::Back, &request[from..]));
    assert_eq!(driven.take(), []);
    driven.feed(Way::Back, &request);
    (0..response.len()).rev().for_each(|from| driven.feed(Way::There, &response[from..]));
    let kinds: Vec<_> = driven.take().iter().map(|it| it.1.kind).collect();
    assert_eq!(kinds, [Kind::AppendResponse, Kind::Append]);
}

#[test]
fn only_one_response_can_belong_to_the_time_before_reading() {
    let joined = Connection { whole: false, ..connection([40_000, 9093], Some(Way::There)) };
    let (mut decoder, response) = (Kraft::new(&joined), fetched(0, &[], &[LEADER]));
    let parts = [&response[..20], &response[20..], &response[..]];
    let wanted = [Unframed::EarlierCall, Unframed::EarlierCall, Unframed::Unknown];
    assert_eq!(parts.map(|part| decoder.classify(Way::Back, part)), wanted);
}

#[test]
fn a_record_that_repeats_the_voters_is_no_change() {
    let record = |id| [&[82, 0, 0, 0, 8, 0, 0, 0, 6, 62, 0, 0, 2][..], &int(id), &[0; 25]].concat();
    let records = batch(10, 3, 0x20, &[1, 1, 2].map(record).concat());
    let append = call(&fetch(17), &fetched(0, &records, &[LEADER])).0[1];
    assert_eq!(append.member_changes.indexes().collect::<Vec<_>>(), [11, 13]);
}

#[test]
fn a_fetch_names_the_directory_by_which_requests_address_its_sender() {
    for (id, is_known) in [([7; 16], true), ([0; 16], false)] {
        let fetch = request(1, 17, &[&[0; 22], BY_ID, &[0; 28], &[1, 0, 16], &id, &[0, 1, 1, 0]]);
        let vote = request(52, 2, &[&[0; 6], BY_NAME, &[0; 8], &[9; 16], &id, &[0; 16]]);
        let begin = request(53, 1, &[&[0; 6], BY_NAME, &id, &[0; 12]]);
        let named = [fetch, vote, begin].map(|it| call(&it, &[]).0[0].directory);
        assert_eq!((named, named[0].is_some()), ([named[0]; 3], is_known));
    }
}
