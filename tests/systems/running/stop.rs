//! The stop condition and `--dry-run` in a user's etcd. `states/damage.rs` measures the outages.

use super::{User, end, harmless, light, until};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use std::process::Command;

const ATTACH: &str = "--adapter etcd --attach URL";

impl User {
    /// Starts raftq, and ends n3 during the rule `cut`. Starts it again after `line`.
    fn lose_a_member(&self, words: &str, line: &str) -> (Option<i32>, String) {
        let mut raftq = self.start_until(words, "\"cut\" active");
        self.etcd.cluster.kill(2).expect("it ends");
        until(line, || (raftq.ended().is_some() || raftq.stdout().contains(line)).then_some(()));
        self.etcd.cluster.restart(2).expect("it starts");
        end(raftq)
    }

    fn post(&self, path: &str, body: &str) -> Value {
        let mut curl = Command::new("curl");
        curl.args([
            "-sf",
            "--noproxy",
            "*",
            "-d",
            body,
            &format!("{}/v3/{path}", self.etcd.url(0)),
        ]);
        let output = self.etcd.cluster.clients().inside(|| curl.output()).expect("a namespace");
        serde_json::from_slice(&output.expect("curl").stdout).expect("JSON")
    }

    fn raise_alarm(&self) {
        let member = &self.post("maintenance/status", "{}")["leader"];
        let alarm = json!({ "action": "ACTIVATE", "alarm": "NOSPACE", "memberID": member });
        self.post("maintenance/alarm", &alarm.to_string());
    }
}

#[test]
fn a_file_is_stopped_only_if_it_or_the_user_asks_for_that() {
    let user = User::new(&[]);
    for (is_required, flags, is_stopped) in [
        (true, " --failover-within 2s --allow-degraded", false),
        (false, " --failover-within 2s", true),
        (false, "", false),
    ] {
        let lasts = if flags.is_empty() { "10s" } else { "4s" };
        let cut = json!({ "name": "cut", "between": ["n1", "rest"], "do": "cut", "for": lasts });
        let later =
            json!({ "name": "later", "do": { "delay": "1ms" }, "at": lasts, "for": "500ms" });
        user.write(
            "r.yaml",
            &json!({ "rules": [cut, later], "require_steady_state": is_required }),
        );
        let line = if is_stopped {
            "the stop condition ends all faults"
        } else {
            "the faults go on, although"
        };
        let (code, said) = user.lose_a_member(&format!("--rules r.yaml {ATTACH}{flags}"), line);
        assert!(said.contains(line) && said.contains("n3 does not respond"), "{said}");
        assert!(
            said.contains("\"later\" active") != is_stopped && (code == Some(2) || !is_stopped),
            "{said}"
        );
    }
}

#[test]
fn an_outage_that_outlasts_its_fault_is_no_success() {
    let user = User::new(&[]);
    let mut raftq = user
        .start_until(&format!("cut n1 --for 3s {ATTACH} --failover-within 5s"), "\"cut\" active");
    // One would be enough until the cut ends.
    for node in [1, 2] {
        user.etcd.cluster.pause(node).expect("it runs");
    }
    until("the stop", || {
        (raftq.ended().is_some() || raftq.stdout().contains("stop condition")).then_some(())
    });
    for node in [1, 2] {
        user.etcd.cluster.resume(node).expect("it is paused");
    }
    let (code, said) = end(raftq);
    assert!(code == Some(2) && said.contains("the rules were ended after"), "{said}");
}

#[test]
fn elections_are_no_commits() {
    let user = User::new(&[]);
    let rule = "{ between: [{ leader: current }, rest], do: drop, for: 40s }";
    user.write("r.yaml", &format!("{{ require_steady_state: true, rules: [{rule}] }}"));
    let (code, said) = end(user.start(&format!("--rules r.yaml {ATTACH}")));
    assert!(code == Some(2) && said.contains("has not committed for 8 s"), "{said}");
    assert!(said.matches("leads in term").count() > 2, "{said}");
}

#[test]
fn steps_may_need_several_failovers_unless_a_member_has_failed() {
    let user = User::new(&[]);
    let step = |node| format!("{{ between: [{node}, rest], do: {{ delay: 5s }}, for: 2s }}");
    let steps =
        ["any", "any", "n1", "n2"].map(step).join(", ").replace("[any, rest]", "[any, any]");
    let steps = steps.replacen('{', "{ name: cut,", 1);
    user.write("r.yaml", &format!("{{ require_steady_state: true, steps: [{steps}] }}"));
    let words = format!("--rules r.yaml {ATTACH} --failover-within 4s");
    let (_, said) = end(user.start(&words));
    assert!(said.contains("\"step 4\" ended") && !said.contains("all faults were ended"), "{said}");
    let (code, said) = user.lose_a_member(&words, "the stop condition ends all faults");
    assert!(code == Some(2) && said.contains("all faults were ended"), "{said}");

    user.write("r.yaml", &"steps: [{ do: { delay: 20s }, for: 1h }]");
    let (code, said) = end(user.start(&words.replace("4s", "2s")));
    assert!(code == Some(2) && said.contains("all faults were ended"), "{said}");
}

