//! What was read on the wire, as part of the results: for programs, and as text.

use super::run_record::Checked;
use super::verdicts::CheckVerdict;
pub use super::wire_gaps::CoverageOutcome;
use raftq_common::check::CheckName;
use raftq_common::ledger::{Ledger, Outcome};
use raftq_core::observe::{Alarm, Invariant, InvariantState, Watched, member_text};
use raftq_core::rules::table::CLIENTS;
use raftq_core::wire::Member;
use raftq_core::wire::described::PROPOSAL;
use raftq_core::wire::protocols;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt::Write;

/// The most elections that are printed. The JSON document has all of them.
const ELECTIONS_LISTED: usize = 12;

const DISAGREEMENT: &str = "either the description of the protocol is wrong, or the system is";

const RESTS_ON_PROPOSAL: &str =
    "; this rests on the description that raftq has proposed, so compare that with the source";
const RESTS_ON_DESCRIPTION: &str = "; if a field means something else, correct the description";

/// The detail of the check `invariants` without its remarks, and the description that it rests on.
#[must_use]
pub fn without_remarks(detail: &str) -> (&str, Option<&'static str>) {
    let all = [
        (RESTS_ON_PROPOSAL, "the description that raftq has proposed"),
        (RESTS_ON_DESCRIPTION, "your description"),
    ];
    let strip = |(remark, basis)| Some((detail.strip_suffix::<&str>(remark)?, Some(basis)));
    let (said, basis) = all.into_iter().find_map(strip).unwrap_or((detail, None));
    let without_count = said.strip_suffix(MORE_ALARMS).and_then(|it| it.rsplit_once("; and "));
    (without_count.map_or(said, |(said, _)| said), basis)
}

const MORE_ALARMS: &str = " more in the result of the run";

/// The width of printed lists.
const COLUMNS: usize = 90;

/// What was read on the wire.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct WireOutcome {
    /// The protocol.
    pub protocol: String,
    /// Each Raft group that was seen.
    pub groups: Vec<GroupOutcome>,
    /// Elections, in the order in which they were first seen.
    pub elections: Vec<ElectionOutcome>,
    /// The result for each invariant.
    pub invariants: Vec<InvariantOutcome>,
    /// Violations, with their evidence.
    pub alarms: Vec<AlarmOutcome>,
    /// Near violations, with their evidence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<AlarmOutcome>,
    /// How much of the traffic could be read.
    pub coverage: CoverageOutcome,
    /// The nodes of which no message was read.
    #[serde(skip)]
    pub unread_nodes: Vec<String>,
    /// Why the record on disk is incomplete, if it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unwritten: Option<String>,
}

/// One Raft group.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GroupOutcome {
    /// The name of the group, empty if there is only one.
    pub group: String,
    /// The highest term of the group.
    pub term: u64,
    /// The leader in this term. None if no leader was seen.
    pub leader: Option<String>,
    /// The last leader, if it led in an earlier term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_leader: Option<LastLeader>,
}

/// The leader of an earlier term.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct LastLeader {
    /// The name of the node.
    pub node: String,
    /// The term in which it was the leader.
    pub term: u64,
}

/// One election.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ElectionOutcome {
    /// The Raft group.
    pub group: String,
    /// The term.
    pub term: u64,
    /// When the election was first seen, in seconds on the rules' clock; below 0 before it started.
    pub at_s: f64,
    /// The first candidate. None if no vote request was seen.
    pub candidate: Option<String>,
    /// The number of other candidates.
    pub rivals: u32,
    /// The leader of the term. None if no leader was seen.
    pub leader: Option<String>,
    /// The time from the first vote request to the first message of the leader, in seconds.
    pub took_s: Option<f64>,
}

/// The result for one invariant.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct InvariantOutcome {
    /// The name of the invariant.
    pub invariant: Invariant,
    /// What the invariant means.
    pub meaning: Cow<'static, str>,
    /// The verdict, `not made` if the invariant was never tested.
    pub verdict: CheckVerdict,
    /// How often the invariant was tested, or violated.
    pub times: u64,
    /// Why the invariant was not tested, or is undecided.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub why: Option<Cow<'static, str>>,
    /// The outcomes of its tests. Missing in the results of earlier releases.
    #[serde(default, skip_serializing_if = "Ledger::is_empty")]
    pub counts: Ledger,
}

