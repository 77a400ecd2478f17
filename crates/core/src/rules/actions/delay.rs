//! `delay`: the packet is held for a time.

use super::{
    Describe, Grammar, Properties, RuleNames, State, ValueForm, WithoutValue, Written, correlation,
    is_short,
};
use crate::rules::model::format::{percent, share};
use crate::rules::model::random::Distribution;
use crate::rules::values::scalar::show;
use crate::rules::values::schema_forms::short_or_long;
use crate::rules::values::shared_data::Collected;
use crate::rules::values::{At, Chance};
use crate::time::Nanos;
use crate::yaml::diagnostic::Diagnostic;
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use crate::yaml::word::words;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fmt::Write as _;

const KEYS: &[&str] = &["by", "jitter", "distribution", "table", "correlation", "order"];

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "delay",
    alone: WithoutValue::Needs("delay: 20ms"),
    value: Some(ValueForm {
        about: "Delays the packet by this time, in addition to earlier delays.",
        read,
        schema: short_or_long::<Nanos, DelayFields>,
        keys: &[KEYS],
    }),
};

/// How `delay` delays.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub(in crate::rules) struct DelayFields {
    /// How long a packet is held. With `jitter`, this is the center of the distribution.
    #[schemars(with = "Nanos", required)]
    by: At<Nanos>,
    /// Half the width of a uniform distribution, or the standard deviation of a normal one. At most
    /// `by`. Default: `0s`.
    #[schemars(with = "Option<Nanos>")]
    jitter: Option<At<Nanos>>,
    /// The distribution of the jitter. Default: `uniform`.
    #[schemars(with = "Option<Distribution>")]
    distribution: Option<At<Distribution>>,
    /// A file with a distribution table in the format of netem's `.dist` files, instead of
    /// `distribution`. The path is relative to the rule file.
    #[schemars(with = "Option<String>")]
    table: Option<At<String>>,
    /// How often the previous random value in the same direction of the connection is used again.
    /// Default: `0%`.
    #[schemars(with = "Option<Chance>")]
    correlation: Option<At<Chance>>,
    /// `flow`: the packets of a connection stay in order. `free`: jitter can reorder them. Default:
    /// `flow`.
    #[schemars(with = "Option<Order>")]
    order: Option<At<Order>>,
}

/// A delay, drawn for each packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Delay {
    /// The middle of the distribution.
    pub by: Nanos,
    /// Half width (uniform) or standard deviation (all others); at most `by`.
    pub jitter: Nanos,
    /// Shape of the jitter.
    pub distribution: Distribution,
    /// Whether packets of one flow may overtake each other.
    pub order: Order,
    /// How often the last draw of this direction of the flow is used again, of 2^32.
    pub correlation: u64,
}

/// Whether jitter may reorder a flow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Order {
    /// Packets of one direction of a flow leave in the order they came.
    #[default]
    Flow,
    /// A later packet may overtake.
    Free,
}

words!(Order: "flow" => Flow, "free" => Free);

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    if is_short(node) {
        let by = reader.duration(node)?;
        return Some(Written::Delay(DelayFields {
            by,
            jitter: None,
            distribution: None,
            table: None,
            correlation: None,
            order: None,
        }));
    }
    let object = reader.object(node, "`delay`", KEYS)?;
    reader.require(&object, "by", "`delay`", "write { delay: { by: 20ms, jitter: 5ms } }");
    let by = reader.field(&object, "by", Reader::duration);
    let fields = DelayFields {
        jitter: reader.field(&object, "jitter", Reader::duration),
        distribution: reader.field(&object, "distribution", Reader::word),
        table: reader.field(&object, "table", Reader::text),
        correlation: reader.field(&object, "correlation", correlation),
        order: reader.field(&object, "order", Reader::word),
        by: by?,
    };
    if let (Some(table), Some(first)) = (object.key("table"), object.key("distribution")) {
        let wrong = Diagnostic::error("`table` cannot be combined with `distribution`");
        reader.report(wrong.at(table).first(first).help("keep one of the two"));
    }
    Some(Written::Delay(fields))
}

