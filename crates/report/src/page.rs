//! The report's page: one HTML file that needs no network and no other file. Its most important
//! part also needs no script.
//!
//! The verdict, the first violation, each check and the files are plain HTML. Everything else is
//! drawn by `crates/report/assets/report.js` (built from `web/src/`, see `make page`) from the
//! story, which the page contains as gzip in base64. The page's content security policy allows only
//! that script and that style, by their hashes. So names and values from the run cannot act as
//! code.

use super::downtime::Headline;
use super::html;
use super::lead::Lead;
use super::story::{FileInfo, FindingInfo, RunInfo, Story, VerdictInfo};
use super::violations::headline;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flate2::{Compression, GzBuilder};
use minijinja::context;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use raftq_harness::workloads::Description;
use raftq_results::failover_text::FailoverTable;
use raftq_results::verdicts::CheckVerdict::{self, Holds, NotMade, Undecided, Violated};
use raftq_results::verdicts::RunVerdict;
use serde::Serialize;
use sha2::{Digest, Sha256};
use std::io::Write as _;

const TEMPLATE: &str = include_str!("page.html");
const SCRIPT: &str = include_str!("../assets/report.js");
const STYLE: &str = include_str!("../assets/report.css");

/// Characters that are not escaped in a link to a file next to the page.
const PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'/');

/// What the page says instead of `holds` if no check was made.
const UNCHECKED: &str = "not checked";

/// Renders the whole page. The same story gives the same bytes.
#[must_use]
pub fn page(story: &Story) -> String {
    let Story { run, verdict, files, .. } = story;
    let judged = (!is_unchecked(verdict)).then_some(verdict.word);
    let in_title = judged.map_or(UNCHECKED, RunVerdict::word);
    let (class, sign, said) = shown(judged);
    let (word, lead) = (&verdict.word, Lead::of(story));
    let why =
        lead.first.map_or_else(|| reason(verdict), |it| format!("{}: {}", lead.title, it.said));
    html::render(
        TEMPLATE,
        context! {
            title => title(run),
            lead,
            counts => counts(verdict),
            facts => facts(story),
            verdict => context! { word, in_title, class, sign, said, why },
            findings => verdict.findings.iter().map(FindingView::of).collect::<Vec<_>>(),
            warnings => verdict.warnings,
            cause => verdict.cause,
            failovers => FailoverTable::of(&verdict.failovers),
            downtime => Headline::of(verdict),
            directory => run.directory,
            files => files.iter().map(FileView::of).collect::<Vec<_>>(),
            repeat => run.repeat,
            style => STYLE,
            style_hash => hash(STYLE),
            script => SCRIPT,
            script_hash => hash(SCRIPT),
            // It is in a data block: browsers do not run scripts of that type.
            story => packed(story),
        },
    )
}

/// Renders another page in the style of this one, without a script.
#[must_use]
pub fn plain(template: &str, view: &minijinja::Value) -> String {
    html::render(template, context! { style => STYLE, style_hash => hash(STYLE), ..view.clone() })
}

/// The name of the scenario, or of the directory if the file has the name that hunts give to all.
fn title(run: &RunInfo) -> &str {
    let directory = run.directory.rsplit('/').next().filter(|_| run.scenario == "scenario");
    directory.unwrap_or(&run.scenario)
}

fn is_unchecked(verdict: &VerdictInfo) -> bool {
    verdict.word == RunVerdict::Holds && verdict.findings.iter().all(|it| it.verdict == NotMade)
}

/// How many checks have each verdict.
fn counts(verdict: &VerdictInfo) -> String {
    let count = |word: CheckVerdict| {
        let count = verdict.findings.iter().filter(|finding| finding.verdict == word).count();
        (count > 0).then(|| format!("{word}: {count}"))
    };
    let counts = [Violated, Undecided, Holds, NotMade].into_iter().filter_map(count);
    counts.collect::<Vec<_>>().join(", ")
}

/// The facts shown next to the run's name. Empty ones are left out.
fn facts(story: &Story) -> Vec<(&'static str, String)> {
    let RunInfo { adapter, seed, args, raftq, started, length, .. } = &story.run;
    let nodes =
        story.nodes.iter().filter(|it| it.name != raftq_core::rules::table::CLIENTS).count();
    let of = adapter.as_ref().map_or(String::new(), |adapter| format!(" of {adapter}"));
    vec![
        ("", format!("{nodes} node{}{of}", if nodes == 1 { "" } else { "s" })),
        ("took", format!("{:.1} s", *length as f64 / 1e6)),
        ("started", started.clone().unwrap_or_default()),
        ("seed", seed.clone()),
        ("nodes' arguments", args.join(" ")),
        ("hosts", story.run.hosts.join("; ")),
        ("raftq", raftq.clone()),
    ]
}

