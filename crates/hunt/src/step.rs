//! A step of an episode, and how a scenario has it. Times are in milliseconds.

use super::fault::Fault;
use super::yaml::millis;
use raftq_common::file_operations::{FileOperation, FilePoint};
use raftq_common::host_fault::Operation;
use raftq_common::keyword::Keyword;
use raftq_core::rules::table::steps::LoadChange;
use raftq_core::wire::Kind;
use serde_json::{Map, Value, json};

/// Some nodes, by their role or by the names that earlier steps have given them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Nodes {
    Leader,
    Followers,
    Minority,
    Majority,
    Any,
    Rest,
    /// The ends of the message at which the last step has stopped.
    Sender,
    Receiver,
    Random(u64),
    RandomFollowers(u64),
    /// One bit for each name.
    Named(u64),
}

/// Which packets a step applies to, or waits for.
#[derive(Clone, Debug, Default)]
pub(super) struct Packets {
    pub(super) from: Option<Nodes>,
    pub(super) to: Option<Nodes>,
    pub(super) between: Option<[Nodes; 2]>,
    pub(super) kinds: Vec<Kind>,
    pub(super) granted: Option<bool>,
    pub(super) has_entries: bool,
    pub(super) is_for_read: bool,
    pub(super) is_established: bool,
    pub(super) payload_above: Option<u32>,
    pub(super) first: Option<u64>,
    pub(super) every_nth: Option<u64>,
}

/// What a step does to packets or to nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Cut,
    Hold,
    Reject,
    Late,
    Reset,
    /// Leaves it to TCP when the connections go on.
    Drop,
    /// Drops packets, also those that are delayed, and resets the connections at the end.
    DropAndReset,
    Delay(u64),
    /// To so many Mbit/s.
    LimitRate(u8),
    /// In percent.
    Loss(u8),
    Kill,
    Crash,
    Stop,
    Pause,
    PowerFailure,
    TornPowerFailure,
    Compact,
    Defragment,
    Call(Keyword),
    Transfer,
    Remove,
    Replace,
    AddLearner,
    Promote,
    Upgrade,
    /// By so many hours.
    JumpClock(i8),
    HangDisk,
    FillDisk,
    TraceDisk,
    /// So many percent of them.
    FailWrites(u8),
    SlowDisk(u64),
    FailSyncs,
    /// To so many percent.
    LimitCpu(u8),
}

/// What a step does to one file operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileAction {
    HoldBefore,
    HoldAfter,
    Fail,
}

/// What a step does.
#[derive(Clone, Debug)]
pub(super) enum Effect {
    OnPackets(Packets, Action),
    OnNodes(Nodes, Action),
    OnFile(Nodes, FileOperation, FileAction),
    /// Holds nodes at each file point except these.
    OnEachPoint(Nodes, Vec<FilePoint>),
    ChangeLoad(LoadChange),
}

/// What a step can wait for.
#[derive(Clone, Debug)]
pub(super) enum Event {
    Commit,
    WriteAnswered,
    LeaderElected,
    TermChange,
    DiskHeld,
    Done,
    Packet(Packets),
}

/// When a step ends.
#[derive(Clone, Debug)]
pub(super) enum Wait {
    For(u64),
    /// With an event, or after the time.
    Until(Event, u64),
    /// With a commit, which has to come within the time.
    Expect(u64),
    /// When the nodes are compared.
    Compared,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Step {
    /// Only a step that is in force until another one ends it has a name.
    pub(super) name: Option<String>,
    pub(super) ends: Vec<String>,
    /// The names that it gives, with their nodes.
    pub(super) names: Vec<(Nodes, Nodes)>,
    pub(super) effect: Option<Effect>,
    /// The fault that it is part of.
    pub(super) fault: Option<Fault>,
    /// The node that is asked to do it.
    pub(super) via: Option<Nodes>,
    pub(super) wait: Option<Wait>,
    /// Whether it may have no effect, or wait in vain.
    pub(super) is_optional: bool,
}

impl Nodes {
    /// One random node, and one random follower.
    pub(super) const ONE: Self = Self::Random(1);
    pub(super) const FOLLOWER: Self = Self::RandomFollowers(1);