pub(super) fn compile(
    fields: &DelayFields,
    collected: &mut Collected<'_>,
    push: &mut impl FnMut(Diagnostic),
) -> Delay {
    let jitter = fields.jitter.map_or(Nanos::ZERO, |jitter| jitter.value);
    if let Some(written) = fields.jitter.filter(|jitter| jitter.value > fields.by.value) {
        let shown = [jitter, fields.by.value].map(show);
        let message = format!("a jitter of {} is larger than the delay of {}", shown[0], shown[1]);
        push(
            Diagnostic::error(message)
                .at(written.span)
                .field("do.delay.jitter")
                .help("a packet cannot leave before it came: write at most the value of `by`"),
        );
    }
    if fields.by.value == Nanos::ZERO {
        push(
            Diagnostic::error("a delay of 0s does nothing")
                .at(fields.by.span)
                .field("do.delay.by")
                .help("write how long packets are held, such as 20ms"),
        );
    }
    let shape = fields.table.as_ref().map(|at| (at.span, "table"));
    let shape = shape.or(fields.correlation.map(|at| (at.span, "correlation")));
    if let (Some((span, key)), Nanos::ZERO) = (shape, jitter) {
        let wrong = Diagnostic::error(format!("`{key}` describes a jitter, but there is none"));
        push(wrong.at(span).field(format!("do.delay.{key}")).help("write `jitter`, such as 5ms"));
    }
    let table = fields.table.as_ref().and_then(|path| collected.table(path, push));
    let word = fields.distribution.map_or(Distribution::Uniform, |at| at.value);
    Delay {
        by: fields.by.value,
        jitter,
        distribution: table
            .map_or(word, |index| collected.tables[usize::from(index)].distribution(index)),
        order: fields.order.map_or_default(|order| order.value),
        correlation: fields.correlation.map_or(0, |at| at.value.0),
    }
}

impl Delay {
    /// The longest this delay can take: draws are clamped to it.
    #[must_use]
    pub fn longest(&self) -> Nanos {
        self.by + self.distribution.reach(self.jitter)
    }

    /// Its length as text.
    pub(super) fn length(&self) -> String {
        match self.jitter {
            Nanos::ZERO => show(self.by),
            jitter => format!("{}±{}", show(self.by), show(jitter)),
        }
    }

    /// The shape of its jitter as text.
    pub(super) fn shape(&self) -> String {
        let mut shape = match self.distribution {
            Distribution::Uniform => String::new(),
            Distribution::Normal => ", normal".to_owned(),
            Distribution::Pareto => ", pareto".to_owned(),
            Distribution::ParetoNormal => ", paretonormal".to_owned(),
            Distribution::Table { .. } => ", by a table".to_owned(),
        };
        if self.correlation > 0 {
            let _ = write!(shape, ", correlation {}", percent(self.correlation));
        }
        shape
    }

    pub(super) fn fields_json(&self) -> Value {
        json!({
            "by_ns": self.by.0,
            "jitter_ns": self.jitter.0,
            "distribution": match self.distribution {
                Distribution::Uniform => json!("uniform"),
                Distribution::Normal => json!("normal"),
                Distribution::Pareto => json!("pareto"),
                Distribution::ParetoNormal => json!("paretonormal"),
                Distribution::Table { index, .. } => json!({ "table": index }),
            },
            "correlation": share(self.correlation),
            "order": match self.order {
                Order::Flow => "flow",
                Order::Free => "free",
            },
        })
    }
}

impl Describe for Delay {
    fn properties(&self) -> Properties {
        Properties {
            is_random: self.jitter > Nanos::ZERO,
            delays: true,
            needs_flow: true,
            longest: self.longest(),
            state: State::correlated(self.correlation),
            ..Properties::default()
        }
    }

    fn short(&self) -> String {
        format!("+{}", self.length())
    }

    fn long(&self, _: RuleNames<'_>) -> String {
        let order = match self.order {
            Order::Free => ", may reorder",
            Order::Flow => "",
        };
        format!("delay by {}{}{order}", self.length(), self.shape())
    }

    fn json(&self, _: RuleNames<'_>) -> Value {
        json!({ "delay": self.fields_json() })
    }
}
