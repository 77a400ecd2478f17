//! Progress with the members of the moment, and faults that raftq must not blame the system for.

use super::EMBEDDED;
use raftq_testkit::experiment::run_text;

#[test]
fn progress_counts_the_members_of_the_moment_and_covers_a_kill() {
    let rules = "\
rules:
  - { node: [n4, n5], do: remove, at: 0s }
  - { node: n1, do: kill, at: 4s, for: 7s }
progress: { within: 6s }
";
    let ran = run_text(&format!("{EMBEDDED}{rules}"), &["--nodes", "5"]);
    assert_eq!(ran.check("progress"), "holds", "{}", ran.said());
    assert!(ran.detail("progress").contains("majority (n2, n3)"), "{}", ran.said());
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
    assert!(ran.detail("progress").contains("raftq itself slowed down"), "{}", ran.said());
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
    assert!(ran.detail("lock").contains("run fast"), "{}", ran.said());
}
