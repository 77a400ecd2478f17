//! Failovers as the messages and the nodes' reports show them.

use super::*;
use Measured::{MoreThan, NotMeasured, Took};
use raftq_harness::system::NodeStatus;
use raftq_results::failover::Application;

fn s(seconds: u64) -> Nanos {
    Nanos::from_secs(seconds)
}

fn tracker() -> Tracker {
    Tracker::new(["a", "b", "c"].map(|name| (name.to_owned(), false)).into())
}

/// Each node reports its leader, without a term, as those of Vault do. `-` is no leader, and `?`
/// no response.
fn report(tracker: &mut Tracker, t: u64, leaders: &str) {
    let sample = |(own, leader): (char, char)| {
        let (leads, named) = (own == leader, (leader != '-').then(|| leader.to_string()));
        let status = NodeStatus { leads, leader: named, ..NodeStatus::default() };
        Sample { status: (leader != '?').then_some((s(t), status)), ..Sample::default() }
    };
    tracker.observe(s(t), "abc".chars().zip(leaders.chars()).map(sample).collect());
}

fn see(tracker: &mut Tracker, t: u64, rule: &str, fact: Fact) {
    let nodes = vec!["a".into()];
    tracker.see(&Happened { nodes, ..Happened::rule(s(t), rule, "").with(Some(fact)) });
}

const ENDED: Fact = Fact::Ended { matched: 1, acted: 1, leaked: 0, cut_short: false };

#[test]
fn reports_without_terms_show_a_failover() {
    let mut tracker = tracker();
    report(&mut tracker, 0, "aaa");
    tracker.begin(s(1), "cut", vec!["a".into()], true);
    report(&mut tracker, 3, "a-a");
    assert_eq!(tracker.unreplaced_leader(), Some("a"));
    report(&mut tracker, 5, "abb");
    assert_eq!(tracker.unreplaced_leader(), None);
    see(&mut tracker, 11, "cut", ENDED);
    assert_eq!(tracker.missing(), ["a", "b", "c"], "their reports are from before the end");
    report(&mut tracker, 12, "abb");
    assert_eq!(tracker.missing(), ["a"]);
    assert_eq!(tracker.rows(s(13), None, None)[0].all_back, MoreThan(2.0));
    report(&mut tracker, 14, "bbb");
    let outage = |from_s, to_s| Outage { from_s, to_s, ended: true };
    let outages = [outage(1.0, 2.0), outage(3.0, 8.0), outage(20.0, 29.0)];
    let expected = Failover {
        fault: "cut".into(),
        nodes: vec!["a".into()],
        old_leader: Some("a".into()),
        new_leader: Some("b".into()),
        start_s: 1.0,
        lasted: Took(10.0),
        noticed: Took(2.0),
        elected: Took(4.0),
        first_write: NotMeasured,
        later_write_outage: None,
        answered: Took(7.0),
        downtime: Took(5.0),
        all_back: Took(3.0),
    };
    assert_eq!(tracker.rows(s(30), None, Some(&outages)), [expected]);
}

#[test]
fn an_election_counts_once_and_only_for_the_fault_before_it() {
    let mut tracker = tracker();
    tracker.leads(s(0), 0, 2, false);
    report(&mut tracker, 0, "aaa");
    tracker.begin(s(1), "first", vec!["a".into()], true);
    tracker.leads(s(2), 1, 3, true);
    tracker.begin(s(2), "second", vec!["c".into()], true);
    see(&mut tracker, 2, "first", ENDED);
    report(&mut tracker, 3, "abb");
    let rows = tracker.rows(s(4), None, None);
    assert_eq!([rows[0].elected, rows[1].elected], [Took(1.0), Measured::None]);
    assert_eq!([rows[0].all_back, rows[1].lasted], [NotMeasured, MoreThan(2.0)]);
}

#[test]
fn a_kill_lasts_until_its_node_is_started() {
    let mut tracker = tracker();
    let done = |action: &str| Fact::Done {
        action: action.into(),
        undo: false,
        failed: false,
        missed: false,
        disk: None,
    };
    report(&mut tracker, 0, "aaa");
    see(&mut tracker, 1, "kill", Fact::Ordered { action: "kill".into(), undo: false });
    see(&mut tracker, 1, "kill", ENDED);
    see(&mut tracker, 1, "kill", done("kill"));
    report(&mut tracker, 2, "?cc");
    see(&mut tracker, 4, "again", Fact::Ordered { action: "start".into(), undo: false });
    tracker.ended_early(s(5), "kill", "a".into());
    see(&mut tracker, 5, "again", done("start"));
    report(&mut tracker, 6, "ccc");
    let writes = Writes { succeeded: vec![(0.5, 0.6), (1.0, 4.0), (2.0, 2.5)], outages: vec![] };
    let [row] = &tracker.rows(s(9), Some(&writes), None)[..] else { panic!("{tracker:?}") };
    let times = [row.lasted, row.elected, row.first_write, row.all_back];
    assert_eq!(times, [Took(4.0), Took(1.0), Took(1.5), Took(1.0)]);
}

#[test]
fn a_pause_outlasts_a_start_but_not_a_restart() {
    let mut tracker = tracker();
    for (t, action, undo) in [(1, "pause", false), (2, "start", false), (8, "pause", true)] {
        if undo {
            tracker.ended_early(s(4), "pause", "a".into());
        }
        see(&mut tracker, t, action, Fact::Ordered { action: action.into(), undo });
        let done =
            Fact::Done { action: action.into(), undo, failed: false, missed: false, disk: None };
        see(&mut tracker, t, action, done);
    }
    let [row] = &tracker.rows(s(9), None, None)[..] else { panic!("{tracker:?}") };
    assert_eq!(row.lasted, Took(3.0));
}

