//! Rules about the current leader, with a real etcd cluster of which raftq sees only the packets:
//! it finds the leader by reading them.

use raftq_testkit::etcd::{Etcd, name};

use raftq_testkit::etcd_wire::{CALL, Left, Line, Wired, etcd, others};
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::time::Duration;

/// The time limit for a write that cannot succeed.
const LOST: Duration = Duration::from_secs(1);

const CUT: &str = "\
rules:
  - { name: cut the leader off, between: [leader, rest], do: drop, at: 200ms, for: 5m }
";

const SLOW: &str = "\
rules:
  - { name: slow leader, from: { leader: current }, do: { delay: 3ms } }
";

/// Checks that all nodes follow one leader, and have the value that was written.
fn all_is_well(etcd: &Etcd, key: &str) {
    assert_eq!(etcd.agree(key).as_deref(), Some("kept"), "{key}");
}

#[test]
fn a_leader_found_on_the_wire_is_cut_off_another_is_elected_and_it_heals() {
    let (etcd, old) = etcd();
    let term = etcd.term(old);
    let mut wired = Wired::to(&etcd, CUT);
    let bound = wired.raftq.await_line("as heard on the wire");
    let shown = format!("({} leads in term {term}, as heard on the wire)", name(old));
    assert!(bound.contains(&shown), "{shown}:\n{bound}");
    wired.raftq.await_active("cut the leader off");
    let new = etcd.next_leader(&others(old), term);
    wired.raftq.await_line(&format!("{} leads in term ", name(new)));
    assert!(etcd.write(old, "lost", "?", LOST).is_err(), "a leader that is cut off keeps nothing");
    etcd.write(new, "key", "kept", CALL).expect("the new leader has a majority");
    let left = wired.interrupt();
    left.ending.must_be_clean(0);
    assert_eq!(left.ending.of_rule("cut the leader off", "activations"), 1);
    for link in left.ending.json["links"].as_array().expect("links") {
        let cut = link["from"] == name(old).as_str() || link["to"] == name(old).as_str();
        assert_eq!(cut, link["dropped"].as_u64() > Some(0), "{} led: {link}", name(old));
    }
    let (_, elected, later) = left.next_leader(term);
    let elections = left.ending.json["wire"]["elections"].as_array().expect("elections");
    let mut leaders = elections.iter().map(|one| (one["term"].as_u64(), one["leader"].as_str()));
    let (first, second) = (name(old), name(elected));
    assert_eq!(leaders.next(), Some((Some(term), Some(first.as_str()))), "{}", left.ending);
    assert!(leaders.any(|one| one == (Some(later), Some(second.as_str()))), "{}", left.ending);
    all_is_well(&etcd, "key");
}

/// Pauses the leader until another one is reported. Returns the new leader and its term.
fn depose(etcd: &Etcd, wired: &mut Wired<'_>, term: u64) -> (usize, u64) {
    let (old, shown) = wired.await_leader(term - 1);
    assert_eq!(shown, term, "n{} leads", old + 1);
    etcd.cluster.pause(old).expect("it stands still");
    let elected = wired.await_leader(term);
    etcd.cluster.resume(old).expect("it goes on");
    assert_ne!(elected.0, old);
    elected
}

fn the_current_leader_is_followed(etcd: &Etcd) {
    let old = etcd.leader();
    let term = etcd.term(old);
    let mut wired = Wired::to(etcd, SLOW);
    etcd.write(old, "slow", "kept", CALL).expect("a write");
    depose(etcd, &mut wired, term);
    etcd.write(etcd.next_leader(&others(old), term), "slow", "kept", CALL).expect("a write");
    let left = wired.interrupt();
    left.ending.must_be_clean(0);
    let (from, new, _) = left.next_leader(term);
    assert_ne!(old, new);
    let slowed = left.by_rule("slow leader");
    assert!(slowed.iter().all(|line| line.verdict() == "delay"), "{slowed:?}");
    let (before, after): (Vec<&Line>, Vec<&Line>) =
        slowed.into_iter().partition(|line| line.at < from);
    assert!(!before.is_empty() && before.iter().all(|line| line.node("from") == old));
    // The rule already acts on the first packet of the new leader, which is the one that reveals
    // it.
    assert!(!after.is_empty() && after.iter().all(|line| line.node("from") == new));
    assert_eq!(after[0].at, from, "{}", after[0].it);
    all_is_well(etcd, "slow");
}

/// The name of the rule in the shipped file.
const RULE: &str = "cut the new leader off";

/// The shipped rule, but its cut lasts until raftq is ended.
fn first_entry() -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("rules/first-entry.yaml");
    let text = fs::read_to_string(path).expect("the rules");
    let (_, rules) = text.split_once("\nrules:").expect("rules");
    assert!(rules.contains("for: 5s"), "{rules}");
    format!("rules:{}", rules.replace("for: 5s", "for: 5m"))
}

fn a_new_leader_is_cut_off_with_its_first_entry(etcd: &Etcd) {
    let old = etcd.leader();
    let term = etcd.term(old);
    let mut wired = Wired::to(etcd, &first_entry());
    let (victim, its_term) = depose(etcd, &mut wired, term);
    wired.raftq.await_active(RULE);
    let heir = etcd.next_leader(&others(victim), its_term);
    etcd.write(heir, "first", "kept", CALL).expect("the next leader has a majority");
    let left = wired.interrupt();
    left.ending.must_be_clean(0);
    assert_eq!(left.ending.of_rule(RULE, "activations"), 1, "{}", left.ending);
    in_that_order(&left, term, (victim, its_term));
    all_is_well(etcd, "first");
}

/// Checks the order: a node is elected, sends its first entry, is cut off, and another one is
/// elected.
fn in_that_order(left: &Left, term: u64, (victim, its_term): (usize, u64)) {
    let (led, elected, elected_in) = left.next_leader(term);
    assert_eq!((elected, elected_in), (victim, its_term), "{}", left.ending);
    let cut = left.by_rule(RULE);
    let first = cut[0];
    let entry = left.within(first);
    let brings = |line: &Line| {
        line.is("append_entries") && line.number("entries") > 0 && line.number("term") == its_term
    };
    assert!(entry.iter().any(|line| brings(line)), "{}: {entry:?}", first.it);
    let all = left.judged(brings);
    assert_eq!(all[0].at, first.at, "it is cut off with its first one");
    let (next, another, next_term) = left.next_leader(its_term);
    assert_ne!(another, victim);
    assert!(led <= first.at && first.at < next);
    let of_it = |line: &&Line| {
        let ends = [&line.it["from"], &line.it["to"]];
        (first.at..next).contains(&line.at) && ends.contains(&&name(victim).into())
    };
    let of_it = left.trace.iter().filter(of_it);
    // The batch with this time may start with earlier packets.
    let passed = of_it.filter(|line| line.verdict() != "drop" && line.at > first.at);
    assert_eq!(passed.map(|line| &line.it).collect::<Vec<_>>(), Vec::<&Value>::new(), "passed");
    let at = |words: &str| left.ending.stderr.find(words).expect("it is reported");
    let order = [
        at(&format!("{} leads in term {its_term}", name(victim))),
        at(&format!("rule \"{RULE}\" active")),
        at(&format!("{} leads in term {next_term}", name(another))),
    ];
    assert!(order.is_sorted(), "{}", left.ending.stderr);
}

#[test]
fn rules_follow_elections() {
    let (etcd, _) = etcd();
    the_current_leader_is_followed(&etcd);
    a_new_leader_is_cut_off_with_its_first_entry(&etcd);
}
