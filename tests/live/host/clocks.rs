//! Wrong clocks, as a program reads them.

use super::Host;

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
