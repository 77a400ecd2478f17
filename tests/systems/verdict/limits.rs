//! Limits on elections, progress with the members of the moment, and faults that raftq must not
//! blame the system for.

use super::{EMBEDDED, detail, exceeds_limit};
use raftq_testkit::experiment::run_text;

#[test]
fn a_follower_that_returns_causes_an_election_without_pre_vote() {
    let scenario = "
cluster: { adapter: etcd }
load: { workload: register, clients: 1, rate: 10 }
nodes: { victim: random 1 of followers }
rules: [{ between: [victim, rest], do: { drop: { heal: reset } }, at: 0s, for: 5s }]
settle: 500ms
elections: { at_most: 0 }
";
    exceeds_limit(&run_text(scenario, &[]), "elections", "the term grew");
    let with_pre_vote = run_text(scenario, &["--adapter", "etcd:v3.5"]);
    let is_starved = detail(&with_pre_vote, "elections").contains("host stood still");
    let expected = if is_starved { "undecided" } else { "holds" };
    assert_eq!(with_pre_vote.check("elections"), expected, "{}", with_pre_vote.said());
}

#[test]
fn progress_counts_the_members_of_the_moment_and_covers_a_kill() {
    let rules = "\
rules:
  - { node: [n4, n5], do: remove, at: 0s }
  - { node: n1, do: kill, at: 4s, for: 7s }
progress: { within: 6s }
";
    let ran = run_text(&format!("{EMBEDDED}{rules}"), &["--nodes", "5"]);
    assert_ne!(ran.check("progress"), "violated", "{}", ran.said());
    assert!(detail(&ran, "progress").contains("majority (n2, n3)"), "{}", ran.said());
}

#[test]
fn progress_is_undecided_if_raftq_delays_the_links_that_are_left() {
    let rules = "\
rules:
  - { between: [n1, n2], do: drop, at: 0s, for: 3s, optional: true }
  - { do: { delay: 2s }, at: 0s, for: 3s }
progress: { within: 1s }
";
    let ran = run_text(&format!("{EMBEDDED}{rules}"), &[]);
    assert_eq!(ran.check("progress"), "undecided", "{}", ran.said());
    assert!(detail(&ran, "progress").contains("raftq itself slowed down"), "{}", ran.said());
}

#[test]
fn leases_under_a_fast_clock_are_undecided() {
    // No lock is released, so that the jump meets a lease and a renewal notices its end.
    let scenario = "
cluster: { adapter: etcd }
load: { workload: lock, clients: 2, keys: 2, rate: 20, timeout: 2s, mix: { renew: 1 } }
rules:
  - { name: ahead, node: leader, do: { clock: { jump: +10s, which: both } }, at: 1s, for: 2s }
settle: 1s
";
    let ran = run_text(scenario, &[]);
    assert_eq!((ran.code, ran.check("lock").as_str()), (Some(2), "undecided"), "{}", ran.said());
    assert!(detail(&ran, "lock").contains("run fast"), "{}", ran.said());
}
