//! The violations of a run in order of time, and what led to the first one. Pure.
//!
//! A check without a time of its own, such as `recovers`, judges the end, and comes last.

use super::cause::between;
use super::clocks::seconds;
use super::events::Event;
use super::story::{Band, EvidenceInfo, FindingInfo, Micros, Step, Story, ViolationInfo};
use raftq_common::check::CheckName;
use raftq_results::facts::Fact;
use raftq_results::verdicts::CheckVerdict::Violated;
use std::time::Duration;

/// Of the faults before a violation, those in force are listed, and so many of the latest.
const LATEST_FAULTS: usize = 3;

/// The most faults that are listed in all, and the most leaders and exits.
const FAULTS_MAX: usize = 8;
const MOMENTS_MAX: usize = 2;

/// One message may show both a leader and a violation, with times that differ by their rounding.
const SAME_MESSAGE: Micros = 1_000;

/// The first line of a finding's detail, without the words that announce its further lines.
#[must_use]
pub fn headline(detail: &str) -> &str {
    let line = detail.lines().next().unwrap_or_default();
    let end = line.rfind(". ").map(|at| at + 1).max(line.rfind("; "));
    end.filter(|_| line.ends_with(':')).map_or(line, |end| &line[..end])
}

/// The [`headline`] without the sentence that each violation of linearizability has.
#[must_use]
pub fn gist(detail: &str) -> String {
    let proof = "Some order of the operations explains every response before it, and none explains \
                 this one, too. ";
    // Only the whole result of a run has that warning.
    headline(detail).replace(proof, "").replace("; see the warning)", ")")
}

/// Returns the violations of a story that is otherwise complete.
pub(super) fn of(story: &Story, events: &[Event]) -> Vec<ViolationInfo> {
    let violated: Vec<&FindingInfo> =
        story.verdict.findings.iter().filter(|found| found.verdict == Violated).collect();
    let mut all: Vec<ViolationInfo> = Vec::new();
    for (i, finding) in violated.iter().enumerate() {
        let check = finding.check.as_str();
        let nth = violated[..i].iter().filter(|it| it.check == check).count();
        let plain = ViolationInfo {
            at: -1,
            check: check.to_owned(),
            said: headline(&finding.detail).to_owned(),
            evidence: finding.detail.lines().skip(1).map(str::to_owned).collect(),
            ..ViolationInfo::default()
        };
        let is_exit = |it: &&Event| matches!(it.fact, Some(Fact::Exited { excused: false }));
        let has_exited = check == CheckName::Processes.word();
        let is_downtime = check == CheckName::Downtime.word();
        if check == CheckName::Invariants.word() && !story.alarms.is_empty() {
            all.extend(of_alarms(story));
        } else if let Some(exit) = events.iter().filter(is_exit).nth(nth).filter(|_| has_exited) {
            let node = exit.nodes.first().and_then(|name| node(story, name));
            all.push(ViolationInfo { at: exit.at, since: exit.at, node, ..plain });
        } else if let Some(at) = down_too_long(story).filter(|_| is_downtime) {
            all.push(ViolationInfo { at, since: at, ..plain });
        } else if let Some(proof) = story.evidence.iter().filter(|it| it.check == check).nth(nth) {
            all.push(of_history(story, proof, plain));
        } else if all.iter().all(|other| other.said != plain.said) {
            all.push(plain);
        }
    }
    all.sort_by_key(|it| (it.at < 0, it.at));
    if let Some(first) = all.first_mut() {
        first.circumstances = isolation(story, first).unwrap_or_default();
        first.before = before(story, first);
    }
    all
}

fn down_too_long(story: &Story) -> Option<Micros> {
    let after = Duration::try_from_secs_f64(story.verdict.down_too_long_s?.max(0.0)).ok()?;
    Some(story.run.origin + Micros::try_from(after.as_micros()).ok()?)
}

fn node(story: &Story, name: &str) -> Option<usize> {
    story.nodes.iter().position(|node| node.name == name)
}

