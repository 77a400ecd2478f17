//! A restart wipes a group in memory, and no other.

use super::super::{ALARMS_MAX, Invariant};
use super::watch_with;
use crate::wire::protocols::nats;

const MEMORY: &str = "S-R3M-x";

fn in_group(group: &str, script: &str) -> String {
    let line =
        |it: &str| if it.contains('>') { format!("{it} in {group}\n") } else { format!("{it}\n") };
    script.split("; ").map(line).collect()
}

fn violated(script: &str) -> Vec<Invariant> {
    watch_with(script, nats::PROTOCOL.quirks).alarms().iter().map(|it| it.invariant).collect()
}

/// A leader with an empty log follows one that has committed.
fn lost(between: &str) -> String {
    format!("n1>n2 append 2 at 1/1 + 2/2a commit 2; {between}; n2>n3 vote 3 last 0/0; n2>n3 beat 3")
}

#[test]
fn only_a_group_in_memory_may_lose_its_log() {
    for restart in ["end n2; start n2", "start n1; start n2; start n3", "replace n2"] {
        for group in [MEMORY, "C-R5M-x"] {
            assert_eq!(violated(&in_group(group, &lost(restart))), []);
        }
        for group in ["S-R3F-x", "C-R3F-M-x", "_meta_"] {
            assert_eq!(violated(&in_group(group, &lost(restart))), [Invariant::LeaderCompleteness]);
        }
    }
}

#[test]
fn it_must_keep_what_no_member_has_lost() {
    for script in [lost(""), lost("start n4"), format!("n1>n2 beat 1; start n2; {}", lost(""))] {
        assert_eq!(violated(&in_group(MEMORY, &script)), [Invariant::LeaderCompleteness]);
    }
    let own = "n1>n2 append 2 at 1/1 + 2/2a; start n2; n1>n2 append 2 at 1/1 + 2/2b";
    assert_eq!(violated(&in_group(MEMORY, own)), [Invariant::LogMatching]);
}

#[test]
fn its_losses_leave_room_for_the_alarms_of_other_groups() {
    let groups = (0..=ALARMS_MAX).map(|i| format!("S-R3M-{i}")).chain(["S-R3F-x".into()]);
    let script: String = groups.map(|group| in_group(&group, &lost("start n2"))).collect();
    assert_eq!(violated(&script), [Invariant::LeaderCompleteness]);
}