impl InvariantOutcome {
    /// Its counts, or what the verdict of an earlier release shows of them.
    #[must_use]
    pub fn ledger(&self) -> Ledger {
        let times = self.times.max(1);
        match self.verdict {
            verdict if verdict == self.counts.verdict() => self.counts,
            CheckVerdict::Holds => Ledger { passed: times, ..Ledger::default() },
            CheckVerdict::Violated => Ledger { violated: times, ..Ledger::default() },
            CheckVerdict::Undecided => Outcome::Missing.into(),
            CheckVerdict::NotMade => Ledger::default(),
        }
    }

    /// Evidence that it needs is missing, so its violations are only suspects.
    fn doubt(&mut self, why: String) {
        self.counts = self.ledger().doubted();
        self.counts.record(Outcome::Missing);
        (self.verdict, self.why) = (self.counts.verdict(), Some(why.into()));
    }
}

/// One violation.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AlarmOutcome {
    /// The violated invariant.
    pub invariant: Invariant,
    /// When the last message of the evidence was seen, in seconds on the rules' clock.
    pub at_s: f64,
    /// The violation in one sentence.
    pub said: String,
    /// The messages that prove the violation, in order.
    pub evidence: Vec<String>,
    /// The guarantees of the protocol without which those messages may prove nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rests_on: Vec<String>,
}

impl WireOutcome {
    /// Builds the result from what was seen, with the names of nodes.
    #[must_use]
    pub fn new(
        protocol: &str,
        nodes: &[String],
        watched: &Watched,
        [alarms, warnings]: [&[(Alarm, Vec<String>)]; 2],
        unwritten: Option<String>,
    ) -> Self {
        let who = Names { nodes, watched };
        let groups = watched.groups.iter().map(|seen| {
            let last = seen.leader.map(|(leader, term)| (who.name(leader), term));
            let (now, before) = match last {
                Some((node, term)) if term < seen.term => (None, Some(LastLeader { node, term })),
                last => (last.map(|(node, _)| node), None),
            };
            let (group, term) = (seen.group.name(), seen.term);
            GroupOutcome { group, term, leader: now, last_leader: before }
        });
        let elections = watched.elections.iter().map(|one| ElectionOutcome {
            group: one.group.name(),
            term: one.term,
            at_s: one.at.seconds_since(watched.rules_start),
            candidate: one.candidate.map(|member| who.name(member)),
            rivals: one.rivals,
            leader: one.leader.map(|member| who.name(member)),
            took_s: one
                .candidate
                .and(one.led_at)
                .map(|led| led.saturating_sub(one.at).as_secs_f64()),
        });
        let outcome = |(alarm, evidence): &(Alarm, Vec<String>)| AlarmOutcome {
            invariant: alarm.invariant,
            at_s: alarm.at.seconds_since(watched.rules_start),
            said: alarm.said.text(watched.rules_start),
            rests_on: alarm.rests_on.into(),
            evidence: evidence.clone(),
        };
        let is_unread = |node| watched.members.iter().all(|(_, read)| usize::from(read.0) != node);
        let unread_nodes =
            nodes.iter().enumerate().filter(|(node, name)| *name != CLIENTS && is_unread(*node));
        // The first wrong message is the cause, although it may be reported after its effect.
        let mut alarms: Vec<_> = alarms.iter().collect();
        alarms.sort_by_key(|(alarm, _)| alarm.at);
        let mut outcome = Self {
            protocol: protocol.into(),
            groups: groups.collect(),
            elections: elections.collect(),
            invariants: watched
                .invariants
                .iter()
                .map(|&(name, state)| invariant(name, state, watched.counts[name as usize]))
                .collect(),
            alarms: alarms.into_iter().map(outcome).collect(),
            warnings: warnings.iter().map(outcome).collect(),
            coverage: CoverageOutcome::new(watched, nodes),
            unread_nodes: unread_nodes.map(|(_, name)| name.clone()).collect(),
            unwritten,
        };
        // Records of earlier releases do not say which messages were misread.
        if let (misread @ 1.., true) = (outcome.coverage.misread, watched.doubts.is_empty()) {
            outcome.distrust(&format!("{misread} messages do not fit it"));
        }
        outcome
    }