/// The first violation of each invariant.
fn of_alarms(story: &Story) -> Vec<ViolationInfo> {
    let mut alarms = Vec::from_iter(&story.alarms);
    alarms.sort_by_key(|alarm| (alarm.invariant.clone(), alarm.at));
    alarms.dedup_by(|later, first| later.invariant == first.invariant);
    let violations = alarms.into_iter().map(|alarm| ViolationInfo {
        at: alarm.at,
        since: alarm.at,
        check: CheckName::Invariants.word().to_owned(),
        invariant: alarm.invariant.clone(),
        said: alarm.said.clone(),
        evidence: alarm.evidence.clone(),
        ..ViolationInfo::default()
    });
    violations.collect()
}

fn of_history(story: &Story, proof: &EvidenceInfo, plain: ViolationInfo) -> ViolationInfo {
    let lines = || proof.lines.iter();
    let last = lines().max_by_key(|line| (line.blamed, line.begin.max(line.end)));
    ViolationInfo {
        at: last.map_or(-1, |line| line.begin.max(line.end)),
        since: lines().map(|line| line.begin).min().unwrap_or_default(),
        node: last.and_then(|line| node(story, line.node.as_deref()?)),
        said: headline(&format!("{}: {}", proof.object, proof.summary)).to_owned(),
        ..plain
    }
}

/// A sentence, if the node of a violation was cut off at that time.
fn isolation(story: &Story, violation: &ViolationInfo) -> Option<String> {
    let (node, at) = (violation.node?, violation.at);
    let is_cut = |link: (usize, usize)| {
        let mut cuts = story.bands.iter().filter(|it| it.is_cut && it.from <= at && at <= it.to);
        cuts.any(|band| band.links.contains(&link))
    };
    let others = || story.nodes.iter().enumerate().filter(|(other, _)| *other != node);
    if story.nodes.len() < 2 || !others().all(|(it, _)| is_cut((node, it)) && is_cut((it, node))) {
        return None;
    }
    let leaders = others().filter_map(|(_, other)| {
        let now = other.roles.iter().find(|span| span.from <= at && at < span.to)?;
        Some((now.term.filter(|_| now.role == "leader")?, &other.name))
    });
    let led = leaders.max().map(|(term, name)| format!(", and {name} led in term {term}"));
    let (name, led) = (&story.nodes[node].name, led.unwrap_or_default());
    Some(format!("At that time {name} was cut off from all other nodes{led}."))
}

/// The faults, leaders and exits before a violation, in order of time.
fn before(story: &Story, violation: &ViolationInfo) -> Vec<Step> {
    let end = story.run.length;
    let (since, at) = if violation.at < 0 { (end, end) } else { (violation.since, violation.at) };
    // A rule that only triggers a fault of nodes is shown by that fault.
    let is_trigger = |band: &Band| {
        let is_its_fault = |other: &Band| other.kind == "process" && other.rule == band.rule;
        band.kind == "packets" && band.links.is_empty() && story.bands.iter().any(is_its_fault)
    };
    let begun: Vec<&Band> =
        story.bands.iter().filter(|band| band.from <= at && !is_trigger(band)).collect();
    // A write may be lost long before a read shows that.
    let first = begun.iter().position(|band| band.to >= since);
    let matters = |(i, band): &(usize, &&Band)| {
        band.to >= at || Some(*i) == first || begun.len() - i <= LATEST_FAULTS
    };
    let faults = begun.iter().enumerate().filter(matters).rev().take(FAULTS_MAX);
    let mut steps: Vec<Step> = faults.map(|(_, band)| fault(story, band, at)).collect();
    steps.reverse();
    for (kind, until) in [("leader", at + SAME_MESSAGE), ("died", at - 1)] {
        let moments = story.moments.iter().filter(|it| it.kind == kind && it.at <= until);
        let latest = moments.rev().take(MOMENTS_MAX);
        steps.extend(latest.map(|it| Step { at: it.at, text: headline(&it.text).to_owned() }));
    }
    steps.sort_by_key(|step| step.at);
    steps
}

