//! Wrong clocks, as a program reads them.

use super::{Dialogue, Host, request};
use raftq_core::rules::host_faults::Request;
use std::process::Command;

fn must_be_near(read: f64, expected: f64, within: f64) {
    assert!((read - expected).abs() < within, "{read} instead of {expected}");
}

#[test]
fn a_jump_shows_in_every_function_and_in_new_processes() {
    let mut host = Host::new(None);
    let [wall, monotonic] = ["ahead()", "ahead(time.monotonic)"].map(|it| host.node.number(it));
    host.begin("{ clock: { jump: -1h } }");
    for clock in [
        "time.time",
        "of_libc",
        "lambda: libc.time(None)",
        "lambda: int(subprocess.getoutput('date +%s'))",
    ] {
        must_be_near(host.node.number(&format!("ahead({clock})")), wall - 3600.0, 2.0);
    }
    must_be_near(host.node.number("ahead(time.monotonic)"), monotonic, 0.05);
    host.restart(None);
    must_be_near(host.node.number("first"), wall - 3600.0, 0.05);
    assert_eq!(host.end(), "");
    must_be_near(host.node.number("ahead()"), wall, 0.05);
    assert_eq!(host.node.ask("b'TracerPid:\\t0' in read('/proc/self/status')"), true);
}

#[test]
fn a_clock_drifts_and_flickers() {
    let mut host = Host::new(None);
    for (drift, gained) in [("20%", 0.2), ("-50%", -0.5)] {
        host.begin(&format!("{{ clock: {{ drift: {drift} }} }}"));
        let rate =
            "(before := ahead(), t := took(lambda: time.sleep(1)), (ahead() - before) / t)[2]";
        must_be_near(host.node.number(rate), gained, 0.1);
        host.end();
    }
    host.begin("{ clock: { strobe: { by: 100s, every: 5ms } } }");
    let seen = "sorted({round(ahead() - first) for _ in range(200) if not time.sleep(0.002)})";
    assert_eq!(host.node.ask(seen), serde_json::json!([0, 100]));
}

#[test]
fn the_monotonic_clock_stays_ahead_and_sleeps_take_their_time() {
    let mut host = Host::new(None);
    let before = host.node.number("ahead(time.monotonic)");
    host.begin("{ clock: { jump: +30s, which: monotonic } }");
    must_be_near(host.node.number("ahead() - first"), 0.0, 0.05);
    must_be_near(host.node.number("ahead(time.monotonic)"), before + 30.0, 0.05);
    host.end();
    must_be_near(host.node.number("ahead(time.monotonic)"), before + 30.0, 0.05);
    assert!((0.1..20.0).contains(&host.node.number("took(lambda: time.sleep(0.1))")));
}

#[test]
fn a_direct_system_call_is_corrected_and_reported() {
    let mut host = Host::new(None);
    host.begin("{ clock: { jump: +30s } }");
    must_be_near(
        host.node.number("[ahead(of_kernel) for _ in range(100)][-1] - first"),
        30.0,
        0.05,
    );
    assert!(host.end().contains("had to correct clock_gettime"));
}

/// The ways to wait until a time, in `node.py`.
const WAITS: [&str; 3] = ["by_futex", "by_futex_waitv", "by_lock_pi"];
const TIMERS: [&str; 3] = ["by_timerfd", "by_timer", "by_io_uring"];

/// With the right time the wait would end at once, or after the jump of 100 s.
fn must_take_its_time(host: &mut Host, wait: &str, clock: &str) {
    let took = host.node.number(&format!("took(lambda: {wait}({clock}, 0.1))"));
    assert!((0.099..50.0).contains(&took), "{wait} on {clock}: {took}");
}

#[test]
fn every_wait_is_corrected_also_a_late_one_after_the_fault() {
    let mut host = Host::new(None);
    host.begin("{ clock: { jump: +100s, which: monotonic } }");
    host.node.ask("len([(time.monotonic(), os.getppid()) for _ in range(1500)])");
    must_take_its_time(&mut host, "by_futex", "MONOTONIC");
    assert!(host.end().contains("had to correct futex"));
    host.restart(None);
    host.node.ask("len([os.getppid() for _ in range(1500)])");
    for wait in WAITS.iter().chain(&TIMERS) {
        must_take_its_time(&mut host, wait, "MONOTONIC");
    }
    assert_eq!(host.try_end(), Ok(None), "nothing was missed after the fault");
    for jump in ["+100s", "-100s"] {
        host.begin(&format!("{{ clock: {{ jump: {jump} }} }}"));
        for wait in WAITS {
            must_take_its_time(&mut host, wait, "WALL");
        }
        assert!(host.end().contains("futex, futex_waitv"));
    }
}

