//! What a run has violated, as precisely as it shows that: an invariant, an anomaly, the place of a
//! panic, or else a check.

use raftq_common::check::CheckName;
use raftq_common::time::Nanos;
use raftq_harness::check::{Evidence, Verdict};
use raftq_report::cause::time_of;
use raftq_results::claims::Suspect;
use raftq_results::old_events;
use raftq_results::verdict_stored::{Finding, Summary};
use raftq_results::verdicts::CheckVerdict;
use std::collections::BTreeSet;
use std::time::Duration;

/// One violation of a run.
#[derive(Clone, Debug)]
pub(super) struct Symptom {
    /// One word, such as `keeps_entries`, `serializable:g1a` or `processes:server.py:apply`.
    pub(super) name: String,
    pub(super) check: String,
    pub(super) detail: String,
    /// When it was seen on the run's clock, if that is known.
    pub(super) at: Option<u64>,
}

/// A check or a name as one word.
pub(super) fn word(text: &str) -> String {
    text.trim().to_lowercase().replace(|c: char| c.is_whitespace() || c == '#', "-")
}

/// Whether a name is `wanted`, or a more precise form of it.
pub(super) fn is_within(name: &str, wanted: &str) -> bool {
    name.strip_prefix(&word(wanted)).is_some_and(|rest| rest.is_empty() || rest.starts_with(':'))
}

pub(super) fn is_about_time(check: &str) -> bool {
    serde_json::from_value(check.into()).is_ok_and(CheckName::is_about_time)
}

pub(super) fn violated(summary: &Summary) -> impl Iterator<Item = &Finding> {
    summary.findings.iter().filter(|finding| finding.verdict == CheckVerdict::Violated)
}

/// What a node has printed last, if this is the detail of its exit.
pub(super) fn last_log_line(detail: &str) -> Option<&str> {
    let (_, log) = detail.split_once("its log ends:\n")?;
    log.lines().map(str::trim).rfind(|line| !line.is_empty() && !line.starts_with("--- raftq"))
}

fn on_run_clock(summary: &Summary, rules_s: f64) -> u64 {
    let start = summary.timeline.rules_start_ns.unwrap_or_default() as f64 / 1e9;
    Duration::try_from_secs_f64(start + rules_s).map_or(0, |time| Nanos::from(time).0)
}

impl Symptom {
    /// All of a run, the likeliest cause of the others first: messages show a bug before clients
    /// do, and a node that has exited explains why the cluster is stuck.
    pub(super) fn all(summary: &Summary) -> Vec<Self> {
        let invariants = CheckName::Invariants.word();
        let finding = violated(summary).find(|it| it.check == invariants);
        let wire = summary.network.wire.iter().filter(|_| finding.is_some());
        let mut alarms: Vec<_> = wire.flat_map(|wire| &wire.alarms).collect();
        // The finding is about the first alarm, and also names what all of them rest on.
        let first = finding.zip(alarms.first());
        let caveat = first.and_then(|(it, alarm)| it.detail.strip_prefix(&alarm.said));
        // If one message breaks both a rule for a node and a guarantee, the rule is the cause.
        alarms.sort_by(|a, b| {
            let [one, other] = [a, b].map(|it| !it.invariant.needs_all_messages());
            a.at_s.total_cmp(&b.at_s).then(one.cmp(&other))
        });
        let of_wire = alarms.into_iter().map(|alarm| Self {
            name: alarm.invariant.word().into(),
            check: invariants.into(),
            detail: alarm.said.clone(),
            at: Some(on_run_clock(summary, alarm.at_s)),
        });
        let mut all: Vec<Self> = of_wire.collect();
        if let Some((first, caveat)) = all.first_mut().zip(caveat) {
            first.detail += caveat;
        }
        let has_alarms = !all.is_empty();
        let others = violated(summary).filter(|it| !has_alarms || it.check != invariants);
        all.extend(others.map(|finding| Self::of_check(summary, finding)));
        // Only a panic with a place is more precise than the checks of the data.
        let is_panic =
            |one: &Self| one.check == CheckName::Processes.word() && one.name != one.check;
        all.sort_by_key(|it| (it.check != invariants, !is_panic(it), it.is_about_time()));
        let mut names = BTreeSet::new();
        all.retain(|it| names.insert(it.name.clone()));
        all
    }

    /// The violations of safety that a run has seen, but cannot prove.
    pub(super) fn suspected(summary: &Summary) -> Vec<Self> {
        let symptom = |Suspect { name, check, detail }| {
            let mut warnings = summary.network.wire.iter().flat_map(|wire| &wire.warnings);
            let warning = warnings.find(|warning| warning.invariant.word() == name);
            let at = warning.map(|warning| on_run_clock(summary, warning.at_s));
            Self { name: word(&name), check, detail, at }
        };
        summary.suspects().into_iter().map(symptom).collect()
    }

    fn of_check(summary: &Summary, finding: &Finding) -> Self {
        let Finding { check, detail, .. } = finding;
        let precise = if check == CheckName::Processes.word() {
            let mut own = summary
                .panics
                .iter()
                .filter(|panic| Some(panic.node.as_str()) == old_events::exited_node(finding));
            own.find_map(raftq_harness::cluster::Panic::place)
        } else {
            // Which operation meets a wrong state first is a matter of chance.
            let is_function = |it: &str| it.bytes().all(|b| b.is_ascii_lowercase() || b == b'_');
            let anomaly = evidence_of(summary, check).map(|it| it.anomaly.clone());
            anomaly.filter(|it| !it.is_empty() && !is_function(it))
        };
        let name = word(&precise.map_or(check.clone(), |it| format!("{check}:{it}")));
        Self { name, check: check.clone(), detail: detail.clone(), at: time_of(summary, check) }
    }

    /// Whether a user who names this invariant or check means it.
    pub(super) fn is(&self, wanted: &str) -> bool {
        is_within(&self.name, wanted) || word(&self.check) == word(wanted)
    }

    /// Whether a doubt, which has no precise name, may be about this violation.
    pub(super) fn may_be(&self, wanted: &str) -> bool {
        self.is_still(wanted) || is_within(&word(wanted), &self.name)
    }

    /// As [`Self::is`], after a change of the source, which moves the line of a panic.
    pub(super) fn is_still(&self, wanted: &str) -> bool {
        let line = wanted.rsplit_once(':').filter(|(_, line)| line.parse::<u32>().is_ok());
        self.is(line.map_or(wanted, |(file, _)| file))
    }

    /// Whether a busy host could have caused it.
    pub(super) fn is_about_time(&self) -> bool {
        is_about_time(&self.check)
    }
}

/// The operations that prove a violation of a history.
pub(super) fn evidence_of<'s>(summary: &'s Summary, check: &str) -> Option<&'s Evidence> {
    let mut checks = summary.histories.iter().flat_map(|(_, judged)| &judged.checks);
    checks.find_map(|it| match &it.verdict {
        Verdict::Violated { evidence } if it.name.word() == check => Some(evidence),
        _ => None,
    })
}
