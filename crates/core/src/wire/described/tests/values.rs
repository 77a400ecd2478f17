//! The types of values, and the identities of nodes.

use super::*;
use crate::observe::member_text;
use crate::wire::described::value::Format;

/// The description with a `.proto` file, with these types of the index and of an entry's content.
fn typed(index: &str, content: &str) -> String {
    format!(
        "{GRPC}type: A\nproto: {{ text: 'syntax = \"proto3\"; \
         message P {{ string k = 1; string v = 2; }} \
         message E {{ uint64 term = 1; {content} content = 2; }} \
         message A {{ uint64 term = 1; {index} index = 2; repeated E log = 4; }}' }}"
    )
}

#[test]
fn text_and_empty_lists_count_as_what_they_say() {
    for (list, wanted) in
        [(r#"["false","False","0","",[],{ },0,null]"#, false), (r#"["true","1",[0],-1]"#, true)]
    {
        for (_, value) in Format::Json.body(list.as_bytes()).expect("JSON").children() {
            assert_eq!(value.is_true(), Some(wanted), "{value:?}");
        }
    }
}

#[test]
fn numbers_keep_their_sign() {
    assert_eq!(verdict(JSON, &twice([json!({ "add": -5 }), json!({ "add": -7 })])), "log_matching");
    assert_eq!(verdict(JSON, &twice([json!(-5), json!(-5)])), "holds");
    let list = Format::Msgpack.body(b"\x93\xff\xd1\xfe\x00\xd0\x05").expect("msgpack");
    assert!(list.children().map(|it| it.1.integer()).eq([Some(-1), Some(-512), Some(5)]));
}

#[test]
fn each_scalar_type_gives_the_same_index() {
    for (description, minus_1) in [
        (typed("sint64", "bytes"), &b"\x10\x01"[..]),
        (typed("int64", "bytes"), b"\x10\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"),
        (typed("sfixed32", "bytes"), b"\x15\xff\xff\xff\xff"),
        (typed("float", "bytes"), b"\x15\0\0\x80\xbf"),
        (typed("double", "bytes"), b"\x11\0\0\0\0\0\0\xf0\xbf"),
        (GRPC.replace("index: 2", "index: 2.(sint)"), b"\x10\x01"),
        (GRPC.replace("index: 2", "index: 2.i16le@0"), b"\x12\x02\xff\xff"),
    ] {
        let observer =
            observe(&description, &[b"a", b"b"].map(|it| binary(minus_1, &nested(2, it))));
        let said = observer.alarms().first().map(|alarm| alarm.said.to_string());
        assert!(
            said.as_ref().is_some_and(|it| it.starts_with("entry 0 of term 1")),
            "{description}: {said:?}"
        );
    }
}

#[test]
fn a_log_may_begin_at_0() {
    let shifted = JSON
        .replace("at.0", "{ field: at.0, add: 1 }")
        .replace(": commit", ": { field: commit, add: 1 }");
    for (description, none) in [(JSON, 0), (JSON, -1), (&shifted, -1)] {
        let elects = |commit, last| {
            let messages = [
                append(1, 1, [none; 2], none, &[json!("a")]),
                append(1, 1, [none + 1, 1], commit, &[]),
                ask(2, 0, 2, last),
                append(2, 2, last, none, &[json!("b")]),
            ];
            verdict(description, &messages)
        };
        assert_eq!(elects(none + 1, [none; 2]), "leader_completeness", "{none}");
        assert_eq!(elects(none + 1, [none + 1, 1]), "holds");
        assert_eq!(elects(none, [none; 2]), "holds");
    }
    // A commit index that is 0 from the start does not stand for entry 0.
    assert_eq!(
        verdict(JSON, &[1, 2].map(|n| append(n, n.into(), [-1; 2], 0, &[json!(n)]))),
        "holds"
    );
}

#[test]
fn the_order_of_a_list_counts_and_that_of_a_map_does_not() {
    let pair = |key, value| nested(2, &[nested(1, &[key]), nested(2, &[value])].concat());
    let entry = |pairs: [Vec<u8>; 2]| binary(&[], &pairs.concat());
    let reordered = [entry([pair(1, 1), pair(2, 2)]), entry([pair(2, 2), pair(1, 1)])];
    let changed = [entry([pair(1, 1), pair(2, 2)]), entry([pair(1, 1), pair(2, 3)])];
    for hash in ["hash: 2", "hash: $entry"] {
        let [map, list, unknown] =
            [typed("int64", "map<string, string>"), typed("int64", "repeated P"), GRPC.into()]
                .map(|it| it.replace("hash: 2", hash));
        assert_eq!(verdict(&map, &reordered), "holds");
        assert_eq!(verdict(&list, &reordered), "log_matching");
        undecided(&unknown, &reordered, "add `proto`");
        for description in [map, list, unknown] {
            assert_eq!(verdict(&description, &changed), "log_matching");
        }
    }
}

#[test]
fn a_late_vote_counts_and_one_with_the_former_term_does_not() {
    let [first, second] = [5, 6].map(|term| ask(2, 0, term, [0, 0]));
    let start = [ask(1, 0, 5, [0, 0]), grant(0, 1, 5), first];
    let refusal = [sent(0, 2, &json!({ "type": "voted", "term": 5, "reject": true }))];
    let end = [second, grant(0, 2, 5)];
    assert_eq!(verdict(JSON, &[&start[..], &end].concat()), "one_vote");
    assert_eq!(verdict(JSON, &[&start[..], &refusal, &end].concat()), "holds");
}

#[test]
fn empty_variants_differ() {
    let messages = [1, 2].map(|variant| binary(&[], &nested(2, &nested(variant, &[]))));
    assert_eq!(verdict(&typed("int64", "P"), &messages), "log_matching");
}

#[test]
fn a_node_has_one_identity() {
    let messages = [ask(1, 2, 1, [0, 0]), grant(2, 1, 1), ask(2, 3, 1, [0, 0])];
    assert_eq!(verdict(JSON, &messages), "one_vote");
    assert_eq!(member_text(observe(JSON, &messages).finish().members[0].0), "s1");
    let by_commit = JSON.replace("  from: id", "  from: { field: commit }");
    let beat = |from, commit| append(from, 1, [0, 0], commit, &[]);
    undecided(&by_commit, &[beat(1, 1), beat(1, 2)], "one node has sent as two members");
    undecided(&by_commit, &[beat(1, 1), beat(2, 1)], "as the same member");
}

#[test]
fn a_quirk_excuses_only_its_own_invariants() {
    let two_leaders = [1, 2].map(|from| append(from, 1, [0, 0], 0, &[]));
    let with = |quirk| verdict(&format!("{JSON}quirks: [{quirk}]"), &two_leaders);
    assert_eq!(["learners", "shared_terms"].map(with), ["election_safety", "holds"]);
}

#[test]
fn a_sum_orders_the_leaders_of_one_term() {
    let ordered =
        JSON.replace("all: { term: term }", "all: { term: { field: term, times: 9, plus: rank } }");
    let beat = |from: u16, rank: u64| {
        let mut body = json!({ "type": "add", "term": 1, "at": [0, 0], "commit": 0, "log": [] });
        (body["id"], body["rank"]) = (from.into(), rank.into());
        super::sent(from, 0, &body)
    };
    assert_eq!(verdict(&ordered, &[beat(1, 1), beat(2, 2)]), "holds");
    assert_eq!(verdict(&ordered, &[beat(1, 1), beat(2, 1)]), "election_safety");
}

#[test]
fn with_ignore_a_difference_in_an_unlisted_field_is_undecided() {
    let description = JSON.replace("hash: command", "hash: [command, rare], ignore: [sent, a.b]");
    let with = |key: &str, value| {
        let entry = json!({ "term": 1, "command": "x", "a": { "b": 1, "c": 2 } });
        let first =
            json!({ "type": "add", "id": 1, "term": 1, "at": [6, 1], "commit": 0, "log": [entry] });
        let mut second = first.clone();
        second["log"][0][key] = value;
        [first, second].map(|it| super::sent(1, 0, &it))
    };
    for same in [with("sent", json!(3)), with("a", json!({ "c": 2 })), with("index", json!(7))] {
        assert_eq!(verdict(&description, &same), "holds");
    }
    for unsure in [with("new", json!(3)), with("a", json!({ "c": 3 })), with("index", json!(8))] {
        undecided(&description, &unsure, "add that field to `hash` or `ignore`");
        assert_eq!(observe(&description, &unsure).finish().warnings.len(), 1);
    }
    let changed = with("command", json!("y"));
    assert_eq!(verdict(&description, &changed), "log_matching");
    for hash in ["hash: comand, ignore: []", "hash: [], ignore: []"] {
        undecided(&JSON.replace("hash: command", hash), &changed, "`ignore`");
    }
}

#[test]
fn fields_of_protobuf_are_ignored_by_number() {
    let description = GRPC.replace("hash: 2", "hash: 2, ignore: 3");
    let differ = |field| [b"a", b"b"].map(|it| binary(&[], &nested(field, it)));
    assert_eq!([2, 3].map(|it| verdict(&description, &differ(it))), ["log_matching", "holds"]);
    undecided(&description, &differ(4), "`ignore`");
}
