//! What each signal means in each phase. `docs/results.md` has the same table.

/// What a signal asks of raftq.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignalRequest {
    /// Undo all faults, and end.
    End,
    /// Read the rules again.
    Reload,
    /// Undo all faults, then stop (Ctrl-Z).
    Stop,
}

/// What raftq is doing when it reads a signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignalPhase {
    /// `raftq --rules` and `raftq cut`.
    Attached,
    /// The fault phase of an experiment.
    Faults,
    /// Its other phases.
    Experiment,
    /// `raftq hunt` and `raftq shrink`.
    Hunt,
    /// `raftq exec`.
    Exec,
    /// `raftq check`, and the view of another raftq.
    Reading,
    /// A view that has attached raftq.
    AttachedView,
    /// `raftq agent`.
    Agent,
}

/// A signal and its circumstances.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Received {
    /// SIGINT, SIGTERM or SIGQUIT.
    Interrupt,
    /// SIGTSTP.
    Suspend,
    /// SIGHUP.
    Hangup {
        /// raftq was started with SIGHUP ignored, as by `nohup`.
        is_ignored: bool,
        /// A terminal that raftq had is gone.
        is_closed: bool,
    },
}

/// What raftq does about a signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    /// It carries out this request.
    Request(SignalRequest),
    /// It shows this message, and goes on.
    Refused(&'static str),
    /// Nothing.
    Ignored,
}

/// The table.
#[must_use]
pub(super) const fn meaning(phase: SignalPhase, signal: Received) -> Meaning {
    use Meaning::{Ignored, Refused, Request};
    use Received::{Hangup, Interrupt, Suspend};
    use SignalPhase::{Agent, Attached, AttachedView, Exec, Experiment, Faults, Hunt, Reading};
    match (signal, phase) {
        (Hangup { is_closed: false, .. }, Attached) => Request(SignalRequest::Reload),
        (Hangup { is_ignored: true, .. }, _) | (Hangup { .. }, Agent) => Ignored,
        (Interrupt | Hangup { .. }, _) => Request(SignalRequest::End),
        (Suspend, Attached | Faults | Exec | Reading) => Request(SignalRequest::Stop),
        (Suspend, Experiment) => {
            Refused("a run can be suspended only during its faults; Ctrl-C ends it")
        }
        (Suspend, Hunt) => {
            Refused("cannot be suspended while runs inject faults; Ctrl-C keeps the results")
        }
        (Suspend, AttachedView) => Refused("this view has attached raftq: q detaches it first"),
        (Suspend, Agent) => Refused("an agent cannot be suspended; Ctrl-C ends it and its faults"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_has_the_same_table() {
        let manual = include_str!("../../../../docs/results.md");
        let hangup = |is_ignored, is_closed| Received::Hangup { is_ignored, is_closed };
        let columns = [
            Received::Interrupt,
            Received::Suspend,
            hangup(false, false),
            hangup(false, true),
            hangup(true, false),
        ];
        for (phase, name) in [
            (SignalPhase::Attached, "`--rules`, `cut`"),
            (SignalPhase::Faults, "`run`, `replay`: during the faults"),
            (SignalPhase::Experiment, "`run`, `replay`: before and after them"),
            (SignalPhase::Hunt, "`hunt`, `shrink`"),
            (SignalPhase::Exec, "`exec`"),
            (SignalPhase::Reading, "`check`, `watch`"),
            (SignalPhase::AttachedView, "`watch` that has attached"),
            (SignalPhase::Agent, "`agent`"),
        ] {
            let cells = columns.map(|signal| match meaning(phase, signal) {
                Meaning::Request(SignalRequest::End) => "ends",
                Meaning::Request(SignalRequest::Reload) => "reloads",
                Meaning::Request(SignalRequest::Stop) => "suspends",
                Meaning::Refused(_) => "refused",
                Meaning::Ignored => "ignored",
            });
            let row = format!("| {name} | {} |", cells.join(" | "));
            assert!(manual.contains(&row), "{row}");
            assert_eq!(meaning(phase, hangup(true, true)), Meaning::Ignored, "{name}");
        }
    }
}