#[test]
fn an_interrupted_hunt_names_a_member_that_is_down() {
    let user = User::new(&[]);
    let raftq = user.start("hunt etcd --attach URL --for 1m --out hunt");
    until("the hunt's start", || user.path("hunt/hunt.json").exists().then_some(()));
    user.etcd.cluster.kill(2).expect("it ends");
    raftq.signal(nix::sys::signal::Signal::SIGINT).expect("it runs");
    let (code, said) = end(raftq);
    assert!(code != Some(0) && said.contains("needs its operator: n3"), "{said}");
}

#[test]
fn faults_that_are_meant_to_leave_no_quorum_are_not_stopped() {
    let user = User::new(&[]);
    user.write("r.yaml", &"{ require_steady_state: true, rules: [{ do: cut, for: 3s }] }");
    let (code, said) = end(user.start(&format!("--rules r.yaml {ATTACH} --failover-within 2s")));
    assert!(code == Some(0) && !said.contains("not committed"), "{said}");
}

#[test]
fn a_stop_ends_a_series_of_runs_and_leaves_no_key() {
    let user = User::new(&[]);
    let mut scenario = harmless(&json!({ "workload": "register", "rate": 20 }), "1s");
    // No rule cuts a link, but nothing commits.
    scenario["rules"] = json!([{ "do": { "delay": "3s" }, "for": "1m" }]);
    scenario["require_steady_state"] = true.into();
    user.write("s.yaml", &scenario);
    let (code, said) =
        end(user.start("run s.yaml --attach URL --failover-within 2s --repeat 2 --out runs"));
    assert!(code == Some(2) && said.contains("all faults were ended after"), "{said}");
    let runs = std::fs::read_dir(user.path("runs")).expect("a directory").flatten();
    assert_eq!(runs.filter(|it| it.path().is_dir()).count(), 1, "{said}");
    user.assert_unharmed(&said);
}

#[test]
fn a_dry_run_changes_nothing_and_an_alarm_is_named() {
    let user = User::new(&[]);
    user.write("s.yaml", &harmless(&light(), "1s"));
    let before = user.post("maintenance/status", "{}");
    for (words, part) in [
        (&*format!("cut {ATTACH} --out out"), "after 8 s without a commit"),
        ("run s.yaml --attach URL", "at most 16 MB"),
        ("hunt etcd --attach URL --failover-within 20s", "after 20 s without a commit"),
    ] {
        let (code, said) = end(user.start(&format!("{words} --dry-run")));
        assert!(
            code == Some(0) && said.contains(part) && said.contains("a lease expires"),
            "{said}"
        );
        assert!(said.contains(": leader, healthy") && !said.contains("attached to"), "{said}");
        assert!(!user.path("runs").exists() && !user.path("out").exists(), "{said}");
    }
    assert_eq!(user.post("maintenance/status", "{}")["raftIndex"], before["raftIndex"]);
    user.assert_unharmed("the dry runs");

    user.raise_alarm();
    let (code, said) = end(user.start(&format!("cut {ATTACH} --dry-run")));
    assert!(code == Some(5) && said.contains("it has the alarm NOSPACE"), "{said}");
    let (code, said) = end(user.start(&format!("cut {ATTACH} --for 300ms --allow-degraded")));
    assert!(code == Some(0) && said.contains("NOSPACE") && said.contains(" active"), "{said}");
}

#[test]
fn an_alarm_just_before_the_end_is_reported() {
    let user = User::new(&[]);
    let rule = json!({ "name": "slow", "do": { "delay": "1ms" } });
    user.write("r.yaml", &json!({ "require_steady_state": true, "rules": [rule] }));
    let raftq = user.start_until_matched(&format!("--rules r.yaml {ATTACH}"));
    user.raise_alarm();
    raftq.signal(Signal::SIGINT).expect("it runs");
    let (code, said) = end(raftq);
    assert!(code == Some(2) && said.contains("it has the alarm NOSPACE"), "{said}");
}

#[test]
fn a_guess_does_not_override_the_users_settings() {
    let mut user = User::new(&[]);
    let (code, said) = end(user.start("cut --for 300ms --client-port 2479"));
    assert!(code == Some(4) && said.contains("found no cluster"), "{said}");
    user.env.push(("ETCDCTL_ENDPOINTS".into(), "http://127.0.0.1:2479".into()));
    let (code, said) = end(user.start("cut --for 300ms"));
    assert!(code == Some(4) && said.contains("but ETCDCTL_ENDPOINTS has"), "{said}");
    let (code, said) = end(user.start(&format!("cut --for 300ms {ATTACH}")));
    let result = Vec::from_iter(said.lines().filter(|line| !line.starts_with("raftq: ")));
    let (first, last) = (result[0], result[result.len() - 1]);
    assert!(first.contains(": the cut has ended") && last.contains(" new rules"), "{said}");
    assert!(result.len() <= 20, "{said}");
    assert!(code == Some(0) && said.contains("\"cut\" active"), "{said}");
}
