//! The actions of `do`, one file each: its fields as they are written, which editors show, how they
//! are read and compiled, and how the action is shown.
//!
//! A new action needs its file, its lines in [`Action`], [`Action::describe`] and [`OF_PACKETS`],
//! and its effect on a packet in `engine/walk.rs`.

mod accept;
mod breakpoint;
mod call;
mod chance;
mod corrupt;
mod cut;
mod delay;
mod drop;
mod duplicate;
mod hold;
pub mod host_faults;
mod loss;
mod mark;
pub(crate) mod process_action;
mod rate;
mod reject;
mod reorder;
mod reset;
mod slot;
mod stall;
mod trigger;

use super::values::At;
use super::values::schema_forms::forms;
use super::values::shared_data::Collected;
use crate::time::Nanos;
use crate::yaml::diagnostic::{Diagnostic, nearest, quote};
use crate::yaml::document::{Node, Value};
use crate::yaml::reader::Reader;
use crate::yaml::validate::is_word;
use host_faults::HostFault;
use process_action::ProcessAction;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use std::sync::LazyLock;

pub use chance::Probability;
pub use corrupt::{Corrupt, Part};
pub use delay::{Delay, Order};
pub use drop::Dropped;
pub use duplicate::{COPIES_MAX, Duplicate};
pub use hold::{Hold, Until};
pub use loss::LossModel;
pub use mark::Mark;
pub use rate::{Per, Rate};
pub use reject::Reject;
pub use reorder::Reorder;
pub use slot::Slot;
pub use trigger::Trigger;

pub(super) use drop::DropFields;
pub(super) use hold::WrittenUntil;

use chance::correlation;

/// One step of `do`. The *walk* is a packet's way through the rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Action {
    /// Ends the walk; delays added so far remain.
    Accept,
    /// Ends the walk for the packets that it drops.
    Drop(Dropped),
    /// Ends the walk: a RST is sent instead of the segment, and held packets of its direction of
    /// the flow are dropped. A packet from which no RST can be made is dropped. Only in rules about
    /// TCP.
    Reset,
    /// Ends the walk: from this segment on, only acknowledgements arrive in its direction of the
    /// flow, until the flow ends. Only in rules about TCP.
    Stall {
        /// This long after the stall began, a RST is sent instead of the next segment, and ends it.
        reset_after: Option<Nanos>,
    },
    /// Adds to the packet's delay; the walk continues.
    Delay(Delay),
    /// Ends the walk for the packets that it loses.
    Lose(LossModel),
    /// Removes the delays so far from some packets; the walk continues.
    Reorder(Reorder),
    /// Some packets arrive more than once; the walk continues.
    Duplicate(Duplicate),
    /// Changes the payload of some packets; the walk continues.
    Corrupt(Corrupt),
    /// Adds the wait for the packet's turn to its delay, and drops the packet if that is too long.
    Rate(Rate),
    /// Adds the wait for the packet's slot to its delay; the walk continues.
    Slot(Slot),
    /// Ends the walk: the packet is dropped, and its sender gets an error.
    Reject(Reject),
    /// Ends the walk: the packet is held, and so are all after it in its direction of the flow.
    Hold(Hold),
    /// Sets the packet's mark; the walk continues.
    Mark(Mark),
    /// Triggers a fault, once per activation: drops the packet, and from then on everything to and
    /// from the nodes of the fault, until the fault is over. The only action of its rule.
    Trigger(Trigger),
    /// Ends a step, once: this packet and all later ones wait for the next table, which judges
    /// them. The only action of its rule.
    Breakpoint,
}

/// How each action on packets is written, in the order of messages.
const OF_PACKETS: &[Grammar] = &[
    accept::GRAMMAR,
    reset::GRAMMAR,
    drop::GRAMMAR,
    delay::GRAMMAR,
    stall::GRAMMAR,
    loss::GRAMMAR,
    reorder::GRAMMAR,
    duplicate::GRAMMAR,
    corrupt::GRAMMAR,
    rate::GRAMMAR,
    slot::GRAMMAR,
    mark::GRAMMAR,
    reject::GRAMMAR,
    hold::GRAMMAR,
    hold::LATE,
    cut::GRAMMAR,
];

fn grammars() -> impl Iterator<Item = &'static Grammar> {
    OF_PACKETS.iter().chain([&call::GRAMMAR]).chain(host_faults::GRAMMARS)
}

impl Action {
    /// Whether each packet still arrives as it was sent.
    #[must_use]
    pub fn delivers(&self) -> bool {
        use Action::{Accept, Breakpoint, Delay, Duplicate, Mark, Reorder, Trigger};
        matches!(
            self,
            Accept | Breakpoint | Delay(_) | Duplicate(_) | Mark(_) | Reorder(_) | Trigger(_)
        )
    }

