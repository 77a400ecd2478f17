//! Evaluates recorded sleeps, and checks that real threads are measured.

use super::sources::Reading;
use super::*;
use crate::clock::wait_for;

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

const MS: u64 = 1_000_000;

/// Both threads sleep 5 ms at a time, for `length` ms in total. `late` returns how late they wake
/// up at a given time.
fn sleeps(length: u64, late: impl Fn(u64) -> u64) -> LoadHistory {
    let mut course = LoadHistory::starting_at(ms(1_000)).counted_from(ms(1_000));
    for watcher in 0..WATCHERS {
        let mut at = 0;
        while at < length {
            let (due, woken) = (at + 5, at + 5 + late(at));
            course.woken(watcher, ms(1_000 + due), ms(1_000 + woken));
            at = woken;
        }
    }
    course
}

#[test]
fn on_an_idle_host_nothing_is_explained() {
    let idle = sleeps(3_000, |_| 0).within(0, 3_000 * MS);
    assert_eq!((idle.starved_ns, idle.latest_ns), (0, 0));
    assert!(!idle.explains(3_000 * MS, 250 * MS) && idle.explains(200 * MS, 250 * MS));
}

#[test]
fn a_long_wait_counts_where_it_was_and_nowhere_else() {
    let course = sleeps(3_000, |at| if at == 1_000 { 800 } else { 0 });
    let all = course.within(0, 3_000 * MS);
    assert_eq!((all.starved_ns, all.latest_ns), (800 * MS, 800 * MS));
    assert_eq!(course.within(0, 900 * MS).starved_ns, 0);
    let part = course.within(1_000 * MS, 1_400 * MS);
    assert!((380 * MS..=400 * MS).contains(&part.starved_ns), "{part:?}");
    assert_eq!(part.latest_ns, 800 * MS);
}

#[test]
fn a_gap_much_longer_than_the_starvation_is_not_explained() {
    // Threads wait 2 ms of every 7 ms, so the host is busy but not starved.
    let busy = sleeps(4_000, |at| if at % 4 == 0 { 2 } else { 0 }).within(0, 4_000 * MS);
    assert!(!busy.explains(4_000 * MS, 250 * MS), "{busy:?}");
    let starved = sleeps(4_000, |_| 20).within(0, 4_000 * MS);
    assert!(starved.explains(4_000 * MS, 800 * MS), "{starved:?}");
    assert!(!starved.explains(4_000 * MS, 799 * MS), "only 3.2 s were lost");
}

#[test]
fn the_kernels_counters_are_reported_for_the_requested_span() {
    let mut course = sleeps(2_000, |_| 15);
    for i in 0..=10 {
        let at = ms(1_000 + 200 * i);
        let (host, stolen) = (Some(ms(100 * i)), ms(10 * i));
        course.read(at, Reading { host, group: None, stolen });
    }
    let starved = course.within(500 * MS, 1_500 * MS);
    let pressure = starved.pressure_ns.expect("it was read");
    assert!(pressure.abs_diff(500 * MS) < MS, "{pressure}");
    let message = starved.to_string();
    assert!(
        message.contains("of these 1.0 s") && message.contains("CPU pressure 50 %"),
        "{message}"
    );
    let without = sleeps(100, |_| 15).within(0, 100 * MS).to_string();
    assert!(without.ends_with("reports no CPU pressure"), "{without}");
}

#[test]
fn pressure_explains_a_delay_only_of_nodes_whose_processes_are_not_visible() {
    let mut course = sleeps(2_000, |_| 0);
    for i in 0..=10 {
        let reading = Reading { host: Some(ms(190 * i)), group: None, stolen: ms(0) };
        course.read(ms(1_000 + 200 * i), reading);
    }
    let explains =
        |course: &LoadHistory| course.within(0, 2_000 * MS).explains(2_000 * MS, 200 * MS);
    assert!(!explains(&course));
    course.counts_pressure = true;
    assert!(explains(&course));
}

#[test]
fn real_threads_are_measured() {
    let watch = Watch::start().expect("it starts");
    let (from, read) = (now(), || watch.course().has_readings().then_some(()));
    wait_for("a reading", ms(20_000), ms(5), read).expect("it comes");
    let seen = watch.within(from, now());
    assert!(seen.of_ns > 0 && seen.starved_ns <= seen.of_ns, "{seen:?}");
}

#[test]
fn a_visible_node_is_measured_itself_and_its_exit_is_seen() {
    let mut node = std::process::Command::new("sleep").arg("60").spawn().expect("a process");
    let (mut watch, pid) = (Watch::start().expect("it starts"), node.id());
    watch.follow_nodes(2, move |i| if i == 0 { vec![pid] } else { Vec::new() }).expect("a thread");
    let is_measured = || (!watch.course().counts_pressure).then_some(());
    let measured = wait_for("a reading", ms(20_000), ms(5), is_measured);
    let had_exited = watch.has_exited(0);
    node.kill().expect("it runs");
    node.wait().expect("it ends");
    assert!(measured.is_ok() && !had_exited);
    wait_for("the exit", ms(20_000), ms(5), || watch.has_exited(0).then_some(())).expect("it");
    assert!(!watch.has_exited(1), "it was never seen");
}