    /// Compares the leader and the term that a node reports with what a description has read.
    pub fn compare(&mut self, claim: Option<(&str, Option<u64>)>) {
        let Some((node, term)) = claim.filter(|_| self.coverage.messages > 0) else { return };
        // The messages of that leader may be among those that were not read.
        if self.is_violated() && self.gap().is_some() {
            return;
        }
        let elected = self.elections.iter().map(|it| (it.leader.as_deref(), it.term));
        let led = elected.chain(self.groups.iter().map(|it| (it.leader.as_deref(), it.term)));
        let has_one_leader = |it: &InvariantOutcome| {
            it.invariant == Invariant::ElectionSafety && it.verdict == CheckVerdict::Holds
        };
        if !is_shown((node, term), led, self.invariants.iter().any(has_one_leader)) {
            let term = term.map_or(String::new(), |term| format!(" in term {term}"));
            self.distrust(&format!(
                "{node} reports that it leads{term}, which no message has shown"
            ));
        }
    }

    /// A wrong description proves nothing: all invariants are undecided, and alarms are warnings.
    pub fn distrust(&mut self, why: &str) {
        self.warnings.append(&mut self.alarms);
        for one in &mut self.invariants {
            one.doubt(format!("{DISAGREEMENT}: {why}"));
        }
    }

    /// A node's messages may be missing. Then a violation that needs all of them is a warning.
    pub(super) fn doubt_members(&mut self) {
        let needs_all = |alarm: &mut AlarmOutcome| alarm.invariant.needs_all_messages();
        self.warnings.extend(self.alarms.extract_if(.., needs_all));
        for one in self.invariants.iter_mut().filter(|it| it.invariant.needs_all_messages()) {
            if one.verdict == CheckVerdict::Violated {
                one.doubt("violated, unless a member is missing; see the warning".into());
            }
        }
    }

    /// Whether an invariant was violated.
    #[must_use]
    pub fn is_violated(&self) -> bool {
        self.invariants.iter().any(|one| one.verdict == CheckVerdict::Violated)
    }

    /// Whether any invariant was tested.
    #[must_use]
    pub fn says_something(&self) -> bool {
        self.invariants.iter().any(|one| one.verdict != CheckVerdict::NotMade)
    }

    /// Whether no message could be read, and a decoder has seen that the reason is TLS.
    #[must_use]
    pub fn is_under_tls(&self) -> bool {
        self.coverage.messages == 0 && self.coverage.why == Some(raftq_core::wire::TLS)
    }

    /// The outcomes of all tests.
    fn tests(&self) -> Ledger {
        let mut sum = Ledger::default();
        self.invariants.iter().for_each(|one| sum += one.ledger());
        sum
    }

    /// The evidence for the check `invariants`, which needs one test and all messages.
    #[must_use]
    pub fn ledger(&self) -> Ledger {
        let mut ledger = self.tests().requiring(1);
        ledger.record_many(Outcome::Missing, self.gap().is_some().into());
        ledger
    }

    /// Whether the invariants hold, and the reason if that is undecided.
    #[must_use]
    pub fn verdict(&self) -> (CheckVerdict, Option<String>) {
        let verdict = self.ledger().verdict();
        let why = match self.invariants.iter().find(|one| one.verdict == CheckVerdict::Undecided) {
            _ if verdict != CheckVerdict::Undecided => None,
            _ if !self.coverage.doubts.is_empty() => self.gap(),
            Some(InvariantOutcome { meaning, why, .. }) => {
                Some(format!("{meaning}: {}", why.as_deref().unwrap_or("evidence is missing")))
            }
            None if self.says_something() => self.gap(),
            None => Some(self.why_nothing()),
        };
        (verdict, why)
    }

    /// The first reason why a message may not have been judged.
    #[must_use]
    pub fn gap(&self) -> Option<String> {
        self.coverage.gaps((0.0, 0.0)).into_iter().next().map(|gap| gap.cause)
    }