#[test]
fn a_timer_on_the_wall_clock_is_corrected_and_fails_the_fault() {
    let mut host = Host::new(None);
    let jump = "{ clock: { jump: +100s } }";
    host.begin(jump);
    must_take_its_time(&mut host, "by_timerfd", "MONOTONIC");
    // 1 ns means "now".
    host.node.ask("len(os.read(timerfd(WALL, buffer('16xqq', 0, 1)), 8))");
    host.end();
    for (wait, call) in TIMERS.iter().zip(["timerfd_settime", "timer_settime", "io_uring_enter"]) {
        host.begin(jump);
        must_take_its_time(&mut host, wait, "WALL");
        let why = host.try_end().expect_err(wait);
        assert!(why.contains(&format!("a time of the wall clock ({call})")), "{why}");
    }
    host.node.ask("timerfd(WALL, deadline(WALL, 1000, 16))");
    host.begin(jump);
    assert!(host.try_end().expect_err("it was set before").contains("timerfd_settime"));
}

#[test]
fn a_jump_reaches_a_thread_that_already_waits() {
    let mut host = Host::new(None);
    for (clock, which) in [("WALL", "wall"), ("MONOTONIC", "monotonic")] {
        host.node.ask(&format!("lasts(it := start(lambda: by_futex({clock}, 1000)), 0)"));
        host.begin(&format!("{{ clock: {{ jump: +1h, which: {which} }} }}"));
        assert_eq!(host.node.ask("lasts(it, 50)"), false, "{clock}");
        host.end();
    }
}

#[test]
fn a_wait_lasts_while_the_wall_clock_is_behind() {
    let mut host = Host::new(None);
    // Both threads wait until the same time in memory.
    let both = "[start(lambda: by_futex(WALL, 0, until)) for _ in 'ab']";
    host.node.ask(&format!("len(raw := (until := deadline(WALL, 3)).raw) + len(both := {both})"));
    host.begin("{ clock: { jump: -1h } }");
    assert_eq!(host.node.ask("lasts(both[0], 3.5) and lasts(both[1], 0)"), true);
    host.end();
    assert_eq!(host.node.ask("lasts(both[0], 50) or lasts(both[1], 50)"), false);
    assert_eq!(host.node.ask("until.raw == raw"), true);
}

#[test]
fn a_strobe_ends_a_wait() {
    let mut host = Host::new(None);
    host.begin("{ clock: { strobe: { by: 1h, every: 200ms } } }");
    let right = "buffer('qq', int(first + right()) + 100, 0)";
    let waits =
        format!("took(lambda: [(time.sleep(0.25), by_futex(WALL, 0, {right})) for _ in 'abc'])");
    assert!(host.node.number(&waits) < 50.0);
}

#[test]
fn the_raw_clock_follows_the_monotonic_one_and_never_goes_back() {
    let mut host = Host::new(None);
    let raw = "ahead(lambda: time.clock_gettime(time.CLOCK_MONOTONIC_RAW))";
    let before = host.node.number(raw);
    host.begin("{ clock: { jump: +30s, which: monotonic } }");
    must_be_near(host.node.number(raw), before + 30.0, 0.05);
    assert!(host.end().contains("also read CLOCK_BOOTTIME"));
    must_be_near(host.node.number(raw), before + 30.0, 0.05);
}

#[test]
fn a_fault_that_does_not_reach_the_program_says_so() {
    let mut host = Host::new(None);
    host.begin("{ clock: { jump: +30s } }");
    assert_eq!(host.end(), "it has not read the wall clock");
    host.begin("{ clock: { jump: +30s } }");
    host.node.ask("time.clock_gettime(time.CLOCK_TAI)");
    assert!(host.try_end().expect_err("it is right").contains("it reads CLOCK_TAI"));
    host.begin("{ clock: { jump: +30s, which: monotonic } }");
    host.end();
    host.node.ask("ring(flags=2)[0]");
    assert!(host.try_end().expect_err("its timeouts cannot be seen").contains("SQPOLL"));
}

#[test]
fn a_late_wait_of_a_go_program_is_found_while_it_lasts() {
    // It has the note of Go's linker, and waits as a C library in a Go program would.
    let source = r#"#include <stdio.h>
        #include <time.h>
        #include <unistd.h>
        __attribute__((section(".note.go.buildid"), used, aligned(4)))
        static const struct { int sizes[3]; char name[4]; } note = { { 4, 0, 4 }, "Go" };
        int main(void) {
            struct timespec until;
            for (setbuf(stdout, NULL); getchar() != EOF; puts("1")) {
                for (int i = 0; i < 2000; i++) getppid();
                clock_gettime(CLOCK_MONOTONIC, &until);
                until.tv_sec += 1;
                clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL);
            }
        }"#;
    let mut host = Host::new(None);
    let (file, binary) = (host.directory.path().join("go.c"), host.directory.path().join("go"));
    std::fs::write(&file, source).expect("a file");
    assert!(Command::new("gcc").arg(file).arg("-o").arg(&binary).status().expect("gcc").success());
    host.node.0.kill().and_then(|()| host.node.0.wait()).expect("it ends");
    host.node = Dialogue::start(&mut Command::new(binary));
    request(&mut host.helper, &Request::Adopt(vec![host.node.0.id()])).expect("it is adopted");
    host.begin("{ clock: { jump: +100s, which: monotonic } }");
    let began = raftq_common::clock::now();
    assert_eq!(host.node.ask(""), 1);
    assert!((1..50).contains(&raftq_common::clock::since(began).as_secs()));
    // Its reading of the clock was not watched.
    assert_eq!(host.end(), "raftq had to correct clock_nanosleep");
}
