//! The content of all entries is in one field, and each entry has only its length.

use super::{GRPC, Sent, nested, undecided, verdict};

fn description() -> String {
    GRPC.replace("hash: 2", "data: { field: 5, length: 2 }")
}

/// An append of term 1 after this index.
fn append(previous: u8, lengths: &[u8], data: &str) -> Sent {
    let mut bytes = vec![8, 1, 16, previous, 24, 1];
    bytes.extend(lengths.iter().flat_map(|length| nested(4, &[8, 1, 16, *length])));
    bytes.extend(nested(5, data.as_bytes()));
    (1, 0, bytes)
}

#[test]
fn an_entry_has_the_same_content_in_any_batch() {
    let batches = [append(1, &[2, 0, 3], "abcde"), append(2, &[0], ""), append(3, &[3, 1], "cdef")];
    assert_eq!(verdict(&description(), &batches), "holds");
}

#[test]
fn other_bytes_or_another_division_violate_log_matching() {
    for other in [append(2, &[3], "cdX"), append(1, &[3, 2], "abcde"), append(1, &[0], "")] {
        assert_eq!(verdict(&description(), &[append(1, &[2, 3], "abcde"), other]), "log_matching");
    }
}

#[test]
fn lengths_that_do_not_add_up_are_undecided() {
    for wrong in [append(1, &[2], "a"), append(1, &[2], "abc"), append(1, &[], "a")] {
        undecided(&description(), &[append(1, &[2], "ab"), wrong], "does not add up");
    }
}