#[test]
fn the_first_write_is_that_of_the_failover_and_not_that_after_healing() {
    let mut tracker = tracker();
    tracker.begin(s(2), "cut", vec!["a".into()], true);
    see(&mut tracker, 6, "cut", ENDED);
    let outage = |from_s, to_s| Outage { from_s, to_s, ended: true };
    let writes = Writes { succeeded: vec![], outages: vec![outage(2.0, 3.0), outage(7.0, 11.0)] };
    assert_eq!(tracker.rows(s(12), Some(&writes), None)[0].first_write, Took(1.0));
    assert_eq!(tracker.rows(s(12), Some(&writes), None)[0].later_write_outage, Some(Took(4.0)));
    tracker.begin(Nanos::from_millis(7_100), "next", Vec::new(), true);
    assert_eq!(tracker.rows(s(12), Some(&writes), None)[0].later_write_outage, None);
}

#[test]
fn a_leader_that_is_hit_just_after_its_election_is_the_old_one() {
    let mut tracker = tracker();
    report(&mut tracker, 0, "aaa");
    tracker.begin(Nanos::from_millis(900), "cut", vec!["b".into()], true);
    report(&mut tracker, 1, "bbb");
    report(&mut tracker, 3, "cbc");
    let row = &tracker.rows(s(4), None, None)[0];
    assert_eq!([&row.old_leader, &row.new_leader], [&Some("b".into()), &Some("c".into())]);
}

#[test]
fn a_node_that_never_had_a_leader_is_not_waited_for() {
    let mut tracker = tracker();
    report(&mut tracker, 0, "aa-");
    tracker.begin(s(1), "cut", vec!["a".into()], true);
    see(&mut tracker, 2, "cut", ENDED);
    report(&mut tracker, 3, "a--");
    assert_eq!(tracker.missing(), ["b"]);
}

#[test]
fn without_reports_a_member_is_back_with_a_message_in_the_leaders_term() {
    let mut tracker = tracker();
    let sent = |tracker: &mut Tracker, t, terms: [u64; 3]| {
        let sample = |term| Sample { messages: t, term: Some(term), ..Sample::default() };
        tracker.observe(s(t), terms.map(sample).into());
    };
    tracker.leads(s(0), 0, 2, false);
    tracker.begin(s(1), "cut", vec!["a".into()], true);
    tracker.leads(s(2), 1, 3, true);
    see(&mut tracker, 3, "cut", ENDED);
    sent(&mut tracker, 4, [2, 3, 3]);
    sent(&mut tracker, 5, [3, 3, 3]);
    assert_eq!(tracker.rows(s(9), None, None)[0].all_back, Took(2.0));
}

/// The downtime of the first fault, if the application had this outage with `failed` requests.
fn downtime(tracker: &Tracker, (from_s, to_s): (f64, f64), failed: u64) -> Measured {
    let outages = vec![Outage { from_s, to_s, ended: true }];
    let faults = tracker.rows(s(99), None, Some(&outages));
    let application = Some(Application { failed, outages, ..Application::default() });
    let mut all = Failovers { faults, left_out: 0, application };
    tracker.mark_unrecovered(&mut all);
    let is_marked = all.application.is_some_and(|it| it.unrecovered == [0]);
    assert_eq!(is_marked, matches!(all.faults[0].downtime, MoreThan(_)));
    all.faults[0].downtime
}

#[test]
fn a_downtime_that_lasts_until_healing_is_a_lower_bound() {
    for (end, outage, failed, expected) in [
        (10, (0.0, 13.0), 9, MoreThan(13.0)),
        (10, (8.0, 10.5), 0, MoreThan(2.5)),
        (10, (0.0, 9.5), 9, Took(9.5)),
        (10, (9.75, 10.25), 1, Took(0.5)),
        (10, (11.0, 13.0), 9, Took(2.0)),
        (1, (0.375, 1.125), 5, MoreThan(0.75)),
        (1, (0.375, 1.125), 0, Took(0.75)),
    ] {
        let mut tracker = tracker();
        tracker.begin(s(0), "cut", vec!["a".into()], true);
        see(&mut tracker, end, "cut", ENDED);
        assert_eq!(downtime(&tracker, outage, failed), expected, "{outage:?}");
    }
}

#[test]
fn the_healing_of_a_node_begins_with_its_order_and_some_faults_have_none() {
    let act = |tracker: &mut Tracker, t, action: &str, undo| {
        see(tracker, t, "it", Fact::Ordered { action: action.into(), undo });
        see(
            tracker,
            t + 2,
            "it",
            Fact::Done { action: action.into(), undo, failed: false, missed: false, disk: None },
        );
    };
    let (mut paused, mut replaced) = (tracker(), tracker());
    act(&mut paused, 0, "pause", false);
    act(&mut paused, 5, "pause", true);
    assert_eq!(downtime(&paused, (0.0, 6.0), 1), MoreThan(6.0));
    act(&mut replaced, 0, "replace", false);
    assert_eq!(downtime(&replaced, (0.0, 6.0), 1), Took(6.0));
}

#[test]
fn a_fault_does_not_end_before_its_start() {
    let mut tracker = tracker();
    report(&mut tracker, 0, "aaa");
    tracker.begin(s(5), "kill", vec!["a".into()], true);
    tracker.heal(s(3));
    assert_eq!(tracker.rows(s(9), None, None)[0].lasted, MoreThan(4.0));
}
