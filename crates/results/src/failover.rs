//! How long each fault was felt, and how long the user's application was down.

use super::run_record::Checked;
use raftq_common::check::CheckName;
use raftq_common::ledger::Outcome;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The times of all faults, and the result of the user's probe.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Failovers {
    /// One entry for each activation of a rule and each fault of nodes, in order.
    pub faults: Vec<Failover>,
    /// The number of further faults, for which there was no room.
    #[serde(default, skip_serializing_if = "super::is_zero")]
    pub left_out: usize,
    /// What the probe has seen, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub application: Option<Application>,
}

/// The times of one fault. Faults that overlap share what happened meanwhile.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Failover {
    /// The name of the rule or step.
    pub fault: String,
    /// The nodes that it acted on; for a rule, those that are part of all its links.
    pub nodes: Vec<String>,
    /// The leader at its start.
    pub old_leader: Option<String>,
    /// The first leader that was elected after its start.
    pub new_leader: Option<String>,
    /// Its start, in seconds on the rules' clock.
    pub start_s: f64,
    /// From its start to its end.
    pub lasted: Measured,
    /// From its start until a node had no leader, or stood for election.
    pub noticed: Measured,
    /// From its start until a leader was elected.
    pub elected: Measured,
    /// From its start until a write of raftq succeeded again.
    pub first_write: Measured,
    /// The longest time without a write that began after its end, and before the next fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub later_write_outage: Option<Measured>,
    /// From its start until the probe succeeded again, after its longest outage.
    pub answered: Measured,
    /// The length of that outage.
    pub downtime: Measured,
    /// From its end until all members followed one leader.
    pub all_back: Measured,
}

/// A time, or why there is none.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "is", content = "seconds", rename_all = "snake_case")]
pub enum Measured {
    /// It took so many seconds.
    Took(f64),
    /// A lower bound: the next fault began, raftq ended, or the outage lasted until healing.
    MoreThan(f64),
    /// It did not happen.
    None,
    /// raftq could not see it.
    NotMeasured,
}

/// What the user's probe has seen since the start of the rules' clock.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Application {
    /// The URL without login and query, or the first word of the command.
    pub probe: String,
    /// The time after which a request has failed, in seconds.
    pub timeout_s: f64,
    /// The number of requests.
    pub requests: u64,
    /// The number of those that failed.
    pub failed: u64,
    /// Why the last of them failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    /// The longest time from a request to the next success, in seconds.
    pub downtime_s: f64,
    /// The limit of that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_downtime_s: Option<f64>,
    /// Whether the application was still down at the end.
    pub is_down: bool,
    /// The longest time in which no request was under way, in seconds.
    pub unobserved_s: f64,
    /// The first 10,000 outages: requests failed, or one took unusually long.
    pub outages: Vec<Outage>,
    /// The indices of the outages that lasted until healing. Their lengths are lower bounds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unrecovered: Vec<usize>,
}

/// A time without a successful request.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Outage {
    /// Its start, in seconds on the rules' clock.
    pub from_s: f64,
    /// Its end.
    pub to_s: f64,
    /// Whether it ended with a success.
    pub ended: bool,
}

impl Measured {
    /// The same time as a lower bound.
    #[must_use]
    pub fn as_lower_bound(self) -> Self {
        if let Self::Took(seconds) = self { Self::MoreThan(seconds) } else { self }
    }
}