    /// The result of the check `invariants`.
    #[must_use]
    pub fn checked(&self) -> Checked {
        let read = format!("{} messages, {}", self.coverage.messages, self.coverage.readable());
        let (_, why) = self.verdict();
        let mut detail = match (self.alarms.as_slice(), why) {
            ([only], _) => only.said.clone(),
            ([first, more @ ..], _) => {
                format!("{}; and {}{MORE_ALARMS}", first.said, more.len())
            }
            ([], Some(why)) => format!("{why} ({read})"),
            ([], None) => format!("{read}; of their tests {}", self.tests()),
        };
        if self.is_violated() && self.protocol == PROPOSAL {
            detail += RESTS_ON_PROPOSAL;
        } else if self.is_violated() && protocols::named(&self.protocol).is_err() {
            detail += RESTS_ON_DESCRIPTION;
        }
        Checked::new(CheckName::Invariants, self.ledger(), detail)
    }

    /// Why no invariant was tested.
    fn why_nothing(&self) -> String {
        let CoverageOutcome { messages, unread_bytes, .. } = self.coverage;
        let why = match (messages, unread_bytes) {
            (0, 0) => "no messages were seen".into(),
            (0, bytes) => format!("none of {bytes} bytes could be read as {}", self.protocol),
            _ => "no message tests an invariant".into(),
        };
        let first = self.coverage.unaccounted.iter().flatten().next();
        why + &first.map_or(String::new(), |gap| format!("; {}", gap.cause))
    }

    /// The result as text, in lines that are indented by two.
    #[must_use]
    pub fn text(&self) -> String {
        let mut text = String::new();
        let CoverageOutcome { connections, other_connections, messages, .. } = self.coverage;
        let plural = if messages == 1 { "" } else { "s" };
        let _ = write!(text, "  {messages} message{plural} of {}", self.protocol);
        // The coverage is at the end of a record, so an incomplete record has none.
        let _ = match (connections, messages) {
            (0, 1..) => writeln!(text, "; the total is unknown"),
            _ => writeln!(
                text,
                " on {} connections, {}",
                connections.saturating_sub(if messages > 0 { other_connections } else { 0 }),
                self.coverage.readable()
            ),
        };
        text += &self.coverage.text();
        if let Some(unwritten) = &self.unwritten {
            let _ = writeln!(text, "  {unwritten}");
        }
        for election in self.elections.iter().take(ELECTIONS_LISTED) {
            let _ = writeln!(text, "  {}", election.text());
        }
        let more = self.elections.len().saturating_sub(ELECTIONS_LISTED);
        if more > 0 {
            let _ = writeln!(text, "  and {more} more elections");
        }
        for group in &self.groups {
            let led = match (&group.leader, &group.last_leader) {
                (Some(leader), _) => format!("{leader} led"),
                (None, Some(LastLeader { node, term })) => {
                    format!("without a leader; {node} led in term {term}")
                }
                (None, None) => "without a leader".into(),
            };
            let name = of_group(&group.group);
            let _ = writeln!(text, "  at the end{name}: term {}, {led}", group.term);
        }
        let violated = self.alarms.iter().map(|alarm| ("VIOLATED", alarm));
        for (word, alarm) in violated.chain(self.warnings.iter().map(|one| ("warning", one))) {
            let _ = writeln!(text, "  {word}: {}", alarm.said);
            for message in &alarm.evidence {
                let _ = writeln!(text, "    {message}");
            }
            text += &list("  rests on:", alarm.rests_on.iter().cloned());
        }
        let all = |verdict| self.invariants.iter().filter(move |one| one.verdict == verdict);
        text += &list("held:", all(CheckVerdict::Holds).map(|one| one.meaning.to_string()));
        let untested = |one: &InvariantOutcome| {
            format!(
                "{} ({})",
                one.meaning,
                one.why.as_deref().unwrap_or("no such message was seen")
            )
        };
        text += &list("undecided:", all(CheckVerdict::Undecided).map(untested));
        // Those about single messages are many, and often share their reason.
        let (single, others): (Vec<_>, Vec<_>) =
            all(CheckVerdict::NotMade).partition(|one| one.invariant.needs_all_messages());
        let names = single.chunk_by(|one, next| one.why == next.why).map(|alike| {
            let names: Vec<_> = alike.iter().map(|one| one.invariant.word()).collect();
            format!("{} ({})", names.join(", "), alike[0].why.as_deref().unwrap_or_default())
        });
        text += &list("not tested:", others.into_iter().map(untested).chain(names));
        let partial =
            self.invariants.iter().filter(|one| one.counts.unjudged() + one.counts.excused > 0);
        text + &list(
            "in part:",
            partial.map(|one| format!("{} ({})", one.invariant.word(), one.counts)),
        )
    }
}

