//! The state of an experiment in one line: its phase, the leader, the operation rate, and what is
//! being done to the cluster.

use raftq_common::time::Nanos;
use raftq_kernel::terminal::color::{Line, TextStyle, bar};

/// Width of the progress bar, columns.
const BAR: usize = 12;

/// The contents of the line.
#[derive(Clone, Debug)]
pub(crate) struct ProgressLine<'a> {
    /// The phase of the run.
    pub(crate) phase: &'a str,
    /// Time left in the phase, if that is known.
    pub(crate) left: Option<Nanos>,
    /// How much of the phase is over, from 0 to 1.
    pub(crate) share: Option<f64>,
    /// The leader, and its term if that is known.
    pub(crate) leader: Option<(String, Option<u64>)>,
    /// Calls answered per second.
    pub(crate) rate: u64,
    /// Rules and faults that are active.
    pub(crate) active: &'a [String],
}

impl ProgressLine<'_> {
    /// The line. If it is too long, the least important parts are left out.
    pub(crate) fn line(&self) -> Line {
        let bar = self.share.map_or(String::new(), |share| bar(share, BAR));
        let left = self.left.map_or(String::new(), |l| format!("{:.0} s left", l.as_secs_f64()));
        let (leader, tone) = match &self.leader {
            Some((name, Some(term))) => (format!("{name} leads term {term}"), TextStyle::Leader),
            Some((name, None)) => (format!("{name} leads"), TextStyle::Leader),
            None => ("no node leads".to_owned(), TextStyle::Doubt),
        };
        let rate_tone = if self.rate == 0 { TextStyle::Doubt } else { TextStyle::Plain };
        let active = match self.active {
            [] => String::new(),
            active => format!("[{}]", active.join(", ")),
        };
        Line::new()
            .piece(self.phase, TextStyle::Strong, 9)
            .piece(bar, TextStyle::Quiet, 1)
            .piece(left, TextStyle::Plain, 5)
            .piece(leader, tone, 4)
            .piece(format!("{} ops/s", self.rate), rate_tone, 6)
            .list(active, TextStyle::Doubt, 7)
    }
}

#[cfg(test)]
mod tests {
    use super::ProgressLine;
    use raftq_common::time::Nanos;

    #[test]
    fn what_matters_least_gives_way_on_a_narrow_terminal() {
        let active = ["cut the leader off".to_owned()];
        let standing = ProgressLine {
            phase: "faults",
            left: Some(Nanos::from_secs(5)),
            share: Some(0.5),
            leader: Some(("n2".into(), Some(3))),
            rate: 31_200,
            active: &active,
        };
        let line = standing.line();
        assert_eq!(
            line.plain(),
            "faults  \u{2501}\u{2501}\u{2501}\u{2501}\u{2501}\u{2501}\u{2500}\u{2500}\u{2500}\
             \u{2500}\u{2500}\u{2500}  5 s left  n2 leads term 3  31200 ops/s  [cut the leader off]"
        );
        assert_eq!(
            line.fitted(70, false),
            "faults  5 s left  n2 leads term 3  31200 ops/s  [cut the leader off]"
        );
        assert_eq!(line.fitted(55, false), "faults  5 s left  31200 ops/s  [cut the leader off]");
        assert_eq!(line.fitted(41, false), "faults  5 s left  31200 ops/s  [cut the\u{2026}");
    }

    #[test]
    fn a_missing_leader_is_shown() {
        let standing = ProgressLine {
            phase: "settling",
            left: None,
            share: None,
            leader: None,
            rate: 0,
            active: &[],
        };
        assert_eq!(standing.line().plain(), "settling  no node leads  0 ops/s");
    }
}