fn fault(story: &Story, band: &Band, at: Micros) -> Step {
    let name = |node: usize| story.nodes[node].name.clone();
    let links: Vec<_> = band.links.iter().map(|(from, to)| (name(*from), name(*to))).collect();
    let nodes = if links.is_empty() {
        band.nodes.iter().map(|node| name(*node)).collect::<Vec<_>>().join(", ")
    } else {
        between(&links)
    };
    let does = if band.is_cut { "drop".to_owned() } else { band.does.join(", ") };
    let end = if band.to < at {
        format!("until {}", seconds(band.to - story.run.origin))
    } else {
        "still in force".to_owned()
    };
    Step { at: band.from, text: format!("\"{}\": {does} {nodes}, {end}", band.rule) }
}

#[cfg(test)]
mod tests {
    use super::super::story::{AlarmInfo, EvidenceLine, NodeLane, RoleSpan};
    use super::*;

    const S: Micros = 1_000_000;

    /// n1 is cut off from 1 s to 5 s, and returns an old value at 4 s. n2 leads from 2 s on.
    fn story(checks: &[&str]) -> Story {
        let mut story = Story::default();
        (story.run.origin, story.run.length) = (S, 10 * S);
        let lane = |name: &str| NodeLane { name: name.into(), ..NodeLane::default() };
        story.nodes = ["n1", "n2", "n3"].map(lane).into();
        story.nodes[1].roles =
            vec![RoleSpan { from: 3 * S, to: 10 * S, role: "leader", term: Some(3) }];
        let links = vec![(0, 1), (0, 2), (1, 0), (2, 0)];
        let (rule, from, to) = ("cut".into(), 2 * S, 6 * S);
        story.bands = vec![Band { rule, from, to, links, is_cut: true, ..Band::default() }];
        let (node, begin, end) = (Some("n1".into()), 4 * S, 5 * S);
        story.evidence = vec![EvidenceInfo {
            check: "linearizable".into(),
            object: "key k".into(),
            summary: "a read is impossible. These 2 show it:".into(),
            lines: vec![EvidenceLine { node, begin, end, blamed: true, ..EvidenceLine::default() }],
            ..EvidenceInfo::default()
        }];
        let finding = |check: &&str| FindingInfo {
            check: (*check).into(),
            verdict: Violated,
            detail: format!("about {check}; its evidence:\nfirst"),
        };
        story.verdict.findings = checks.iter().map(finding).collect();
        story
    }

    #[test]
    fn the_earliest_comes_first_whatever_the_order_of_the_checks() {
        let mut story = story(&["recovers", "linearizable", "processes", "invariants", "downtime"]);
        story.verdict.down_too_long_s = Some(3.0);
        let alarm = |at, name: &str| AlarmInfo { at, invariant: name.into(), ..Default::default() };
        story.alarms = vec![alarm(8 * S, "a"), alarm(7 * S, "b"), alarm(3 * S, "a")];
        let exit = |at, excused| Event {
            at,
            rule: String::new(),
            what: String::new(),
            nodes: vec!["n3".into()],
            fact: Some(Fact::Exited { excused }),
        };
        let all = of(&story, &[exit(S, true), exit(6 * S, false)]);
        let order: Vec<_> = all.iter().map(|it| (it.at, it.name())).collect();
        let (history, exit) = ((5 * S, "linearizable"), (6 * S, "processes"));
        let down = (4 * S, "downtime");
        assert_eq!(order, [(3 * S, "a"), down, history, exit, (7 * S, "b"), (-1, "recovers")]);
        assert_eq!((all[3].said.as_str(), all[3].evidence.len()), ("about processes", 1));
    }

    #[test]
    fn a_node_is_called_cut_off_only_if_all_its_links_drop_everything() {
        let mut story = story(&["linearizable"]);
        let first = of(&story, &[]).remove(0);
        assert_eq!(first.said, "key k: a read is impossible.");
        let said = "At that time n1 was cut off from all other nodes, and n2 led in term 3.";
        assert_eq!(first.circumstances, said);
        let text = "\"cut\": drop n1 | n2 n3, still in force".into();
        assert_eq!(first.before, [Step { at: 2 * S, text }]);
        story.bands[0].links.pop();
        assert_eq!(of(&story, &[])[0].circumstances, "");
    }
}
