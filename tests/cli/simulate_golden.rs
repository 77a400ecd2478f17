//! Rules applied to real captures: each file in `tests/cli/golden/simulate/` names its capture and
//! contains the result. Some contain the whole output; others only its events and its end, with
//! digests of all lines, as text and as JSON, which are the same on every machine.
//!
//! `UPDATE_GOLDEN=1` writes the current results; check the difference before you commit it.

use raftq_testkit::cli::printed;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use xxhash_rust::xxh3::xxh3_64;

fn tests() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests")
}

fn simulate(rules: &Path, pcap: &Path, more: &[&str]) -> String {
    let (code, stdout, stderr) =
        printed(Command::new(raftq_testkit::RAFTQ).arg("simulate").args([rules, pcap]).args(more));
    assert_eq!(code, Some(0), "{}: {stderr}", rules.display());
    stdout
}

/// The result of a rule file, in short form.
fn render(rules: &Path) -> String {
    let text = fs::read_to_string(rules).expect("a rule file");
    let pcap = text.lines().next().and_then(|line| line.strip_prefix("# pcap: "));
    let pcap =
        tests().join("data/pcaps").join(format!("{}.pcap", pcap.expect("it names a capture")));
    let all = simulate(rules, &pcap, &[]);
    let json = simulate(rules, &pcap, &["--json"]);
    assert_eq!(all, simulate(rules, &pcap, &[]), "the same twice");
    let lines = all.lines().filter(|line| !line.is_empty());
    for line in json.lines() {
        serde_json::from_str::<serde_json::Value>(line).expect("each line is an object");
    }
    if text.contains("\n# Written out whole") {
        return all;
    }
    let is_event = |line: &&str| line.get(22..24) == Some("* ");
    let mut out: String = lines.clone().filter(is_event).fold(String::new(), |mut out, line| {
        let _ = writeln!(out, "{}", line.trim_start());
        out
    });
    let _ = writeln!(out);
    out += &simulate(rules, &pcap, &["--summary"]);
    let (text, json_digest) = (xxh3_64(all.as_bytes()), xxh3_64(json.as_bytes()));
    let _ = writeln!(out, "\n{} lines: {text:016x}, as JSON {json_digest:016x}", lines.count());
    out
}

#[test]
fn the_same_packets_rules_and_seed_give_the_same_output() {
    let update = std::env::var_os("UPDATE_GOLDEN").is_some();
    let directory = tests().join("cli/golden/simulate");
    let mut names: Vec<_> = fs::read_dir(&directory)
        .expect("the rule files are there")
        .map(|entry| entry.expect("a readable directory").path())
        .filter(|path| path.extension().is_some_and(|end| end == "yaml"))
        .collect();
    names.sort();
    assert!(names.len() >= 5, "only {} rule files were found", names.len());
    let mut wrong = Vec::new();
    for rules in names {
        let got = render(&rules);
        let path = rules.with_extension("txt");
        if update {
            fs::write(&path, &got).expect("the text can be written");
            continue;
        }
        let wanted = fs::read_to_string(&path).unwrap_or_default();
        if got != wanted {
            let same = wanted.lines().zip(got.lines()).take_while(|(a, b)| a == b).count();
            let line = |text: &str| text.lines().nth(same).unwrap_or("(end)").to_owned();
            wrong.push(format!(
                "{} line {}\n- {}\n+ {}",
                path.display(),
                same + 1,
                line(&wanted),
                line(&got)
            ));
        }
    }
    assert!(wrong.is_empty(), "UPDATE_GOLDEN=1 would write\n\n{}", wrong.join("\n"));
}

#[test]
fn another_seed_draws_other_values() {
    let rules = tests().join("cli/golden/simulate/delays-keep-order-and-drops-come-first.yaml");
    let pcap = tests().join("data/pcaps/raftrs-0-startup.pcap");
    let seeds = ["3", "4", "5"].map(|seed| simulate(&rules, &pcap, &["--seed", seed]));
    assert_eq!(seeds[0], simulate(&rules, &pcap, &[]), "3 is the file's own");
    assert!(seeds[0] != seeds[1] && seeds[1] != seeds[2]);
}

#[test]
fn a_group_may_be_given() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let rules = directory.path().join("rules.yaml");
    let text = "cluster: { nodes: { n1: 10.77.0.1:7000, n3: 10.77.0.3:7000 } }\n\
                groups: { victim: }\n\
                rules: [{ name: cut, from: victim, to: any, do: { drop: { what: packets } } }]\n";
    fs::write(&rules, text).expect("a temporary file");
    let pcap = tests().join("data/pcaps/raftrs-0-startup.pcap");
    let of = |victim: &str| simulate(&rules, &pcap, &["--set", victim]);
    assert!(of("victim=n1").contains("n1 -> n3  dropped  \"cut\""));
    assert!(!of("victim=n1").contains("n3 -> n1  dropped"));
    assert!(of("victim=n3").contains("n3 -> n1  dropped  \"cut\""));
}
