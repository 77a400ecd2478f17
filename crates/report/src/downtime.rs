//! The downtime of the user's application: the headline of the page, and the outages of its lane.

use super::clocks::Clocks;
use super::story::{Downtime, VerdictInfo};
use raftq_common::check::CheckName;
use raftq_results::failover::{Application, Outage};
use raftq_results::failover_text::requests;
use serde::Serialize;

/// The downtime, as the template shows it.
#[derive(Debug, Serialize)]
pub(super) struct Headline<'a> {
    /// The verdict of its check. Without a limit the downtime has no colour.
    class: &'a str,
    said: String,
    why: String,
    probe: String,
}

impl<'a> Headline<'a> {
    /// `None` without a probe.
    pub(super) fn of(verdict: &'a VerdictInfo) -> Option<Self> {
        let app = verdict.failovers.application.as_ref()?;
        let check = verdict.findings.iter().find(|it| it.check == CheckName::Downtime.word());
        let (longest, outages) = (app.downtime_s, app.outages.len());
        let bound = if app.is_lower_bound() { ">" } else { "" };
        let said = if outages == 0 {
            format!("Application always answered within {longest:.2} s")
        } else {
            format!("Application down for {bound}{longest:.2} s")
        };
        let limit = app.max_downtime_s.map_or_else(
            || "No limit was checked; --max-downtime sets one.".to_owned(),
            |limit| format!("The limit is {limit} s."),
        );
        let why = [
            app.caveat().map(|caveat| format!("It {caveat}.")),
            (outages > 1).then(|| format!("This is the longest of {outages} outages.")),
            Some(limit),
        ];
        Some(Self {
            class: check.map_or("measured", |it| it.verdict.word()),
            said,
            why: why.into_iter().flatten().collect::<Vec<_>>().join(" "),
            probe: format!("Probed with {}: {}", app.probe, requests(app)),
        })
    }
}

/// The outages on the run's clock.
pub(super) fn outages(app: &Application, clocks: Clocks) -> Vec<Downtime> {
    let outage = |(i, it): (usize, &Outage)| Downtime {
        from: clocks.of_rules_s(it.from_s),
        to: clocks.of_rules_s(it.to_s),
        ended: it.ended,
        unrecovered: app.unrecovered.contains(&i),
    };
    app.outages.iter().enumerate().map(outage).collect()
}
