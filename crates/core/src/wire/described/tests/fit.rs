//! Paths, values and calls that are not found.

use super::*;
use crate::wire::described::{from_yaml, inline_proto_files};
use crate::wire::fit::{Note, Tracker};

/// Node 0 grants node 1 its vote, and then responds to node 2 with these fields.
fn split_vote(mut second: Value) -> Vec<Sent> {
    (second["type"], second["term"]) = ("voted".into(), 1.into());
    vec![ask(1, 0, 1, [0, 0]), ask(2, 0, 1, [0, 0]), grant(0, 1, 1), sent(0, 2, &second)]
}

#[test]
fn a_path_that_is_never_found_is_named() {
    let messages = twice([json!("a"), json!("b")]);
    assert_eq!(verdict(JSON, &messages), "log_matching");
    for (right, wrong, cause) in [
        (
            "hash: command",
            "hash: cmd",
            "`cmd` (append_entries.entries.hash), and nothing reads `command`",
        ),
        ("hash: command", "hash: command.value", "`command.value`"),
        ("hash: command", "hash: [term, cmd]", "`cmd`"),
        ("hash: command", "hash: term", "apart from append_entries.entries.term"),
        ("each: log", "each: Log", "`Log`"),
        ("term: term, hash", "term: { field: t, default: 0 }, hash", "`t`"),
        ("commit: commit", "when: comit", "`comit`"),
        ("commit: commit", "when: { field: type, is: other }", "`other`"),
    ] {
        undecided(&JSON.replace(right, wrong), &messages, cause);
    }
}

#[test]
fn a_misspelt_refusal_accuses_no_node() {
    for refusal in [json!(true), json!(1), json!("too late")] {
        let messages = split_vote(json!({ "reject": refusal }));
        assert_eq!(verdict(JSON, &messages), "holds");
        undecided(&JSON.replace("reject", "rejcet"), &messages, "`rejcet`");
    }
    let description = JSON.replace("reject", "{ field: result, is: Denied }");
    undecided(&description, &split_vote(json!({ "result": "Refused" })), "`Denied`");
}

#[test]
fn of_several_unread_fields_the_most_similar_one_is_named() {
    let messages = split_vote(json!({ "again": true, "reject": true, "urgent": true }));
    undecided(&JSON.replace("reject", "rejcet"), &messages, "nothing reads `reject`");
}

#[test]
fn a_counter_is_neither_a_vote_nor_a_commit_index() {
    let vote = |to, seq: u64| {
        sent(0, to, &json!({ "type": "voted", "term": 1, "seq": seq, "yes": to == 1 }))
    };
    let votes = [ask(1, 0, 1, [0, 0]), ask(2, 0, 1, [0, 0]), vote(1, 1), vote(2, 2), vote(3, 0)];
    let granted = |path| JSON.replace("{ not: reject }", path);
    assert_eq!(verdict(&granted("yes"), &votes), "holds");
    undecided(&granted("seq"), &votes, "the boolean `yes`");
    undecided(&granted("true"), &votes, "`yes` was false");
    assert_eq!(verdict(&granted("true"), &votes[..3]), "holds");
    assert_eq!(verdict(&granted("{ not: { field: seq, is: 0 } }"), &votes), "one_vote");

    let led = |count, commits: &dyn Fn(i64) -> i64| {
        let mut all: Vec<_> =
            (0..count).map(|i| append(1, 1, [i, i.min(1)], commits(i), &[json!("a")])).collect();
        all.extend([ask(2, 0, 2, [9, 1]), grant(0, 2, 2), append(2, 2, [9, 1], 0, &[json!("b")])]);
        all
    };
    for count in [12, 30] {
        assert_eq!(verdict(JSON, &led(count, &|i| i)), "leader_completeness");
        undecided(JSON, &led(count, &|i| 3 * i + 5), "values of `commit` are beyond");
    }
}

#[test]
fn a_counter_or_a_constant_is_no_acknowledged_index() {
    let description = JSON.replace("append_entries } }", "append_entries, ok: append_answer } }")
        + "append_answer: { granted: true, index: at }";
    let acknowledged = |index: &dyn Fn(i64) -> i64| {
        let response = |i| sent(0, 1, &json!({ "type": "ok", "term": 1, "at": index(i) }));
        let call = |i: i64| [append(1, 1, [i, i.min(1)], i, &[json!("a")]), response(i)];
        verdict(&description, &(0..30).flat_map(call).collect::<Vec<_>>())
    };
    assert_eq!([acknowledged(&|i| i + 1), acknowledged(&|i| i + 2)], ["holds"; 2]);
    assert!(acknowledged(&|i| 3 * i + 5).contains("indexes of `append_answer` are beyond"));
    for constant in [0, 1, 4] {
        assert!(acknowledged(&|_| constant).contains("are far behind the commits"), "{constant}");
    }
}

#[test]
fn the_term_of_a_message_is_not_that_of_an_older_entry() {
    let description = JSON.replace("each: log, term: term", "each: log, term: $message.term");
    let old = json!([{ "term": 1, "command": "a" }]);
    let mut again = json!({ "type": "add", "id": "s2", "term": 2, "at": [0, 0], "commit": 1 });
    again["log"] = old;
    let messages = [append(1, 1, [0, 0], 1, &[json!("a")]), sent(2, 0, &again)];
    assert_eq!([verdict(JSON, &messages), verdict(&description, &messages)], ["holds"; 2]);
}

