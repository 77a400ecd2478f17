//! The built-in protocols show both copies of an entry that differ.

use raftq_core::observe::Excerpts;
use raftq_core::wire::Reader;
use raftq_testkit_core::captures::{capture, read};

#[test]
fn a_change_in_one_copy_of_an_entry_is_shown() {
    for system in ["etcd34", "hraft", "nats29", "raftrs"] {
        let capture = capture(&format!("{system}-2-writes"));
        let (decoded, _) = read(&capture, &capture.segments);
        let append = decoded.iter().filter(|it| !it.entries.is_empty()).nth(2).expect("an append");
        let place = capture.segments.iter().position(|it| it.at == append.at).expect("a segment");
        // The copy for the other follower is near.
        let near = &capture.segments[..capture.segments.len().min(place + 30)];
        let shows = |offset: usize| {
            let (mut all, mut reader) =
                (near.to_vec(), Reader::new(capture.protocol, &capture.peers));
            all[place].payload[offset..][..2].copy_from_slice(b"~~");
            reader.recent_entries().reserve();
            for segment in &all {
                reader.take(&segment.segment(), &mut |_, _, _| {});
            }
            let pair = reader.recent_entries().next_pair();
            let text = pair.map(|it| format!("{:?}", Excerpts::new(it, Some(&str::to_owned))));
            text.is_some_and(|it| it.matches("~~").count() == 1)
        };
        assert!((0..near[place].payload.len() - 1).any(shows), "{system}");
    }
}