/// A check, as the template shows it.
#[derive(Serialize)]
struct FindingView<'a> {
    check: &'a str,
    verdict: &'a str,
    class: &'static str,
    sign: &'static str,
    first: &'a str,
    /// The whole text, if it is longer than `first`.
    in_full: Option<&'a str>,
    advice: &'static str,
}

impl<'a> FindingView<'a> {
    fn of(finding: &'a FindingInfo) -> Self {
        let FindingInfo { check, verdict, detail } = finding;
        let (class, sign, _) = shown(of_run(*verdict));
        let in_full = Some(detail.as_str()).filter(|detail| detail.lines().nth(1).is_some());
        let advice = advice(check, *verdict);
        Self {
            check,
            verdict: verdict.word(),
            class,
            sign,
            first: headline(detail),
            in_full,
            advice,
        }
    }
}

/// A file of the run, as the template shows it.
#[derive(Serialize)]
struct FileView<'a> {
    name: &'a str,
    what: &'a str,
    /// Starts with `./`, so that a colon in the name is not taken for the end of a URL scheme.
    link: String,
}

impl<'a> FileView<'a> {
    fn of(FileInfo { name, what }: &'a FileInfo) -> Self {
        Self { name, what, link: utf8_percent_encode(name, PATH).to_string() }
    }
}

/// The verdict of a run that has only this check. `None` if that was not made.
fn of_run(verdict: CheckVerdict) -> Option<RunVerdict> {
    RunVerdict::of(verdict.exit_code()).filter(|_| verdict != NotMade)
}

/// The CSS class of a verdict, its sign for readers who see no colour, and its words.
fn shown(verdict: Option<RunVerdict>) -> (&'static str, &'static str, &'static str) {
    match verdict {
        None => ("soft", "–", "Not checked"),
        Some(RunVerdict::Holds) => ("holds", "✓", "It held"),
        Some(RunVerdict::Violated) => ("violated", "✗", "Violated"),
        Some(RunVerdict::Undecided) => ("undecided", "?", "Undecided"),
        Some(RunVerdict::NeverMatched) => ("never", "!", "A rule never matched"),
        Some(RunVerdict::Failed) => ("failed", "!", "The run failed"),
    }
}

/// The verdict in one sentence, from the first finding that leads to it.
fn reason(verdict: &VerdictInfo) -> String {
    let VerdictInfo { word, findings, why, .. } = verdict;
    let made = findings.iter().filter(|finding| finding.verdict != NotMade).count();
    if is_unchecked(verdict) {
        return "No check was made, so this report only shows what happened.".into();
    }
    if *word == RunVerdict::Holds {
        let checks = if made == 1 { "check" } else { "checks" };
        return format!(
            "{made} {checks} made, and nothing contradicts what is promised. Another seed leads to \
             other events."
        );
    }
    let cause = findings.iter().find(|finding| of_run(finding.verdict) == Some(*word));
    cause
        .map(|finding| format!("{}: {}", finding.check, headline(&finding.detail)))
        .or_else(|| Some(why.clone()).filter(|why| !why.is_empty()))
        .unwrap_or_else(|| "The reason is in the warnings below.".into())
}

