//! The actions and conditions that scripts use, and what the manual says of each.

use crate::script::{Mode, Ms};
use raftq_core::wire::Kind;

/// What an action does to a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Accept,
    Drop,
    Hold,
    Delay(Ms),
    /// It drops some.
    Lose,
    /// The model does not predict it. The tests of the engine do.
    Unknown,
}

/// The first ones are the most frequent.
pub(crate) const PACKET_ACTIONS: [(&str, Effect); 17] = [
    ("drop", Effect::Drop),
    ("hold", Effect::Hold),
    ("{ delay: 800ms }", Effect::Delay(800)),
    ("cut", Effect::Drop),
    ("{ delay: 300ms }", Effect::Delay(300)),
    ("accept", Effect::Accept),
    ("reject", Effect::Drop),
    ("{ loss: 30% }", Effect::Lose),
    ("{ mark: 16 }", Effect::Delay(0)),
    ("{ duplicate: 100% }", Effect::Delay(0)),
    ("{ corrupt: 100% }", Effect::Delay(0)),
    ("[{ delay: 10ms }, { reorder: 25% }]", Effect::Unknown),
    ("{ rate: 1mbit }", Effect::Unknown),
    ("{ slot: 20ms }", Effect::Unknown),
    ("reset", Effect::Unknown),
    ("stall", Effect::Unknown),
    ("late", Effect::Unknown),
];

/// What an action does to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Harm {
    Pauses,
    /// The node is down until the action is undone.
    Ends,
    /// The node runs, on a faulty host, until the action is undone.
    Impairs,
    /// The action has no length.
    Instant,
}

/// Each action, and the first of `signals`, `containers` and `run` that allows it.
pub(crate) const NODE_ACTIONS: [(&str, Harm, Mode); 27] = [
    ("pause", Harm::Pauses, Mode::Signals),
    ("kill", Harm::Ends, Mode::Signals),
    ("{ cpu: 10% }", Harm::Impairs, Mode::Signals),
    ("wipe", Harm::Instant, Mode::Run),
    ("restart", Harm::Instant, Mode::Containers),
    ("crash", Harm::Ends, Mode::Signals),
    ("stop", Harm::Ends, Mode::Signals),
    ("{ clock: strobe }", Harm::Impairs, Mode::Signals),
    ("{ command: do it, timeout: 9s, undo: undo it }", Harm::Impairs, Mode::Signals),
    ("{ memory: 64MB }", Harm::Impairs, Mode::Signals),
    ("{ files: 32 }", Harm::Impairs, Mode::Signals),
    ("resume", Harm::Instant, Mode::Signals),
    ("start", Harm::Instant, Mode::Containers),
    ("power_failure", Harm::Ends, Mode::Run),
    ("{ disk: full }", Harm::Impairs, Mode::Run),
    ("remove", Harm::Ends, Mode::Run),
    ("rolling restart", Harm::Instant, Mode::Run),
    ("replace", Harm::Instant, Mode::Run),
    ("add", Harm::Instant, Mode::Run),
    ("transfer", Harm::Instant, Mode::Run),
    ("compact", Harm::Instant, Mode::Run),
    ("defragment", Harm::Instant, Mode::Run),
    ("{ call: backup }", Harm::Instant, Mode::Run),
    ("add learner", Harm::Instant, Mode::Run),
    ("promote", Harm::Instant, Mode::Run),
    ("upgrade", Harm::Instant, Mode::Run),
    ("downgrade", Harm::Instant, Mode::Run),
];

/// Which of the nodes' datagrams meet a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Selects {
    All,
    Nothing,
    Messages(Kind),
    /// The model does not predict it.
    Some,
}

pub(crate) const CONDITIONS: [(&str, Selects); 24] = [
    ("{ contains: pi }", Selects::All),
    ("{ contains: other }", Selects::Nothing),
    ("{ contains: ng }", Selects::All),
    ("{ message: snapshot }", Selects::Messages(Kind::Snapshot)),
    ("{ message: heartbeat }", Selects::Messages(Kind::Heartbeat)),
    ("{ message: vote_request }", Selects::Messages(Kind::VoteRequest)),
    ("{ entries: 1 }", Selects::Messages(Kind::Append)),
    ("{ proto: udp }", Selects::All),
    ("{ port: 7000 }", Selects::All),
    ("{ payload: 4 }", Selects::All),
    ("{ size: 32 }", Selects::All),
    ("{ ecn: not_ect }", Selects::All),
    ("{ dscp: 7 }", Selects::Nothing),
    ("{ flags: syn }", Selects::Nothing),
    ("{ granted: true }", Selects::Nothing),
    ("{ for_read: true }", Selects::Nothing),
    ("{ group: other }", Selects::Nothing),
    ("{ chance: 50% }", Selects::Some),
    ("{ every_nth: 3 }", Selects::Some),
    ("{ first: 2 }", Selects::Some),
    ("{ flow: new, term: 2 }", Selects::Some),
    ("{ from_role: leader }", Selects::Some),
    ("{ dialled_by: sender }", Selects::Some),
    ("{ offset: 0 }", Selects::Some),
];

pub(crate) const CLUSTER_EVENTS: [&str; 4] =
    ["leader_elected", "term_change", "election_started", "first_entry"];

/// A held file operation starts rules as a client does.
pub(crate) const CLIENT_EVENTS: [&str; 5] =
    ["write_answered", "write_called", "read_called", "read_answered", "disk_held"];

/// The word of an action, such as `cpu` in `{ cpu: 10% }`.
pub(crate) fn word(action: &str) -> &str {
    action.trim_start_matches("{ ").split(':').next().unwrap_or_default()
}

/// What the action with this word does.
pub(crate) fn harm(action: &str) -> Harm {
    NODE_ACTIONS.iter().find(|it| word(it.0) == action).expect("an action on nodes").1
}

pub(crate) fn allows(mode: Mode, needed: Mode) -> bool {
    match mode {
        Mode::Attach => false,
        Mode::Signals | Mode::Exec => needed == Mode::Signals,
        Mode::Containers => needed != Mode::Run,
        Mode::Run => true,
    }
}
