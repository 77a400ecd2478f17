//! The report of a cut with a probe says how long the application was down.

use crate::browser::{ask, browse, complaints, open};
use crate::reports::{S, holding};
use raftq_report::page::page;
use raftq_report::story::{Downtime, Story};
use serde_json::{from_value, json};
use std::path::Path;

/// A cut without a check, of an application that does not fail over.
fn cut() -> Story {
    let mut story = holding();
    story.verdict.findings.clear();
    for (i, node) in story.nodes.iter_mut().enumerate() {
        node.name = format!("consul-server{i}.consul.production.svc.cluster.local");
    }
    let [took, more] = ["took", "more_than"].map(|is| json!({ "is": is, "seconds": 3.0 }));
    let failovers = json!({
        "faults": [{
            "fault": "<b>cut", "nodes": [], "start_s": 1.0, "lasted": took, "noticed": took,
            "elected": took, "first_write": { "is": "not_measured" }, "answered": more,
            "downtime": more, "all_back": took,
        }],
        "application": {
            "probe": "<i>app", "timeout_s": 1.0, "requests": 9, "failed": 3, "downtime_s": 3.0,
            "is_down": false, "unobserved_s": 0.1, "unrecovered": [0],
            "outages": [{ "from_s": 1.0, "to_s": 4.0, "ended": true }],
        },
    });
    story.verdict.failovers = from_value(failovers).expect("failovers");
    story.downtimes = Some(vec![Downtime { from: S, to: 4 * S, ended: true, unrecovered: true }]);
    story
}

#[test]
fn the_page_begins_with_the_downtime_and_has_a_lane_for_the_application() {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("downtime.html");
    std::fs::write(&path, page(&cut())).expect("a page");
    browse(async |client| {
        open(&client, &path).await;
        for (selector, words) in [
            (".verdict", "Application down for >3.00 s"),
            (".verdict", "did not recover during the fault"),
            (".verdict", "Probed with <i>app"),
            ("#verdict", "Not checked"),
            ("#failovers tbody tr", "<b>cut\t3.00\t3.00\t3.00\tn/a\t>3.00\t>3.00\t3.00"),
            (".glance", "The application was down for >3"),
        ] {
            let text =
                ask(&client, &format!("document.querySelector('{selector}').innerText")).await;
            assert!(text.as_str().is_some_and(|it| it.contains(words)), "{words}: {text}");
        }
        // A click on a time draws the timeline again.
        let drawn = "(texts => { \
            document.getElementById('timeline-canvas').getContext('2d').fillText = \
              text => texts.push(text); \
            document.querySelector('.glance section:last-child .time').click(); \
            return texts; })([])";
        let drawn = ask(&client, drawn).await.to_string();
        for words in ["Application", "down >3", "server0", "server1", "server2"] {
            assert!(drawn.contains(words), "{words}: {drawn}");
        }
        assert_eq!(complaints(&client).await, [""; 0]);
    });
}