/// Where the reader should look, and what to try.
fn advice(check: &str, verdict: CheckVerdict) -> &'static str {
    let mut workloads = raftq_harness::workloads::ALL.iter().map(|it| it.description());
    if let Some(own) = workloads.find(|it| it.check.word() == check && verdict == Violated) {
        return own.advice;
    }
    match (check, verdict) {
        (_, Holds) => "Nothing.",
        ("invariants", NotMade) => {
            "This check needs Raft messages that raftq can read: a `protocol`, and keys for TLS."
        }
        ("downtime", Violated) => {
            "Compare the application's outages with the elections on the timeline."
        }
        (_, NotMade) => "Use a workload that this check can judge.",
        ("durable" | "stale reads", Violated) => Description::USUAL.advice,
        ("replicas", Violated) => {
            "See the log of the node that differs, around the time of that write."
        }
        ("invariants", Violated) => {
            "See the messages that prove it below, and the nodes' logs at that time."
        }
        ("recovers", Violated) => {
            "Look at elections after healing; a node may have been waiting for its back-off."
        }
        ("rejoins", Violated) => "See the log of the node that is named, from its last start on.",
        ("elections", Violated) => "See the elections on the timeline, and what was done before.",
        ("data", Violated) => "See in the nodes' logs what they found when they started again.",
        ("available" | "progress", Violated) => {
            "See the times without a write on the timeline, and what was done just before."
        }
        ("processes", Violated) => "See the node's log around its exit.",
        ("invariants", _) => "More of the wire has to be read: see the reason, and the warnings.",
        ("linearizable" | "durable", _) => {
            "Fewer clients, a shorter run or a larger budget may decide it."
        }
        _ => "The reason is beside it; fix it and run again.",
    }
}

/// Packs the story as gzip in base64. The gzip header has no time and no name, so that the same
/// story gives the same bytes.
fn packed(story: &Story) -> String {
    let mut gzip = GzBuilder::new().write(Vec::new(), Compression::default());
    let json = serde_json::to_vec(story).expect("a story is numbers, texts and lists of them");
    gzip.write_all(&json).expect("memory takes whatever is written");
    STANDARD.encode(gzip.finish().expect("memory takes whatever is written"))
}

fn hash(of: &str) -> String {
    STANDARD.encode(Sha256::digest(of.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_bundled_cannot_end_its_own_element() {
        for (what, bundle) in [("script", SCRIPT), ("style", STYLE)] {
            let lower = bundle.to_lowercase();
            assert!(lower.len() > 10_000, "the {what} is there");
            assert!(!lower.contains(&format!("</{what}")) && !lower.contains("<!--"), "{what}");
            assert!(!lower.contains("http://") || what == "script", "{what}: a foreign address");
            assert!(!lower.contains('\r'), "{what}: browsers would hash other bytes");
        }
    }

    #[test]
    fn the_same_story_gives_the_same_page_and_another_verdict_another_one() {
        let mut story = Story::default();
        story.verdict.word = RunVerdict::Holds;
        let holds = page(&story);
        assert_eq!(holds, page(&story.clone()));
        story.verdict.word = RunVerdict::Violated;
        assert_ne!(holds, page(&story));
    }

    #[test]
    fn a_rule_that_never_matched_is_named_and_not_whatever_was_warned_of_first() {
        let verdict = VerdictInfo {
            word: RunVerdict::NeverMatched,
            why: "rule `cut` never matched".into(),
            warnings: vec![
                "a foreign firewall rule drops, too".into(),
                "rule `cut` never matched".into(),
            ],
            ..VerdictInfo::default()
        };
        assert_eq!(reason(&verdict), "rule `cut` never matched");
        let verdict = VerdictInfo { word: RunVerdict::Failed, why: String::new(), ..verdict };
        assert_eq!(reason(&verdict), "The reason is in the warnings below.");
    }

    #[test]
    fn a_violation_is_shown_by_its_own_finding() {
        let finding = |verdict: CheckVerdict, detail: &str| FindingInfo {
            check: "linearizable".into(),
            verdict,
            detail: detail.into(),
        };
        let verdict = VerdictInfo {
            word: RunVerdict::Violated,
            findings: vec![
                finding(Holds, "fine"),
                finding(Violated, "a read fits nowhere. These operations show it:\n  call  answer"),
            ],
            ..VerdictInfo::default()
        };
        assert_eq!(reason(&verdict), "linearizable: a read fits nowhere.");
    }

    #[test]
    fn without_a_check_nothing_holds() {
        for (verdict, holds) in [(None, false), (Some(NotMade), false), (Some(Holds), true)] {
            let mut story = Story::default();
            story.verdict.word = RunVerdict::Holds;
            story.verdict.findings.extend(verdict.map(|verdict| FindingInfo {
                check: "invariants".into(),
                verdict,
                detail: String::new(),
            }));
            let page = page(&story);
            for words in ["It held", "holds – raftq", "verdict holds"] {
                assert_eq!(page.contains(words), holds, "{verdict:?}: {words}");
            }
            assert!(!page.contains("Use a workload") && !page.contains("Checks ()"));
        }
    }
}