#[test]
fn a_field_that_is_always_left_out_is_no_gap() {
    let messages = split_vote(json!({}));
    assert_eq!(verdict(JSON, &messages[..3]), "holds");
    assert_eq!(verdict(JSON, &messages), "one_vote");
    let empty = [binary(&[], &[]), binary(&[], &[])];
    assert_eq!(verdict(GRPC, &empty), "holds");
    assert_eq!(verdict(&format!("{GRPC}  when: {{ field: 7, is: 0 }}"), &empty), "holds");
    let state = observe(GRPC, &empty).finish().state_of(Invariant::LogMatching);
    assert_eq!(state, Some(InvariantState::NotMade("no entry had content")));
}

#[test]
fn a_withheld_violation_counts_once_its_path_is_found_or_optional() {
    let mut messages = split_vote(json!({ "seq": 7 }));
    undecided(JSON, &messages, "`reject`");
    assert_eq!(verdict(&format!("{JSON}optional: reject"), &messages), "one_vote");
    messages.push(sent(3, 2, &json!({ "type": "voted", "term": 1, "reject": true })));
    assert_eq!(verdict(JSON, &messages), "one_vote");
    let why = from_yaml(&format!("{JSON}optional: rejcet")).expect_err("no such path");
    assert_eq!(why, "optional: the description has no path or value `rejcet`");
}

#[test]
fn a_wrong_field_number_is_not_taken_for_0() {
    let messages = [binary(&[], &nested(2, b"a")), binary(&[16, 1, 24, 1], &nested(2, b"b"))];
    assert_eq!(verdict(GRPC, &messages), "holds");
    for right in ["index: 2", "term: 3", "each: 4", "hash: 2", "term: 1"] {
        let wrong = format!("{}9", &right[..right.len() - 1]);
        undecided(&GRPC.replace(right, &wrong), &messages, "had `9`");
    }
    // The unread field is within one that is read.
    let deep = GRPC.replace("index: 2, term: 3", "index: 9.1, term: 2.2");
    undecided(&deep, &[binary(&nested(2, &[8, 1, 16, 1]), &[])], "had `9.1`");
}

#[test]
fn other_messages_that_do_not_fit_leave_a_violation_alone() {
    for (body, cause) in [
        (json!({ "type": "snapshot" }), "no kind for `snapshot`"),
        (json!({ "type": "add", "term": 1 }), "append_entries has no usable `from`"),
        (json!({ "type": "ask", "term": [] }), "vote_request has no usable `term`"),
    ] {
        let with = |second| [twice([json!("a"), second]), vec![sent(1, 0, &body)]].concat();
        assert_eq!(verdict(JSON, &with(json!("b"))), "log_matching");
        undecided(JSON, &with(json!("a")), cause);
    }
    // Here `term` may not be the term of the other appends either.
    let mut messages = twice([json!("a"), json!("b")]);
    messages.push(sent(1, 0, &json!({ "type": "add", "term": [] })));
    undecided(JSON, &messages, "append_entries has no usable `term`");
}

#[test]
fn otherwise_hides_no_misspelt_kind_and_a_rare_kind_is_no_gap() {
    let description =
        JSON.replace("append_entries } }", "append_entries, snap: snapshot }, otherwise: other }");
    let ping = sent(1, 0, &json!({ "type": "ping" }));
    let messages = [ask(1, 0, 1, [0, 0]), grant(0, 1, 1), append(1, 1, [0, 0], 0, &[]), ping];
    assert_eq!(verdict(&description, &messages), "holds");
    assert_eq!(verdict(&description, &messages[2..]), "holds");
    for right in ["ask:", "voted:", "add:"] {
        undecided(&description.replace(right, "wrong:"), &messages, "`wrong` (kind.values)");
    }
    undecided(&description, &[sent(1, 0, &json!({ "type": "Snap" }))], "`snap`");
}

#[test]
fn each_call_between_nodes_has_to_be_listed() {
    let messages = [(1, 0, b"\xff is no protobuf".to_vec())];
    let with = |calls| GRPC.replace("/Raft/Append:", calls);
    undecided(&with("/Raft/Add:"), &messages, "`calls` does not have `/Raft/Append`");
    undecided(&with("/*: other, /Raft/append:"), &messages, "`/Raft/append` (calls");
    assert_eq!(verdict(&with("/Raft/Append: other, /Raft/Add:"), &messages), "holds");
    let mut tracker = Tracker::reserved();
    let reported = [false, true, true].map(|is_between_nodes| {
        tracker.note(&Note::unlisted(b"/status"));
        tracker.next_note(is_between_nodes).is_some()
    });
    assert_eq!(reported, [false, true, false]);
}

#[test]
fn mistakes_about_proto_files_name_their_cause() {
    let right = "framing: grpc\ncalls: { /Raft/Send: heartbeat }\nall: { term: term }
proto: { text: 'edition = \"2023\"; option features.field_presence = IMPLICIT;
  message M { reserved old; uint64 term = 1; } service Raft { rpc Send(M) returns (M); }' }";
    from_yaml(right).expect("an edition");
    for (path, hint) in [("/Sent", "did you mean `/Raft/Send`?"), ("/*", "needs `type`")] {
        let why = from_yaml(&right.replace("/Send", path)).expect_err("no such method");
        assert!(why.lines().count() == 1 && why.ends_with(hint), "{why}");
    }
    let loads = std::cell::Cell::new(0);
    let load = |_: &str| {
        loads.set(loads.get() + 1);
        Ok(" ".repeat(1_000_000))
    };
    inline_proto_files(&mut json!({ "proto": vec!["a"; 20] }), &load).expect_err("too much");
    assert_eq!(loads.get(), 2);
}