    fn describe<T>(&self, of: impl FnOnce(&dyn Describe) -> T) -> T {
        match self {
            Self::Accept => of(&accept::Accept),
            Self::Drop(what) => of(what),
            Self::Reset => of(&reset::Reset),
            Self::Stall { reset_after } => of(&stall::Stall(*reset_after)),
            Self::Delay(delay) => of(delay),
            Self::Lose(losing) => of(losing),
            Self::Reorder(reorder) => of(reorder),
            Self::Duplicate(duplicate) => of(duplicate),
            Self::Corrupt(corrupt) => of(corrupt),
            Self::Rate(rate) => of(rate),
            Self::Slot(slot) => of(slot),
            Self::Reject(with) => of(with),
            Self::Hold(hold) => of(hold),
            Self::Mark(mark) => of(mark),
            Self::Trigger(trigger) => of(trigger),
            Self::Breakpoint => of(&breakpoint::Breakpoint),
        }
    }

    /// What raftq has to know of it besides its effect on a packet.
    #[must_use]
    pub fn properties(&self) -> Properties {
        self.describe(|action| action.properties())
    }

    /// As text for a cell of the link matrix.
    pub(super) fn short(&self) -> String {
        self.describe(|action| action.short())
    }

    /// As full text.
    pub(super) fn long(&self, name: RuleNames<'_>) -> String {
        self.describe(|action| action.long(name))
    }

    pub(super) fn json(&self, name: RuleNames<'_>) -> serde_json::Value {
        self.describe(|action| action.json(name))
    }
}

/// The names of rules by their index, for actions that refer to other rules.
pub type RuleNames<'n> = &'n dyn Fn(u16) -> String;

/// What each action defines about itself.
///
/// This one describes an action that would drop every `n`th packet of a link:
///
/// ```
/// use raftq_core::rules::table::{Describe, Properties, RuleNames, State};
/// use serde_json::{Value, json};
///
/// struct DropEvery(u32);
///
/// impl Describe for DropEvery {
///     fn properties(&self) -> Properties {
///         // One word for each link counts its packets.
///         Properties { state: State { words: 1, per_link: true }, ..Properties::default() }
///     }
///
///     fn short(&self) -> String {
///         format!("drop 1/{}", self.0)
///     }
///
///     fn json(&self, _: RuleNames<'_>) -> Value {
///         json!({ "drop_every": self.0 })
///     }
/// }
///
/// assert_eq!(DropEvery(3).long(&|index| format!("rule {index}")), "drop 1/3");
/// ```
pub trait Describe {
    /// What raftq has to know of it besides its effect on a packet.
    fn properties(&self) -> Properties;

    /// A word or two.
    fn short(&self) -> String;

    /// All that the rule file says about it.
    fn long(&self, _: RuleNames<'_>) -> String {
        self.short()
    }

    /// A map whose only key is the word of the action.
    fn json(&self, name: RuleNames<'_>) -> serde_json::Value;
}

/// What raftq has to know of an action besides its effect on a packet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a property of its own")]
pub struct Properties {
    /// Whether it draws random numbers.
    pub is_random: bool,
    /// Whether no action after it is ever reached.
    pub ends: bool,
    /// Whether it holds packets for a time that `reorder` can take back.
    pub delays: bool,
    /// Whether it works only with TCP.
    pub only_tcp: bool,
    /// Whether it has to know which flow a packet belongs to.
    pub needs_flow: bool,
    /// What it requires of packets.
    pub needs: Needs,
    /// The longest time that it holds a packet, as far as the size of the queue depends on it.
    pub longest: Nanos,
    /// What it remembers between packets.
    pub state: State,
}

/// The state of an action between packets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// The number of words.
    pub words: u32,
    /// Whether there is one state for each link, instead of each direction of each flow.
    pub per_link: bool,
}

impl State {
    /// The last draw, if draws are correlated.
    fn correlated(correlation: u64) -> Self {
        Self { words: u32::from(correlation > 0), per_link: false }
    }
}

/// What a rule requires of the packets that it matches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Needs {
    /// Each is one segment on the wire, and not a GSO packet of several: a chance applies to each
    /// segment, and only a single segment can be changed, or complete a message.
    pub segments: bool,
    /// All its bytes can be read.
    pub bytes: bool,
    /// raftq can send packets of its own to nodes.
    pub injects: bool,
}

impl Needs {
    /// The requirements of both together.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            segments: self.segments || other.segments,
            bytes: self.bytes || other.bytes,
            injects: self.injects || other.injects,
        }
    }
}

