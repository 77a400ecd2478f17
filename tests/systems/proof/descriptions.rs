//! Descriptions of protocols, on peers that play fixed messages.

use super::played;

#[track_caller]
fn gives(script: &str, args: &[&str], wanted: i32, text: &str) {
    let (code, said) = played(script, args);
    assert!(code == wanted && said.contains(text), "exit code {code}\n{said}");
}

#[test]
fn a_vote_without_a_name_binds_its_node() {
    gives("vote_then_stand.py", &[], 1, "n2 voted twice in term 1");
}

#[test]
fn a_log_that_begins_at_0_is_judged() {
    gives("zero_based.py", &[], 1, "had declared everything up to 2 committed");
    gives("first_append.py", &[], 0, "");
}

#[test]
fn a_hash_that_no_entry_has_is_named() {
    gives("hash_typo.py", &[], 2, "`Command` (append_entries.entries.hash)");
    gives("hash_typo.py", &["control"], 1, "entry 1 of term 1 differs");
}

#[test]
fn a_call_that_is_not_listed_is_named() {
    gives("pipeline.py", &[], 2, "`calls` does not have `/kv.Raft/AppendPipeline`");
    gives("pipeline.py", &["control"], 1, "entry 1 of term 1 differs");
}

#[test]
fn signed_indexes_are_read_by_their_type() {
    gives("sint.py", &[], 0, "");
}

#[test]
fn swapped_fields_and_a_default_for_a_wrong_path_are_named() {
    gives("wrong_field.py", &[], 0, "");
    gives("wrong_field.py", &["swapped"], 2, "`index` and `term` are swapped");
    gives("wrong_field.py", &["default"], 2, "nothing reads `matchIndex`");
}
