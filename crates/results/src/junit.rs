//! Writes `junit.xml`: a run as a test suite, for CI systems that run raftq among other checks.
//!
//! A check is a test case. Violated is a failure. Undecided is an error, since a run without a
//! result must not look as if it had passed. If there was nothing to check, the case is skipped.
//! Two cases are always present: `rules` (all rules and steps acted) and `run` (nothing prevented
//! a result). So the suite passes exactly if the exit code is 0.

use super::gap::Missing;
use super::verdicts::{CheckVerdict, RunVerdict};
use crate::outcome::{HOLDS, NEVER_MATCHED, Outcome};
use crate::run_record::RUN;
use crate::verdict_stored::{Finding, Summary};
use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};
use std::collections::HashMap;
use std::path::Path;
use std::time::Duration;

pub use super::directory::JUNIT;

/// When a run was made, and how long it took.
#[derive(Clone, Debug)]
pub struct Made {
    /// Its start in RFC 3339 format; left out of the document if it cannot be parsed.
    pub began: String,
    /// How long it took.
    pub took: Duration,
}

/// A run without a verdict.
#[derive(Debug)]
pub struct Unjudged<'a> {
    /// The scenario's name.
    pub scenario: &'a str,
    /// The adapter's name, with variants.
    pub adapter: &'a str,
    /// The number of nodes.
    pub nodes: u32,
    /// The seed of the run.
    pub seed: u64,
    /// The type of the error.
    pub kind: &'static str,
    /// The reason.
    pub why: String,
}

/// Combines several suites in one document.
#[must_use]
pub fn document(suites: impl IntoIterator<Item = TestSuite>) -> String {
    let mut report = Report::new("raftq");
    report.add_test_suites(suites);
    let timed: Vec<Duration> = report.test_suites.iter().filter_map(|suite| suite.time).collect();
    report.time = (!timed.is_empty()).then(|| timed.iter().sum());
    // Only a writer can fail, and this writes to a string.
    let text = report.to_string().unwrap_or_default();
    // Jenkins' schema (junit-10.xsd) allows this count on suites only, and refuses the whole file.
    text.replacen(&format!(" skipped=\"{}\"", report.skipped), "", 1)
}

/// Writes a document with one suite into the run's directory.
pub fn write(directory: &Path, suite: TestSuite) -> Result<(), String> {
    let path = directory.join(JUNIT);
    std::fs::write(&path, document([suite])).map_err(|e| format!("{}: {e}", path.display()))
}

/// A suite for a run that left no document.
#[must_use]
pub fn missing(name: &str, why: &str) -> TestSuite {
    let mut suite = TestSuite::new(name);
    let mut cases = Cases { classname: name.to_owned(), seen: HashMap::new() };
    suite.add_test_case(cases.case(RUN, error("failed", why)));
    suite
}

/// A suite with a case for each of these results, and its time.
#[must_use]
pub fn of_findings(name: &str, all: &[(Finding, Duration)]) -> TestSuite {
    let mut suite = TestSuite::new(name);
    let mut cases = Cases { classname: name.to_owned(), seen: HashMap::new() };
    for (finding, took) in all {
        suite.add_test_case(cases.of(finding).set_time(*took).clone());
    }
    suite.set_time(all.iter().map(|it| it.1).sum());
    suite
}

/// A suite for a run that was judged.
#[must_use]
pub fn suite(summary: &Summary, made: &Made) -> TestSuite {
    let named = [
        ("adapter", summary.adapter.clone()),
        ("nodes", summary.nodes.to_string()),
        ("node arguments", summary.args.join(" ")),
        ("verdict", summary.verdict.to_string()),
        ("exit code", summary.exit_code.to_string()),
        ("packets", summary.network.totals.packets.to_string()),
        ("topology", summary.network.topology.clone()),
        ("scheduling", summary.network.scheduling.to_string()),
    ];
    let mut suite = begin(&summary.scenario, summary.seed, &named, made);
    let mut cases = Cases { classname: summary.scenario.clone(), seen: HashMap::new() };
    for finding in summary.findings.iter().filter(|finding| finding.check != RUN) {
        suite.add_test_case(cases.of(finding));
    }
    suite.add_test_case(cases.case("rules", rules(&summary.network)));
    let all_well = suite.failures + suite.errors == 0;
    suite.add_test_case(cases.case(RUN, run(summary, all_well)));
    suite
}

/// A suite for an attached raftq with the rules of this name.
#[must_use]
pub fn attached(name: &str, outcome: &Outcome, made: &Made) -> TestSuite {
    let mut suite =
        begin(name, outcome.seed, &[("exit code", outcome.exit_code.to_string())], made);
    let mut cases = Cases { classname: name.to_owned(), seen: HashMap::new() };
    for finding in &outcome.findings {
        suite.add_test_case(cases.of(finding));
    }
    suite.add_test_case(cases.case("rules", rules(outcome)));
    let status = match RunVerdict::of(outcome.exit_code).unwrap_or(RunVerdict::Failed) {
        RunVerdict::Holds | RunVerdict::Violated => TestCaseStatus::success(),
        other => error(other.word(), outcome.why.as_deref().unwrap_or(other.word())),
    };
    suite.add_test_case(cases.case(RUN, status));
    suite
}

