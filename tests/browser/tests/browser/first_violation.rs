//! A result leads to the cause: it begins with the earliest violation, and has the logs.

use crate::browser::{ask, browse, complaints, open};
use raftq_testkit::experiment::{RAFTQ, root, start_text};
use std::process::Command;

const PANIC: &str = "IndexError: entry 7 is not in the log";

#[test]
fn the_panic_of_a_node_is_on_the_first_screen_and_leads_to_the_logs_of_all_nodes() {
    let scenario = format!(
        "cluster: {{ adapter: '{}', optional: any }}
load: {{ workload: register, clients: 1, keys: 1, rate: 10, timeout: 5s }}
warm_up: 200ms
settle: 200ms
lasts: 10s
recovers_within: 2s
rules: [{{ name: nap, node: n2, do: pause, at: 0s, for: 100ms }}]
",
        root().join("tests/systems/verdict/flawed.yaml").display()
    );
    let mut run = start_text(&scenario, &[]);
    run.await_word("n2 resumed");
    // A rule that made this file would excuse the exit.
    let data = run.processes().into_iter().find_map(|pid| {
        let command = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).ok()?;
        let mut words = command.split('\0').skip_while(|word| !word.ends_with("flawed.py")).skip(1);
        let (name, data) = (words.next()?, words.next()?);
        (name == "n3").then(|| format!("/proc/{pid}/root{data}/panics"))
    });
    std::fs::write(data.expect("n3 runs"), "").expect("a file");
    let ran = run.ends();
    assert_eq!(ran.code, Some(1), "{}", ran.said());
    let first = ran.stdout.find("\nFirst violation: processes at ").expect(&ran.stdout);
    let (lead, _) = ran.stdout[first..].split_once("\nChecked").expect("the checks come later");
    for words in ["n3 exited", PANIC, "\"nap\": pause n2, until "] {
        assert!(lead.contains(words), "{words}: {lead}");
    }
    assert_eq!(ran.summary()["panics"][0]["node"], "n3");

    // The commands work from any directory, also if raftq is not installed.
    let moved = ran.out.with_file_name("a run's $copy");
    std::fs::rename(&ran.out, &moved).expect("another name");
    assert!(Command::new(RAFTQ).arg("report").arg(&moved).output().expect("it").status.success());
    let (time, page) = (lead.lines().nth(1).expect("a title"), moved.join("report.html"));
    let (_, time) = time.split_once(" at ").expect("a time");
    browse(async |client| {
        open(&client, &page).await;
        let text = async |selector: &str| {
            let text = format!("document.querySelector('{selector}').innerText");
            ask(&client, &text).await.as_str().expect("a text").to_owned()
        };
        assert!(text("#verdict").await.contains(&format!("processes at {time}: n3 exited")));
        assert!(text("#panics td").await.contains(PANIC));
        let is_seen = "(box => scrollY == 0 && box.height > 0 && box.bottom < innerHeight / 2)\
                       (document.querySelector('#panics td').getBoundingClientRect())";
        assert_eq!(ask(&client, is_seen).await, true);

        ask(&client, "document.querySelector('#verdict button').click()").await;
        assert!(text(".logs .chosen").await.starts_with(time), "the page has the same clock");
        let logs = text(".logs").await;
        for words in ["\tn1\t", "\tn2\t", PANIC] {
            assert!(logs.contains(words), "{words}: {logs}");
        }
        let command = text("#files p:last-child").await;
        std::fs::remove_file(&page).expect("the page");
        let pasted = Command::new("/bin/sh").args(["-c", &command]).env("PATH", "/none").output();
        assert!(pasted.expect("a shell").status.success() && page.exists(), "{command}");
        assert_eq!(complaints(&client).await, [""; 0]);
    });
}
