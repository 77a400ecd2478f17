//! The result of `raftq cut` without `--verbose`: the verdict, the times, and the next command.

use super::AttachArgs;
use raftq_common::text::{counted, first_of};
use raftq_kernel::terminal::color::TextStyle;
use raftq_kernel::terminal::output::Output;
use raftq_results::commands::privileged;
use raftq_results::harm::Harm;
use raftq_results::outcome::{HOLDS, Outcome, VIOLATED};
use raftq_results::verdicts::CheckVerdict;
use raftq_results::{failover_text, hosts};

/// The most untested invariants that are named.
const NAMED_MAX: usize = 3;

fn verdict(outcome: &Outcome) -> (&'static str, &str) {
    let with = |verdict| outcome.findings.iter().filter(move |it| it.verdict == verdict);
    let why = outcome.why.as_deref().unwrap_or_default();
    match outcome.exit_code {
        HOLDS if with(CheckVerdict::Holds).next().is_none() => {
            ("done", "the cut has ended; raftq had nothing to check")
        }
        HOLDS => ("holds", "the cut has ended, and no check is violated"),
        VIOLATED => {
            let alarms = outcome.wire.iter().flat_map(|wire| &wire.alarms);
            let checks = with(CheckVerdict::Violated).map(|finding| finding.check.as_str());
            let harm = Harm::worst(checks.chain(alarms.map(|alarm| alarm.invariant.word())));
            ("violated", harm.map_or(why, |harm| harm.text))
        }
        _ => ("undecided", why),
    }
}

/// The command that writes a rule file for this cluster, if `raftq new rules` can find that.
fn next(AttachArgs { target, fleet, .. }: &AttachArgs) -> Option<String> {
    let urls = target.attach.iter().map(|url| format!("--attach={url}"));
    let adapter = target.adapter.iter().map(|name| format!("--adapter={name}"));
    let options = target.deployment.words().chain(urls).chain(adapter);
    let words = Vec::from_iter(["new".into(), "rules".into()].into_iter().chain(options));
    (target.cluster.is_none() && !fleet.is_given()).then(|| privileged(&words))
}

pub(super) fn text(outcome: &Outcome, args: &AttachArgs) -> String {
    let mut output = Output::for_stdout();
    let (word, why) = verdict(outcome);
    output.verdict(word, why);
    let dropped: u64 = outcome.rules.iter().map(|rule| rule.acted).sum();
    output.row("dropped", &counted(dropped, "packet"));
    output.verbatim(&failover_text::text(&outcome.failovers));
    output.verbatim(&hosts::text(&outcome.hosts));
    output.gap();
    for finding in &outcome.findings {
        let (word, text) = (finding.verdict.word(), &finding.detail);
        output.styled_row(word, TextStyle::of_verdict(word), &format!("{} {text}", finding.check));
    }
    for wire in outcome.wire.iter().filter(|wire| wire.says_something()) {
        let untested = wire.invariants.iter().filter(|it| it.verdict == CheckVerdict::NotMade);
        let names = Vec::from_iter(untested.map(|it| it.invariant.word()));
        if !names.is_empty() {
            let names = first_of(&names, NAMED_MAX, ", ");
            output.row("untested", &format!("{names}; --verbose says why"));
        }
        wire.warnings.first().inspect(|first| output.row("suspicion", &first.said));
    }
    if let Some(next) = next(args).filter(|_| outcome.exit_code == HOLDS) {
        output.whole_row("next", &format!("{next}  # a file for other faults"));
    }
    output.finish()
}