/// Formats a list with several entries per line. Empty without entries.
fn list(head: &str, all: impl Iterator<Item = String>) -> String {
    let mut text = String::new();
    let indent = " ".repeat(head.len() + 2);
    let mut line = format!("  {head}");
    for one in all {
        if line.len() + one.len() > COLUMNS && line != indent {
            text += line.trim_end();
            text += "\n";
            line.clone_from(&indent);
        }
        let _ = write!(line, " {one};");
    }
    match line.strip_suffix(';') {
        Some(line) => text + line + "\n",
        None => text,
    }
}

impl ElectionOutcome {
    fn text(&self) -> String {
        let name = of_group(&self.group);
        let text = format!("{:8.3}s  term {}{name}: ", self.at_s, self.term);
        let stood = self.candidate.as_ref().map(|candidate| match self.rivals {
            0 => format!("{candidate} stood"),
            1 => format!("{candidate} and another node stood for election"),
            n => format!("{candidate} and {n} others stood for election"),
        });
        let led = match (&self.leader, self.took_s) {
            (Some(leader), Some(took)) => format!("{leader} led after {:.0} ms", took * 1e3),
            (Some(leader), None) => format!("{leader} led"),
            (None, _) => "no node led".into(),
        };
        text + &stood.into_iter().chain([led]).collect::<Vec<_>>().join("; ")
    }
}

fn of_group(group: &str) -> String {
    if group.is_empty() { String::new() } else { format!(" of {group}") }
}

fn invariant(invariant: Invariant, state: InvariantState, counts: Ledger) -> InvariantOutcome {
    let (times, why) = match state {
        InvariantState::Holds(times) | InvariantState::Violated(times) => (times, None),
        InvariantState::NotMade(why) | InvariantState::Open(why) => (0, Some(why.into())),
    };
    let meaning = invariant.meaning().into();
    InvariantOutcome { invariant, meaning, verdict: counts.verdict(), times, why, counts }
}

/// Whether a reported leader fits those on the wire. These are only the first of each term, so a
/// term that may have had several fits any node.
fn is_shown<'a>(
    (node, term): (&str, Option<u64>),
    mut led: impl Iterator<Item = (Option<&'a str>, u64)>,
    terms_have_one_leader: bool,
) -> bool {
    led.any(|(leader, own)| {
        let may_be_later = !terms_have_one_leader && leader.is_some() && term == Some(own);
        may_be_later || (leader == Some(node) && term.is_none_or(|term| term == own))
    })
}

/// The names of members: the nodes on which they were seen.
struct Names<'a> {
    nodes: &'a [String],
    watched: &'a Watched,
}

impl Names<'_> {
    fn name(&self, member: Member) -> String {
        let known = self.watched.members.iter().find(|(one, _)| *one == member);
        let node = known.and_then(|(_, node)| self.nodes.get(usize::from(node.0)));
        node.cloned().unwrap_or_else(|| format!("member {}", member_text(member)))
    }
}

#[cfg(test)]
mod tests {
    use super::is_shown;

    #[test]
    fn a_second_leader_of_a_term_does_not_make_a_description_wrong() {
        let led = || [(Some("n2"), 5), (None, 6)].into_iter();
        assert!(is_shown(("n2", Some(5)), led(), true) && is_shown(("n2", None), led(), true));
        assert!(is_shown(("n3", Some(5)), led(), false));
        assert!(!is_shown(("n3", Some(5)), led(), true));
        assert!(!is_shown(("n3", Some(6)), led(), false) && !is_shown(("n3", None), led(), false));
    }
}