/// A suite for a run that was not judged.
#[must_use]
pub fn failed(run: &Unjudged<'_>, made: &Made) -> TestSuite {
    let named = [("adapter", run.adapter.to_owned()), ("nodes", run.nodes.to_string())];
    let mut suite = begin(run.scenario, run.seed, &named, made);
    let mut cases = Cases { classname: run.scenario.to_owned(), seen: HashMap::new() };
    suite.add_test_case(cases.case(RUN, error(run.kind, &run.why)));
    suite
}

fn begin(scenario: &str, seed: u64, named: &[(&str, String)], made: &Made) -> TestSuite {
    let mut suite = TestSuite::new(scenario);
    suite.timestamp = made.began.parse().ok();
    suite.set_time(made.took);
    suite.add_property(("scenario", scenario));
    suite.add_property(("seed", seed.to_string().as_str()));
    for (name, value) in named.iter().filter(|(_, value)| !value.is_empty()) {
        suite.add_property((*name, value.as_str()));
    }
    suite.add_property(("raftq", env!("CARGO_PKG_VERSION")));
    suite
}

/// Creates cases with unique names: with several workloads a check is made several times.
struct Cases {
    classname: String,
    seen: HashMap<String, u32>,
}

impl Cases {
    fn of(&mut self, finding: &Finding) -> TestCase {
        let status = match finding.verdict {
            CheckVerdict::Holds => TestCaseStatus::success(),
            CheckVerdict::Violated => {
                failure(NonSuccessKind::Failure, finding.verdict.word(), &finding.detail)
            }
            CheckVerdict::Undecided => error(finding.verdict.word(), &finding.detail),
            CheckVerdict::NotMade => skipped(&finding.detail),
        };
        let mut case = self.case(&finding.check, status);
        if finding.verdict == CheckVerdict::Holds {
            case.set_system_out(finding.detail.as_str());
        }
        case
    }

    fn case(&mut self, name: &str, status: TestCaseStatus) -> TestCase {
        let seen = self.seen.entry(name.to_owned()).or_default();
        *seen += 1;
        let name = if *seen == 1 { name.to_owned() } else { format!("{name} {seen}") };
        let mut case = TestCase::new(name, status);
        case.set_classname(self.classname.as_str());
        case
    }
}

/// Whether each rule matched something.
fn rules(network: &Outcome) -> TestCaseStatus {
    let rules = &network.rules;
    let never = rules.iter().filter(|rule| rule.matched == 0 && !rule.optional);
    let never: Vec<&str> = never.map(|rule| rule.name.as_str()).collect();
    let idle = network.gaps.iter().find(|gap| gap.missing == Missing::Match);
    if let Some(gap) = idle.filter(|_| never.is_empty() && !network.interrupted) {
        return error("never matched", &gap.cause);
    }
    match never.as_slice() {
        [] if rules.is_empty() => skipped("no rule is about packets"),
        [] => TestCaseStatus::success(),
        _ if network.interrupted => skipped("the run ended before they could match"),
        names => error("never matched", &format!("never matched: {}", names.join(", "))),
    }
}

/// Whether anything prevented a result.
fn run(summary: &Summary, all_well: bool) -> TestCaseStatus {
    let network = &summary.network;
    let about_it = summary.findings.iter().filter(|finding| finding.check == RUN);
    let mut why: Vec<&str> = about_it.map(|finding| finding.detail.as_str()).collect();
    let passed = matches!(network.exit_code, HOLDS | NEVER_MATCHED);
    if !passed {
        let others = network.warnings.iter().map(String::as_str);
        why.extend(others.filter(|warning| !why.contains(warning)).collect::<Vec<_>>());
    }
    let unexplained = all_well && summary.exit_code != HOLDS;
    if why.is_empty() && passed && !unexplained {
        return TestCaseStatus::success();
    }
    let word = summary.verdict.word();
    if why.is_empty() { error(word, word) } else { error(word, &why.join("\n")) }
}

fn error(kind: &str, why: &str) -> TestCaseStatus {
    failure(NonSuccessKind::Error, kind, why)
}

/// A case that did not pass, with the first line of `why` as its message and all of it as its text.
fn failure(kind: NonSuccessKind, word: &str, why: &str) -> TestCaseStatus {
    let mut status = TestCaseStatus::non_success(kind);
    status.set_type(word).set_message(why.lines().next().unwrap_or_default());
    status.set_description(why);
    status
}

fn skipped(why: &str) -> TestCaseStatus {
    let mut status = TestCaseStatus::skipped();
    status.set_message(why);
    status
}
