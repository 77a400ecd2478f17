//! Responses of the wrong shape are reported with their cause, and never become an empty listing.

use super::*;

type Outcome = Result<Response, Failure>;

/// Lists a set by a command that prints `output`. Also returns what is reported about it.
fn list(entry: &str, output: &str, prefix: &str) -> (Outcome, String) {
    let call = format!(
        "  list:\n    promise: linearizable\n    command: [printf, '%s', '{output}']\n    \
         answers: [{{ {entry} }}]\n"
    );
    let adapter = read(&own(&call), &[]).expect("an adapter");
    let outcome = session(&adapter, 1).call(&Request::List { prefix: prefix.into() }, LIMIT);
    (outcome, adapter.unmatched().iter().map(ToString::to_string).collect())
}

#[test]
fn a_listing_of_the_wrong_shape_is_unknown_and_its_cause_is_reported() {
    for (entry, output, cause) in [
        ("listing: body", "", "is undefined"),
        ("listing: body", "no JSON", "is undefined"),
        ("listing: body.names", r#"{"other": []}"#, "is undefined"),
        ("listing: text", "", "is a string"),
        ("listing: body", "{}", "is a map"),
        ("listing: body", r#"["a", "b"]"#, "an item is a string"),
        ("listing: body", r#"[{"Key": "a", "Value": "b"}]"#, "an item has no `key`"),
        ("listing: body", r#"[{"key": "a"}]"#, "an item has no `value`"),
        ("listing: entries(body)", r#"[{"key": "?"}]"#, "the template `entries(body)`"),
    ] {
        let (outcome, said) = list(entry, output, "set/s/");
        assert!(
            matches!(&outcome, Err(Failure::Unknown(why)) if why.contains(cause)),
            "{outcome:?}"
        );
        assert!(said.starts_with("list: 1 response with exit 0 could not be used"), "{said}");
        assert!(said.contains(cause), "{said}");
    }
    let (_, said) = list("value: text", "a", "set/s/");
    assert!(said.contains("this request needs `listing`, not `value`"), "{said}");
}

#[test]
fn a_listing_that_is_stated_to_be_empty_is_empty() {
    for (entry, output) in [
        ("listing: body", "[]"),
        ("listing: body", "null"),
        ("listing: body.names", r#"{"names": null}"#),
        ("listing: 'body.names or []'", "{}"),
        ("listing: entries(body.kvs)", "{}"),
        ("listing: none", ""),
    ] {
        let empty = (Ok(Response::Listing(Vec::new())), String::new());
        assert_eq!(list(entry, output, "set/s/"), empty, "{entry} of {output}");
    }
    let names = list("listing: body", r#"[{"key": "a"}]"#, "tree/").0;
    assert_eq!(names, Ok(Response::Listing(vec![("a".into(), String::new())])));
}

/// Since 3.6, the gateway of etcd writes the text of an error only into `message`.
#[test]
fn errors_of_etcd_mean_the_same_in_all_releases() {
    let etcd = Adapter::load("etcd").expect("the adapter");
    let Inner { file, templates, .. } = &*etcd.inner;
    let means = |body: String| {
        let answered = response::RawResponse::http(400, body);
        let answers = &file.admin[&Admin::Promote].answers;
        answered
            .interpret("promote", answers, &minijinja::context! {}, templates)
            .ok()
            .map(|it| it.answer)
    };
    let why = "etcdserver: can only promote a learner member";
    for key in ["error", "message"] {
        assert_eq!(means(format!(r#"{{"code": 9, "{key}": "{why}"}}"#)), Some(Response::Done));
        let behind = format!(r#"{{"code": 9, "{key}": "{why} which is in sync with leader"}}"#);
        assert_eq!(means(behind), None);
    }
}

#[test]
fn versions_are_compared_by_their_numbers() {
    let etcd = Adapter::load("etcd").expect("the adapter");
    let too_old = |version: &str| {
        etcd.too_old(&Program {
            path: "etcd".into(),
            version: Some(format!("etcd Version: {version}")),
            ..Program::default()
        })
    };
    assert!(too_old("3.3.25").is_some_and(|why| why.contains("`raftq get etcd:v3.5`")));
    for version in ["3.4.0", "3.4.23", "3.10.1", "4.0", "unknown"] {
        assert_eq!(too_old(version), None, "{version}");
    }
}