    const fn names(self) -> u64 {
        if let Self::Named(bits) = self { bits } else { 0 }
    }

    /// The named nodes without some of them, if any are left.
    pub(super) fn without(self, others: Self) -> Option<Self> {
        Some(self.names() & !others.names()).filter(|bits| *bits > 0).map(Self::Named)
    }

    fn json(self) -> Value {
        let name = |number: u8| match number {
            ..26 => char::from(b'a' + number).to_string(),
            _ => format!("x{number}"),
        };
        match self {
            Self::Leader => "leader".into(),
            Self::Followers => "followers".into(),
            Self::Minority => "minority".into(),
            Self::Majority => "majority".into(),
            Self::Any => "any".into(),
            Self::Rest => "rest".into(),
            Self::Sender => "sender".into(),
            Self::Receiver => "receiver".into(),
            Self::ONE => "random".into(),
            Self::FOLLOWER => "random follower".into(),
            Self::Random(count) => format!("random {count}").into(),
            Self::RandomFollowers(count) => format!("random {count} followers").into(),
            Self::Named(bits) => one_or_list((0..64).filter(|i| bits >> i & 1 == 1).map(name)),
        }
    }
}

/// All of these named nodes.
impl FromIterator<Self> for Nodes {
    fn from_iter<I: IntoIterator<Item = Self>>(all: I) -> Self {
        Self::Named(all.into_iter().fold(0, |bits, one| bits | one.names()))
    }
}

pub(super) fn one_or_list<T: Into<Value>>(all: impl IntoIterator<Item = T>) -> Value {
    let mut all: Vec<Value> = all.into_iter().map(Into::into).collect();
    if all.len() > 1 { all.into() } else { all.pop().unwrap_or_default() }
}

/// An object without the keys that have no value.
fn without_nulls(mut object: Value) -> Map<String, Value> {
    let mut object = object.as_object_mut().map_or_default(std::mem::take);
    object.retain(|_, value| !value.is_null());
    object
}

impl Packets {
    pub(super) fn between(one: Nodes, other: Nodes) -> Self {
        Self { between: Some([one, other]), ..Self::default() }
    }

    pub(super) fn messages(kinds: &[Kind]) -> Self {
        Self { kinds: kinds.into(), ..Self::default() }
    }

    /// Those with more than so many bytes of data.
    pub(super) fn larger_than(bytes: u32) -> Self {
        Self { payload_above: Some(bytes), ..Self::default() }
    }

    pub(super) fn sent_by(self, nodes: Nodes) -> Self {
        Self { from: Some(nodes), ..self }
    }

    pub(super) fn sent_to(self, nodes: Nodes) -> Self {
        Self { to: Some(nodes), ..self }
    }

    pub(super) fn granted(self, is_granted: bool) -> Self {
        Self { granted: Some(is_granted), ..self }
    }

