//! What raftq writes to a running cluster has a limit, and can be removed.

use super::{CALL, User, end, harmless, light, until};
use serde_json::{Value, json};
use std::fs;

const RUN: &str = "run scenario.yaml --attach URL";

fn large(rate: u32, lasts: &str) -> Value {
    let load = json!({
        "workload": "register", "mix": { "write": 1 }, "clients": 2, "rate": rate,
        "value_size": "64KiB", "timeout": "10s",
    });
    harmless(&load, lasts)
}

#[test]
fn a_run_stops_at_its_limit_and_the_user_can_still_write() {
    let user = User::new(&["--quota-backend-bytes=100000000"]);
    user.write("scenario.yaml", &large(50, "10m"));
    let (code, said) = end(user.start(RUN));
    assert!(said.contains("at most 16 MB") && said.contains("at its limit of 16 MB"), "{said}");
    assert_eq!(code, Some(2), "{said}");
    user.assert_unharmed(&said);
    until("the user's write", || user.etcd.write(0, "mine", "again", CALL).ok());
}

#[test]
fn a_hunt_stops_when_the_cluster_is_out_of_space_and_does_not_blame_it() {
    let user = User::new(&["--quota-backend-bytes=2000000"]);
    user.write("planned/hunt.json", &user.planned_hunt(&harmless(&light(), "10m"), 2));
    let hunt = user.start("hunt etcd --attach URL --out planned");
    let has_begun = |run: fs::DirEntry| {
        fs::read_to_string(run.path().join("run/events.jsonl")).is_ok_and(|it| it.contains("slow"))
    };
    until("its rule", || {
        fs::read_dir(user.path("planned/running")).ok()?.flatten().any(has_begun).then_some(())
    });
    // raftq itself would stay below the quota.
    let fill = || format!("{:?}", user.etcd.write(0, "other", &"x".repeat(100_000), CALL));
    until("a full store", || fill().contains("space exceeded").then_some(()));
    let (code, said) = end(hunt);
    assert!(said.contains("out of space") && !said.contains("run 2"), "{said}");
    assert!(code == Some(5) && said.contains("needs its operator: it reports"), "{said}");
    user.assert_unharmed(&said);
}

#[test]
fn the_runs_of_a_series_share_one_limit() {
    let (user, scenario) = (User::new(&[]), large(5, "300ms"));
    user.write("scenario.yaml", &scenario);
    user.write("planned/hunt.json", &user.planned_hunt(&scenario, 100));
    for words in [&format!("{RUN} --repeat 30"), "hunt etcd --attach URL --out planned"] {
        let (code, said) = end(user.start(&format!("{words} --write-max 1MB")));
        assert!(said.contains("limit of 1 MB") && matches!(code, Some(0 | 2)), "{said}");
        user.assert_unharmed(&said);
    }
}

#[test]
fn keys_that_no_listing_can_hold_are_removed_after_a_sigkill_whose_record_has_no_secret() {
    let mut user = User::new(&[]);
    user.env.push(("TOKEN".into(), "made-up".into()));
    user.write("scenario.yaml", &harmless(&light(), "10m"));
    user.start_until(RUN, "\"slow\" active").kill().expect("it ends");
    let mut files = fs::read_dir("/run/raftq").expect("records").flatten().map(|it| it.path());
    let record = files.find(|it| it.extension().is_some_and(|it| it == "undo"));
    let record = fs::read_to_string(record.expect("a record")).expect("its text");
    let has = |text: &str| record.contains(&json!(text.as_bytes()).to_string());
    assert!(has("PATH") && !has("made-up") && !record.contains("made-up"), "{record}");

    let prefix = &record[record.find("raftq-test/").expect("the prefix")..][..20];
    user.await_same_processes("SIGKILL");
    for n in 0..14 {
        let (key, value) = (format!("{prefix}s{n}"), "x".repeat(1 << 20));
        until("a write", || user.etcd.write(0, &key, &value, 4 * CALL).ok());
    }
    user.clean("SIGKILL");
    user.assert_unharmed("raftq clean");
}
