//! Compares the messages of every capture with its golden text in `crates/core/tests/wire/`.
//!
//! `UPDATE_GOLDEN=1` writes the current results; check the difference before you commit it.

use raftq_core::wire::protocols;

use raftq_core::wire::Kind;
use raftq_testkit_core::captures::{capture, golden, names, read};
use std::collections::HashSet;
use std::fs;

#[test]
fn every_capture_is_read_as_its_text_says() {
    let update = std::env::var_os("UPDATE_GOLDEN").is_some();
    let names = names();
    assert!(names.len() >= 13, "only {} captures were found", names.len());
    let mut wrong = Vec::new();
    for name in names {
        let got = golden::render(&capture(&name));
        let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/wire")
            .join(format!("{name}.txt"));
        if update {
            fs::write(&path, &got).expect("the text can be written");
            continue;
        }
        let wanted = fs::read_to_string(&path).unwrap_or_default();
        if got != wanted {
            wrong.push(format!("{name}:\n{}", difference(&wanted, &got)));
        }
    }
    assert!(wrong.is_empty(), "UPDATE_GOLDEN=1 would write\n\n{}", wrong.join("\n"));
}

/// The first lines in which the two differ.
fn difference(wanted: &str, got: &str) -> String {
    let same = wanted.lines().zip(got.lines()).take_while(|(a, b)| a == b).count();
    let line = |text: &str| text.lines().nth(same).unwrap_or("(end)").to_owned();
    format!("line {}\n- {}\n+ {}", same + 1, line(wanted), line(got))
}

/// raftq leaves a vote without its candidate out of the check for double votes, so a decoder that
/// does not name it would turn this check off.
#[test]
fn each_protocol_names_the_candidate_that_got_a_vote() {
    let mut voted = HashSet::new();
    for name in names() {
        let capture = capture(&name);
        let (decoded, _) = read(&capture, &capture.segments);
        for message in decoded.iter().map(|decoded| &decoded.message) {
            if message.kind == Kind::VoteResponse && message.granted == Some(true) {
                assert!(message.to.is_some(), "{name}: {message:?}");
                voted.insert(capture.protocol.name);
            }
        }
    }
    assert_eq!(
        voted,
        protocols::ALL.iter().map(|it| it.name).collect(),
        "captures with a granted vote"
    );
}