    /// Its links, and its other conditions.
    fn json(&self) -> [Map<String, Value>; 2] {
        let links = json!({
            "from": self.from.map(Nodes::json),
            "to": self.to.map(Nodes::json),
            "between": self.between.map(|sides| sides.map(Nodes::json)),
        });
        let conditions = json!({
            "message": one_or_list(self.kinds.iter().map(|kind| kind.word())),
            "granted": self.granted,
            "entries": self.has_entries.then_some(">0"),
            "for_read": self.is_for_read.then_some(true),
            "flow": self.is_established.then_some("established"),
            "payload": self.payload_above.map(|bytes| format!(">{bytes}")),
            "first": self.first,
            "every_nth": self.every_nth,
        });
        [links, conditions].map(without_nulls)
    }
}

impl From<Action> for Fault {
    fn from(action: Action) -> Self {
        match action {
            Action::Cut | Action::DropAndReset => Self::Cut,
            Action::Hold => Self::Hold,
            Action::Reject => Self::Reject,
            Action::Late => Self::Late,
            Action::Delay(_) => Self::Delay,
            Action::LimitRate(_) => Self::Bandwidth,
            Action::Loss(_) => Self::Loss,
            Action::Kill => Self::Kill,
            Action::Crash => Self::Crash,
            Action::Stop => Self::Stop,
            Action::Pause => Self::Pause,
            Action::PowerFailure => Self::PowerFailure,
            Action::Compact => Self::Compact,
            Action::Defragment => Self::Defragment,
            Action::Call(_) => Self::Call,
            Action::Transfer => Self::Transfer,
            Action::Remove | Action::Replace => Self::Replace,
            Action::AddLearner | Action::Promote => Self::Learner,
            Action::Upgrade => Self::Upgrade,
            Action::JumpClock(_) => Self::Clock,
            Action::HangDisk => Self::HangingDisk,
            Action::Reset => Self::Reset,
            Action::Drop => Self::LongCut,
            Action::TornPowerFailure => Self::TornWrite,
            Action::FillDisk => Self::FullDisk,
            Action::TraceDisk => Self::FilePoint,
            Action::FailWrites(_) => Self::FailedWrite,
            Action::SlowDisk(_) => Self::SlowDisk,
            Action::FailSyncs => Self::FailedSync,
            Action::LimitCpu(_) => Self::Cpu,
        }
    }
}

impl Action {
    fn is_on_packets(self) -> bool {
        use Fault::{Bandwidth, Cut, Delay, Hold, Late, LongCut, Loss, Reject, Reset};
        let fault = self.into();
        matches!(fault, Cut | Hold | Reject | Late | Delay | Bandwidth | Loss | Reset | LongCut)
    }

    fn json(self) -> Value {
        match self {
            Self::DropAndReset => json!({ "drop": { "heal": "reset" } }),
            Self::Delay(ms) => json!({ "delay": millis(ms) }),
            Self::LimitRate(mbit) => json!({ "rate": format!("{mbit}mbit") }),
            Self::Loss(percent) => json!({ "loss": format!("{percent}%") }),
            Self::Call(name) => json!({ "call": name }),
            Self::Remove => "remove".into(),
            Self::AddLearner => "add learner".into(),
            Self::Promote => "promote".into(),
            Self::JumpClock(hours) => json!({ "clock": { "jump": format!("{hours:+}h") } }),
            Self::HangDisk => json!({ "disk": "hang" }),
            Self::FillDisk => json!({ "disk": "full" }),
            Self::TraceDisk => json!({ "disk": "trace" }),
            Self::FailWrites(100) => json!({ "disk": { "error": "write" } }),
            Self::FailWrites(percent) => {
                json!({ "disk": { "error": { "of": "write", "chance": format!("{percent}%") } } })
            }
            Self::TornPowerFailure => json!({ "power_failure": { "torn": true } }),
            Self::Drop => "drop".into(),
            Self::SlowDisk(ms) => json!({ "disk": { "slow": millis(ms) } }),
            Self::FailSyncs => json!({ "disk": { "error": "sync" } }),
            Self::LimitCpu(percent) => json!({ "cpu": format!("{percent}%") }),
            _ => Fault::from(self).to_string().into(),
        }
    }
}

impl FileAction {
    fn json(self, FileOperation { operation, files }: &FileOperation) -> Value {
        let word = operation.word();
        let disk = match self {
            Self::HoldBefore => json!({ "hold": { "before": word, "files": files } }),
            Self::HoldAfter => json!({ "hold": { "after": word, "files": files } }),
            Self::Fail => json!({ "error": { "of": word, "files": files, "times": 1 } }),
        };
        json!({ "disk": disk })
    }
}

impl From<Packets> for Event {
    fn from(packets: Packets) -> Self {
        Self::Packet(packets)
    }
}

impl Event {
    fn json(&self) -> Value {
        match self {
            Self::Commit => "commit".into(),
            Self::WriteAnswered => "write_answered".into(),
            Self::LeaderElected => "leader_elected".into(),
            Self::DiskHeld => "disk_held".into(),
            Self::Done => "done".into(),
            Self::TermChange => "term_change".into(),
            Self::Packet(packets) => Value::Object(packets.json().into_iter().flatten().collect()),
        }
    }
}

impl Step {
    fn with(effect: Effect, fault: Fault) -> Self {
        Self { effect: Some(effect), fault: Some(fault), ..Self::default() }
    }