impl Failovers {
    /// Whether nothing was measured.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.faults.is_empty() && self.application.is_none()
    }

    /// A host was lost at this time. Its agent has then ended its faults, at an unknown time.
    pub fn lose_host(&mut self, at_s: f64) {
        for fault in &mut self.faults {
            let is_before = matches!(fault.lasted, Measured::Took(s) if fault.start_s + s < at_s);
            if !is_before {
                fault.lasted = Measured::MoreThan((at_s - fault.start_s).max(0.0));
                fault.all_back = Measured::NotMeasured;
            }
        }
    }

    /// When the application was first down for longer than its limit, on the rules' clock.
    #[must_use]
    pub fn limit_passed_s(&self) -> Option<f64> {
        let app = self.application.as_ref()?;
        let limit = app.max_downtime_s?;
        app.outages.iter().find(|it| it.to_s - it.from_s > limit).map(|it| it.from_s + limit)
    }

    /// The result of the check `downtime`, if there is a limit.
    #[must_use]
    pub fn checked(&self) -> Option<Checked> {
        let app = self.application.as_ref()?;
        let limit = app.max_downtime_s?;
        let (outcome, doubt) = if app.downtime_s > limit {
            (Outcome::Violated, String::new())
        } else if app.is_down {
            (Outcome::Missing, ", but raftq ended before the outage did".into())
        } else if !app.unrecovered.is_empty() {
            (Outcome::Missing, ", so let the fault last longer than that".into())
        } else if app.unobserved_s > limit {
            let pause = app.unobserved_s;
            (Outcome::Missing, format!(", but the probe has paused for {pause:.2} s"))
        } else if app.requests > app.failed {
            (Outcome::Passed, String::new())
        } else {
            (Outcome::Missing, ", but no request of the probe succeeded in that time".into())
        };
        let detail = format!("{app}; the limit is {limit} s{doubt}");
        Some(Checked::new(CheckName::Downtime, outcome, detail))
    }
}

impl Application {
    /// Whether the downtime might have been longer if raftq or its fault had gone on.
    #[must_use]
    pub fn is_lower_bound(&self) -> bool {
        self.caveat().is_some()
    }

    /// The reason for that, as the rest of a sentence about the application.
    #[must_use]
    pub fn caveat(&self) -> Option<&'static str> {
        if self.is_down {
            return Some("is still down");
        }
        (!self.unrecovered.is_empty()).then_some("did not recover during the fault")
    }
}

impl fmt::Display for Application {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let longest = self.downtime_s;
        let bound = if self.is_lower_bound() { ">" } else { "" };
        match self.outages.len() {
            0 => write!(f, "the application always answered within {longest:.2} s")?,
            1 => write!(f, "the application was down for {bound}{longest:.2} s")?,
            n if self.is_lower_bound() => {
                write!(f, "the application was down {n} times, at worst for >{longest:.2} s")?;
            }
            n => write!(f, "the application was down {n} times, for up to {longest:.2} s")?,
        }
        self.caveat().map_or(Ok(()), |caveat| write!(f, ", and {caveat}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdicts::CheckVerdict;

    #[test]
    fn a_limit_holds_only_if_the_application_was_seen_to_keep_it() {
        use CheckVerdict::{Holds, Undecided, Violated};
        for (max_downtime_s, downtime_s, is_down, unobserved_s, expected) in [
            (Some(2.0), 1.9, false, 0.1, Some(Holds)),
            (Some(2.0), 2.1, false, 0.1, Some(Violated)),
            (Some(2.0), 2.1, true, 3.0, Some(Violated)),
            (Some(2.0), 1.9, true, 0.1, Some(Undecided)),
            (Some(2.0), 0.0, false, 3.0, Some(Undecided)),
            (None, 9.0, true, 0.1, None),
        ] {
            let application = Some(Application {
                probe: "check".into(),
                timeout_s: 5.0,
                requests: 9,
                failed: 1,
                last_error: None,
                downtime_s,
                max_downtime_s,
                is_down,
                unobserved_s,
                ..Application::default()
            });
            let all = Failovers { application, ..Failovers::default() };
            assert_eq!(all.checked().map(|checked| checked.verdict()), expected, "{all:?}");
        }
    }

    #[test]
    fn a_downtime_that_only_healing_ended_passes_no_limit() {
        for (limit, expected) in [(20.0, CheckVerdict::Undecided), (5.0, CheckVerdict::Violated)] {
            let application = Some(Application {
                downtime_s: 13.76,
                max_downtime_s: Some(limit),
                outages: vec![Outage { from_s: 0.0, to_s: 13.76, ended: true }],
                unrecovered: vec![0],
                ..Application::default()
            });
            let all = Failovers { application, ..Failovers::default() };
            let Checked { ledger, detail, .. } = all.checked().expect("a limit");
            assert_eq!(ledger.verdict(), expected);
            assert!(detail.contains(">13.76 s, and did not recover during the fault"), "{detail}");
        }
    }
}
