//! A path has to be found, but a field of rare responses need not be.

use super::*;
use crate::adapter::EarlierData;
use crate::adapter::response::RawResponse;

/// What the last of these responses means by the `answers` of a read, and the paths not found.
fn means(answers: &str, responses: &[(u16, &str)]) -> (Option<Response>, String) {
    let text = own(&format!("  read: {{ promise: stale, get: /, answers: [{answers}] }}\n"));
    let adapter = read(&text, &[]).expect("an adapter");
    let Inner { file, templates, .. } = &*adapter.inner;
    let (answers, mut last) = (&file.operations[&Operation::Read].call.request.answers, None);
    templates.paths.attempted("read", Err(&Failure::Unknown("timeout".into())));
    for (i, (status, text)) in responses.iter().enumerate() {
        let raw = RawResponse::http(*status, (*text).into());
        let fields = minijinja::context! { key => format!("key{i}"), prefix => "test/1/set/s/" };
        last = raw.interpret("read", answers, &fields, templates).ok().map(|it| it.answer);
    }
    let paths: Vec<_> = adapter.not_found().into_iter().map(|it| it.path).collect();
    (last, paths.join(" "))
}

const FULL: (u16, &str) = (200, r#"{"ok": true, "value": "v", "all": [{"n": 1}], "key0": "v"}"#);

#[test]
fn a_field_that_no_response_has_is_reported() {
    for (answers, path) in [
        ("{ value: body.other }", "body.other"),
        ("{ value: other.value }", "other"),
        ("{ value: body.other or none }", "body.other"),
        ("{ value: body.value ~ body.other }", "body.other"),
        ("{ value: 'body.all[0].other' }", "body.all[].other"),
        ("{ value: body.all | map(attribute='other') | join }", "body.all[].other"),
        ("{ data: '[{% for i in body.all %}{{ i.other }}{% endfor %}]' }", "body.all[].other"),
        ("{ listing: body.all, item: { key: item.n, value: item.other } }", "item.other"),
        ("{ when: body.other, is: done }, { is: refused }", "body.other"),
        ("{ when: body.other, is: not done }", "body.other"),
        ("{ when: body.vaule == 'v', is: unknown }, { is: done }", "body.vaule"),
    ] {
        assert_eq!(means(answers, &[FULL; 3]).1, path, "{answers}");
    }
    assert_eq!(means("{ value: body.value ~ body.other }", &[FULL]).0, None, "it is not empty");
}

#[test]
fn a_field_that_is_left_out_or_rare_is_not_reported() {
    for answers in [
        "{ value: body.value }",
        "{ value: 'body[key]' }",
        "{ value: body | tojson }",
        "{ value: body.other or body.value }",
        "{ value: body.other | default(none) }",
        "{ value: range(2) | join }",
        "{ when: body.error, is: unknown }, { is: done }",
        "{ when: body.ok and not body.error, is: done }, { is: refused }",
        "{ when: body.absent, value: none }, { value: body.value }",
    ] {
        let (meaning, paths) = means(answers, &[FULL, (200, "{}"), (200, "{}"), (200, "{}")]);
        assert!(meaning.is_some() && paths.is_empty(), "{answers}: {meaning:?} {paths}");
    }
}

#[test]
fn a_body_that_is_not_json_decides_nothing() {
    let change = "{ when: body.done, is: done }, { is: refused }";
    for answers in ["{ value: body.value }", "{ when: not body.error, is: done }", change] {
        for text in ["", r#"{"value": "#, "<html>"] {
            assert_eq!(means(answers, &[(200, text)]).0, None, "{answers} of {text}");
        }
    }
    assert_eq!(means(change, &[(404, "")]).0, Some(Response::Refused), "its status decides");
    for answers in [
        "{ when: body.error, is: unknown }, { value: text }",
        "{ when: body.value, value: body.value }, { when: text == 'v', value: text }",
    ] {
        assert_eq!(means(answers, &[(200, "v")]).0, Some(Response::Value(Some("v".into()))));
    }
}

#[test]
fn the_listing_of_a_set_needs_values_also_under_a_prefix() {
    assert_eq!(means("{ listing: body }", &[(200, r#"[{"key": "k"}]"#)]).0, None);
    assert!(means("{ listing: body }", &[(200, r#"[{"key": "k", "value": "v"}]"#)]).0.is_some());
}

/// A store of files in `DIRECTORY`.
const STORE: &str = r#"about: a test
node: { program: sh, ports: { peer: 1, client: 2 } }
status: { command: [echo, '{"leads": true, "term": 2}'], leads: body.leads, term: body.term }
operations:
  write:
    promise: linearizable
    command: [tee, 'DIRECTORY/{{ key | percent }}']
    stdin: '{"done": true, "key": "{{ key }}", "value": "{{ value }}"}'
    answers: [{ when: body.done, is: done }, { is: refused }]
  read:
    promise: stale
    command: [cat, 'DIRECTORY/{{ key | percent }}']
    answers: [{ when: exit == 0, value: body.value }, { value: none }]
  remove:
    promise: linearizable
    command: [rm, 'DIRECTORY/{{ key | percent }}']
    answers: [{ when: exit == 0, is: done }]
extras:
  digest: { command: [ls, DIRECTORY], answers: [{ value: text }] }
"#;

/// The result of trying the store with a changed adapter.
fn preflight(from: &str, to: &str, limit: Duration) -> Result<Vec<NotFound>> {
    let directory = tempfile::tempdir().expect("a directory");
    let text = STORE.replace(from, to).replace("DIRECTORY", &directory.path().to_string_lossy());
    let (adapter, nodes) = (&read(&text, &[])?, &[place_at("127.0.0.1:2", "n1", None)?]);
    adapter.watch(nodes, 0)?.status(LIMIT).expect("a status");
    let used = vec![Operation::Remove];
    Preflight { adapter, nodes, leader: 0, used, compares_replicas: true, is_new: false, limit }
        .run()?;
    Ok(adapter.not_found())
}

#[test]
fn the_data_of_an_earlier_run_is_refused_or_avoided() {
    let twice = |from: &str, to: &str| {
        let directory = tempfile::tempdir().expect("a directory");
        let text =
            STORE.replace(from, to).replace("DIRECTORY", &directory.path().to_string_lossy());
        let adapter = &read(&text, &[]).expect("an adapter");
        let nodes = &[place_at("127.0.0.1:2", "n1", None).expect("a place")];
        let (used, compares_replicas, is_new) = (vec![Operation::List], false, true);
        let it =
            Preflight { adapter, nodes, leader: 0, used, compares_replicas, is_new, limit: LIMIT };
        [(); 2].map(|()| it.run().map_err(|e| e.to_string().contains("an earlier run")))
    };
    let (refused, avoided) = ([Ok(EarlierData::Absent), Err(true)], Ok(EarlierData::Unknown));
    assert_eq!(twice("a test", "unchanged"), refused);
    // An absent key is an error.
    assert_eq!(twice(", { value: none }", ""), [avoided, Err(true)]);
    let read =
        &STORE[STORE.find("  read:").expect("it has one")..STORE.find("  remove:").expect("too")];
    assert_eq!(twice(read, ""), [avoided; 2]);
    let list = r"  list:
    promise: stale
    command: [sh, -c, 'echo [$(grep -shv ^$ $0* | paste -sd,)]', 'DIRECTORY/{{ prefix | percent }}']
    answers: [{ listing: body }]
";
    assert_eq!(twice(read, list), refused);
}

#[test]
fn a_store_that_falls_ever_further_behind_shows_that_reads_work() {
    let (from, rest) = STORE.split_once("  remove:").expect("the store has it");
    let slow = "[sh, -c, 'cd DIRECTORY; ls *check3* >&2 && ls $0 | grep -q check1 && cat $0', '";
    let to = from.replace("[cat, 'DIRECTORY/", slow);
    let found = preflight(&format!("{from}  remove:{rest}"), &to, LIMIT);
    assert_eq!(found.expect("its first write is read"), []);
}

#[test]
fn a_request_without_its_effect_is_refused_before_any_fault() {
    assert_eq!(preflight("a test", "unchanged", LIMIT).expect("it is right"), []);
    let limit = Duration::from_secs(3);
    std::thread::scope(|scope| {
        for (from, to, why) in [
            ("body.value", "body.vaule", "line 13 of the adapter uses (did you mean `body.value`"),
            ("body.done", "body.other", "`write` is always refused; no response had `body.other`"),
            ("body.term", "body.other", "no response had `body.other`"),
            ("body.term", "body.term.other", "no response had `body.term.other`"),
            ("[cat, '", "[cat, '/other", "`read` returns nothing"),
            ("value: none", "value: text", "`read` returns ``, whatever was written"),
            ("[rm,", "[ls,", "after `remove` of one key, `read` returns `a`"),
            ("[ls, DIRECTORY]", "[echo, same]", "`digest` returns `same`, whatever was written"),
        ] {
            scope.spawn(move || {
                let error = preflight(from, to, limit).expect_err(to).to_string();
                assert!(error.contains(why), "{to}: {error}");
            });
        }
        let failing = preflight("[rm,", "['false',", limit).expect("no response is wrong");
        assert!(failing[0].cause.starts_with("`remove` of the adapter never succeeded: exit 1"));
    });
}