    pub(super) fn rule(packets: Packets, action: Action) -> Self {
        Self::with(Effect::OnPackets(packets, action), action.into())
    }

    /// An action on nodes, or on the packets between them and the others.
    pub(super) fn on(nodes: Nodes, action: Action) -> Self {
        if action.is_on_packets() {
            return Self::rule(Packets::between(nodes, Nodes::Rest), action);
        }
        Self::with(Effect::OnNodes(nodes, action), action.into())
    }

    pub(super) fn on_file(nodes: Nodes, file: &FileOperation, action: FileAction) -> Self {
        let fault = match (action, file.operation) {
            (FileAction::Fail, Operation::Sync) => Fault::FailedSync,
            (FileAction::Fail, _) => Fault::FailedWrite,
            _ => Fault::FilePoint,
        };
        Self::with(Effect::OnFile(nodes, file.clone(), action), fault).optional()
    }

    pub(super) fn on_each_point(nodes: Nodes, except: Vec<FilePoint>) -> Self {
        Self::with(Effect::OnEachPoint(nodes, except), Fault::FilePoint).optional()
    }

    pub(super) fn on_load(change: LoadChange) -> Self {
        let fault = if change == LoadChange::Burst { Fault::Burst } else { Fault::Idle };
        Self::with(Effect::ChangeLoad(change), fault)
    }

    /// The same as part of another fault than that of its action.
    pub(super) fn part_of(self, fault: Fault) -> Self {
        Self { fault: Some(fault), ..self }
    }

    pub(super) fn via(self, node: Nodes) -> Self {
        Self { via: Some(node), ..self }
    }

    pub(super) fn optional(self) -> Self {
        Self { is_optional: true, ..self }
    }

    /// As a step of a scenario.
    pub(super) fn json(&self) -> Value {
        let name =
            |(name, nodes): &(Nodes, Nodes)| Some((name.json().as_str()?.into(), nodes.json()));
        let names: Map<String, Value> = self.names.iter().filter_map(name).collect();
        let mut step = json!({
            "name": self.name,
            "end": one_or_list(self.ends.iter().cloned()),
            "let": (!names.is_empty()).then_some(names),
            "via": self.via.map(Nodes::json),
            "optional": self.is_optional.then_some(true),
        });
        match &self.effect {
            None => {}
            Some(Effect::ChangeLoad(change)) => step["load"] = change.word().into(),
            Some(Effect::OnNodes(nodes, action)) => {
                (step["node"], step["do"]) = (nodes.json(), action.json());
            }
            Some(Effect::OnFile(nodes, file, action)) => {
                (step["node"], step["do"]) = (nodes.json(), action.json(file));
            }
            Some(Effect::OnEachPoint(nodes, except)) => {
                let list: Value = except.iter().map(ToString::to_string).collect();
                let hold =
                    if except.is_empty() { "each".into() } else { json!({ "except": list }) };
                (step["node"], step["do"]) = (nodes.json(), json!({ "disk": { "hold": hold } }));
            }
            Some(Effect::OnPackets(packets, action)) => {
                let [links, conditions] = packets.json();
                links.into_iter().for_each(|(key, nodes)| step[key] = nodes);
                step["where"] = json!((!conditions.is_empty()).then_some(conditions));
                step["do"] = action.json();
            }
        }
        match &self.wait {
            None => {}
            Some(Wait::For(ms)) => step["for"] = millis(*ms),
            Some(Wait::Until(event, ms)) => {
                (step["until"], step["within"]) = (event.json(), millis(*ms));
            }
            Some(Wait::Compared) => step["until"] = "compared".into(),
            Some(Wait::Expect(ms)) => {
                (step["expect"], step["within"]) = (Event::Commit.json(), millis(*ms));
            }
        }
        without_nulls(step).into()
    }
}

/// The steps of an episode as a scenario has them, with `heal` at their end.
pub(super) fn episode(steps: &[Step]) -> impl Iterator<Item = Value> + '_ {
    steps.iter().map(Step::json).chain(["heal".into()])
}