/// An action as it was written.
#[derive(Clone, Debug)]
pub(super) enum Written {
    /// Its meaning depends on nothing else in the file.
    Done(Action),
    Drop(DropFields),
    Cut,
    Delay(delay::DelayFields),
    Hold(hold::HoldFields),
    Process(ProcessAction),
    Host(HostFault),
}

/// How an action is written.
struct Grammar {
    word: &'static str,
    alone: WithoutValue,
    value: Option<ValueForm>,
}

/// What the word of an action means without a value.
enum WithoutValue {
    /// An action, with its description for editors.
    Means(fn() -> Written, &'static str),
    /// A mistake. This is an example with a value.
    Needs(&'static str),
}

/// The value of an action.
struct ValueForm {
    /// What the action does with this value, for editors and `docs/keys.md`.
    about: &'static str,
    read: fn(&mut Reader<'_>, &Node) -> Option<Written>,
    schema: fn(&mut SchemaGenerator) -> Schema,
    /// The keys of each map that can be in the value.
    #[cfg_attr(not(test), expect(dead_code, reason = "compared with the schema"))]
    keys: &'static [&'static [&'static str]],
}

/// The actions that can have a value.
static KEYS: LazyLock<Vec<&'static str>> = LazyLock::new(|| {
    grammars().filter(|action| action.value.is_some()).map(|action| action.word).collect()
});

/// Limit of steps in one `do`.
const STEPS_MAX: usize = 16;

/// Reads one action, or a list of them.
pub(super) fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Vec<At<Written>>> {
    let steps = reader.one_or_list(node, step)?;
    if steps.len() > STEPS_MAX {
        let message = format!("`do` has {} actions; the limit is {STEPS_MAX}", steps.len());
        reader.report(Diagnostic::error(message).at(node.span).help("delays can be added up"));
        return None;
    }
    Some(steps)
}

fn step(reader: &mut Reader<'_>, node: &Node) -> Option<At<Written>> {
    let value = match &node.value {
        Value::Scalar { text, .. } => word(reader, node, text)?,
        // Its settings are next to it.
        Value::Map(entries) if entries.iter().any(|(key, _)| is_word(&key.text, "command")) => {
            host_faults::command::read(reader, node)?
        }
        Value::Map(_) => map(reader, node)?,
        Value::List(_) => {
            let message = "expected an action, found a list";
            reader.report(Diagnostic::error(message).at(node.span));
            return None;
        }
    };
    Some(At { value, span: node.span })
}

/// Reads an action without a value.
fn word(reader: &mut Reader<'_>, node: &Node, text: &str) -> Option<Written> {
    let wrong = match grammars().find(|action| is_word(text, action.word)) {
        Some(Grammar { alone: WithoutValue::Means(action, _), .. }) => return Some(action()),
        Some(Grammar { word, alone: WithoutValue::Needs(example), .. }) => {
            let wrong = Diagnostic::error(format!("{} needs a value", quote(word)));
            wrong.help(format!("write {{ {example} }}"))
        }
        None => {
            let mut processes = ProcessAction::ALL.into_iter();
            if let Some(action) = processes.find(|action| is_word(text, action.name())) {
                return Some(Written::Process(action));
            }
            let words = grammars().map(|action| action.word);
            let words: Vec<&str> =
                words.chain(ProcessAction::ALL.map(ProcessAction::name)).collect();
            let unknown = Diagnostic::error(format!("unknown action {}", quote(text)))
                .help(format!("the actions are {}", words.join(", ")));
            unknown.nearest(nearest(text, words))
        }
    };
    reader.report(wrong.at(node.span));
    None
}

/// Reads an action with its value.
fn map(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    let before = reader.sink.errors();
    let object = reader.object(node, "an action", &KEYS)?;
    let mut keys: Vec<_> = KEYS.iter().filter_map(|key| object.key(key)).collect();
    keys.sort_unstable();
    if let [first, second, ..] = keys.as_slice() {
        let help = "write a list: do: [{ delay: 20ms }, drop]";
        reader.report(
            Diagnostic::error("two actions in one map").at(*second).first(*first).help(help),
        );
    }
    if keys.is_empty() && reader.sink.errors() == before {
        let help = "write accept, drop, or { delay: 20ms }";
        reader.report(Diagnostic::error("this action is empty").at(node.span).help(help));
    }
    // All are read, so that every mistake is reported.
    let read = |Grammar { word, value, .. }: &Grammar| {
        value.as_ref().and_then(|value| reader.field(&object, word, value.read))
    };
    let read: Vec<Option<Written>> = grammars().map(read).collect();
    read.into_iter().flatten().next()
}

/// Checks the actions of a rule against each other, and compiles them.
pub(super) fn compile(
    steps: &[At<Written>],
    is_both_ways: bool,
    collected: &mut Collected<'_>,
    push: &mut impl FnMut(Diagnostic),
) -> Vec<Action> {
    let mut end: Option<&At<Written>> = None;
    let mut actions: Vec<Action> = Vec::with_capacity(steps.len());
    for step in steps {
        if let Some(end) = end {
            push(
                Diagnostic::error("this action is never reached")
                    .at(step.span)
                    .first(end.span)
                    .field("do")
                    .help(
                        "`accept`, `drop`, `reset`, `stall`, `reject` and `hold` end the rule: put \
                         them last",
                    ),
            );
            break;
        }
        let action = match &step.value {
            Written::Done(action) => *action,
            Written::Drop(fields) => {
                Action::Drop(fields.what.map_or(Dropped::Packets, |what| what.value))
            }
            Written::Cut if is_both_ways => Action::Drop(Dropped::Packets),
            Written::Cut => Action::Drop(Dropped::Data),
            Written::Delay(fields) => Action::Delay(delay::compile(fields, collected, push)),
            Written::Hold(fields) => Action::Hold(hold::compile(fields)),
            // `processes.rs` compiles such rules.
            Written::Process(_) | Written::Host(_) => continue,
        };
        let is_delayed = actions.iter().any(|action| action.properties().delays);
        if matches!(action, Action::Reorder(_)) && !is_delayed {
            let help = "write a list: do: [{ delay: 10ms }, { reorder: 25% }]";
            let wrong = Diagnostic::error(
                "no delay comes before `reorder` in this rule, so there is nothing to overtake",
            );
            push(wrong.at(step.span).field("do.reorder").help(help));
        }
        if action.properties().ends {
            end = Some(step);
        }
        actions.push(action);
    }
    actions
}

fn is_short(node: &Node) -> bool {
    matches!(node.value, Value::Scalar { .. })
}

forms!(Written, "Action", |generator| {
    let alone = grammars().filter_map(|action| match action.alone {
        WithoutValue::Means(_, about) => Some((action.word, about)),
        WithoutValue::Needs(_) => None,
    });
    let (words, about): (Vec<&str>, Vec<&str>) = alone.unzip();
    let mut forms = vec![
        json_schema!({ "enum": words, "description": about.join(" ") }),
        json_schema!({
            "enum": ProcessAction::ALL.map(ProcessAction::name),
            "description": PROCESSES,
        }),
    ];
    forms.extend(grammars().filter_map(|action| {
        let form = action.value.as_ref()?;
        let schema = (form.schema)(generator);
        let value = json_schema!({ "description": form.about, "allOf": [schema] });
        Some(json_schema!({
            "type": "object",
            "properties": { action.word: value },
            "required": [action.word],
            "additionalProperties": false,
        }))
    }));
    forms.push(host_faults::command::schema(generator));
    json_schema!({ "anyOf": forms })
});

/// Represents one or more actions in the schema.
pub(super) struct Actions;

forms!(Actions, "Actions", |generator| json_schema!({
    "anyOf": [
        generator.subschema_for::<Written>(),
        { "type": "array", "items": generator.subschema_for::<Written>(), "minItems": 1 },
    ],
}));

/// The description of faults of processes for editors.
const PROCESSES: &str = "Acts on each node in `node`, and on all processes that it started. \
    `kill`: SIGKILL; `crash`: SIGKILL, and no packet passes until it is \
    started again; `stop`: SIGTERM, and SIGKILL after 10 s; `pause`: \
    SIGSTOP; `remove`: removed from the cluster, and stopped. `for` says \
    when these are undone. `start` and `resume` undo them at a time of \
    their own. `restart`, `wipe`: SIGKILL and a new start at once, with \
    its data or without. `rolling restart`: stops and starts one node \
    after the other, and waits each time until all follow one leader. \
    `add`: a removed node comes back without its data; `replace`: remove \
    and add. `transfer`: makes it the leader; `compact`: makes it take a \
    snapshot and drop its log; `defragment`: makes it rewrite its database. \
    `add learner`: `add` without a vote, which `promote` gives. `upgrade`, \
    `downgrade`: a rolling restart with the release of `upgrade_to`, or the \
    first one. Changes of the cluster need an adapter that \
    offers them; without it they are an error, or left out if the rule is \
    `optional`.";

#[cfg(test)]
pub(super) mod tests {
    use super::grammars;

    /// The keys of each map that can be in an action.
    pub(in crate::rules) fn keys() -> Vec<Vec<&'static str>> {
        let mut all = vec![super::host_faults::command::KEYS.to_vec()];
        for action in grammars() {
            let Some(value) = &action.value else { continue };
            all.push(vec![action.word]);
            all.extend(value.keys.iter().map(|keys| keys.to_vec()));
        }
        all
    }
}
