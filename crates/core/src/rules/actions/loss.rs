//! `loss`: some packets are dropped, at random or by a model.

use super::chance::{Probability, correlation};
use super::{
    Action, Describe, Grammar, Needs, Properties, RuleNames, State, ValueForm, WithoutValue,
    Written, is_short,
};
use crate::rules::model::format::{percent, share};
use crate::rules::model::random::Loss;
use crate::rules::values::schema_forms::short_or_long;
use crate::rules::values::{At, Chance};
use crate::yaml::diagnostic::{Diagnostic, quote};
use crate::yaml::document::Node;
use crate::yaml::reader::Reader;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const KEYS: &[&str] = &["chance", "correlation", "gemodel", "state"];
const GEMODEL_KEYS: &[&str] = &["p", "r", "1-h", "1-k"];
const STATE_KEYS: &[&str] = &["p13", "p31", "p32", "p23", "p14"];

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "loss",
    alone: WithoutValue::Needs("loss: 1%"),
    value: Some(ValueForm {
        about: "Drops this share of the packets, at random.",
        read,
        schema: short_or_long::<Chance, LossFields>,
        keys: &[KEYS, GEMODEL_KEYS, STATE_KEYS],
    }),
};

/// How packets are lost: at random, or by one of the two models.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
struct LossFields {
    /// The probability that a packet is lost.
    #[schemars(with = "Option<Chance>")]
    chance: Option<At<Chance>>,
    /// How often a packet has the same result as the previous one in its direction of the
    /// connection. The overall share of lost packets does not change. Default: `0%`.
    #[schemars(with = "Option<Chance>")]
    correlation: Option<At<Chance>>,
    /// The Gilbert-Elliott model, as in `netem loss gemodel`.
    gemodel: Option<GilbertElliottFields>,
    /// A Markov chain with four states, as in `netem loss state`.
    state: Option<StateFields>,
}

/// A good and a bad state that alternate.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
struct GilbertElliottFields {
    /// The probability of a change from good to bad.
    #[schemars(with = "Chance", required)]
    p: At<Chance>,
    /// The probability of a change from bad to good. Default: `100%` minus `p`.
    #[schemars(with = "Option<Chance>")]
    r: Option<At<Chance>>,
    /// The share of packets lost in the bad state. Default: `100%`.
    #[schemars(rename = "1-h", with = "Option<Chance>")]
    one_minus_h: Option<At<Chance>>,
    /// The share of packets lost in the good state. Default: `0%`.
    #[schemars(rename = "1-k", with = "Option<Chance>")]
    one_minus_k: Option<At<Chance>>,
}

/// The probabilities of changes between the states: 1 received, 2 received within a burst, 3 lost
/// within a burst, 4 lost alone.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
struct StateFields {
    /// From 1 to 3.
    #[schemars(with = "Chance", required)]
    p13: At<Chance>,
    /// From 3 to 1. Default: `100%` minus `p13`.
    #[schemars(with = "Option<Chance>")]
    p31: Option<At<Chance>>,
    /// From 3 to 2. Default: `0%`.
    #[schemars(with = "Option<Chance>")]
    p32: Option<At<Chance>>,
    /// From 2 to 3. Default: `100%`.
    #[schemars(with = "Option<Chance>")]
    p23: Option<At<Chance>>,
    /// From 1 to 4. Default: `0%`.
    #[schemars(with = "Option<Chance>")]
    p14: Option<At<Chance>>,
}

/// Which packets a `loss` drops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum LossModel {
    /// By chance, independent or correlated.
    Lot(Probability),
    /// By a model with a state for each direction of each connection.
    Model(Loss),
}

fn read(reader: &mut Reader<'_>, node: &Node) -> Option<Written> {
    let lose = |losing| Some(Written::Done(Action::Lose(losing)));
    if is_short(node) {
        let chance = reader.chance(node)?;
        return lose(LossModel::Lot(Probability::of(Some(chance), None)));
    }
    let before = reader.sink.errors();
    let object = reader.object(node, "`loss`", KEYS)?;
    let fields = LossFields {
        chance: reader.field(&object, "chance", Reader::chance),
        correlation: reader.field(&object, "correlation", correlation),
        gemodel: reader.field(&object, "gemodel", gemodel),
        state: reader.field(&object, "state", state),
    };
    let said = KEYS.iter().filter(|key| **key != "correlation" && object.key(key).is_some());
    let said: Vec<_> = said.copied().collect();
    let wrong = match (said.as_slice(), object.key("correlation")) {
        ([_], None) | (["chance"], Some(_)) => None,
        ([], _) => Some((node.span, "`loss` has no chance or model".to_owned())),
        ([_], Some(span)) => {
            Some((span, "`correlation` can only be used with `chance`".to_owned()))
        }
        ([one, other, ..], _) => Some((
            object.key(other).unwrap_or(node.span),
            format!("{} cannot be combined with {}", quote(other), quote(one)),
        )),
    };
    if let (Some((span, wrong)), true) = (wrong, reader.sink.errors() == before) {
        let help = "keep one of chance (with its correlation), gemodel and state";
        reader.report(Diagnostic::error(wrong).at(span).help(help));
    }
    let model = fields.gemodel.as_ref().map(gilbert_elliott);
    let model = model.or_else(|| fields.state.as_ref().map(markov));
    lose(match model {
        Some(model) => LossModel::Model(model),
        None => LossModel::Lot(Probability::of(Some(fields.chance?), fields.correlation)),
    })
}

fn gilbert_elliott(fields: &GilbertElliottFields) -> Loss {
    let share = |at: Option<At<Chance>>| at.map(|at| at.value.0);
    let (h, k) = (share(fields.one_minus_h), share(fields.one_minus_k));
    Loss::gilbert_elliott(fields.p.value.0, share(fields.r), h, k)
}

fn markov(fields: &StateFields) -> Loss {
    let share = |at: Option<At<Chance>>| at.map(|at| at.value.0);
    let (p31, p32) = (share(fields.p31), share(fields.p32));
    Loss::markov(fields.p13.value.0, p31, p32, share(fields.p23), share(fields.p14))
}

fn gemodel(reader: &mut Reader<'_>, node: &Node) -> Option<GilbertElliottFields> {
    let object = reader.object(node, "`gemodel`", GEMODEL_KEYS)?;
    reader.require(&object, "p", "`gemodel`", "write { gemodel: { p: 1%, r: 10% } }");
    let p = reader.field(&object, "p", Reader::chance);
    Some(GilbertElliottFields {
        r: reader.field(&object, "r", Reader::share),
        one_minus_h: reader.field(&object, "1-h", Reader::share),
        one_minus_k: reader.field(&object, "1-k", Reader::share),
        p: p?,
    })
}

fn state(reader: &mut Reader<'_>, node: &Node) -> Option<StateFields> {
    let object = reader.object(node, "`state`", STATE_KEYS)?;
    reader.require(&object, "p13", "`state`", "write { state: { p13: 1%, p31: 50% } }");
    let p13 = reader.field(&object, "p13", Reader::chance);
    let fields = StateFields {
        p31: reader.field(&object, "p31", Reader::share),
        p32: reader.field(&object, "p32", Reader::share),
        p23: reader.field(&object, "p23", Reader::share),
        p14: reader.field(&object, "p14", Reader::share),
        p13: p13?,
    };
    if let Some(sum) = markov(&fields).excess() {
        let wrong = format!("{sum} is more than 100%");
        let help = "they are all ways out of one state, so their sum is at most 100%";
        reader.report(Diagnostic::error(wrong).at(node.span).help(help));
    }
    Some(fields)
}

impl Describe for LossModel {
    fn properties(&self) -> Properties {
        let state = match self {
            Self::Lot(lot) => State::correlated(lot.correlation),
            Self::Model(_) => State { words: 1, per_link: false },
        };
        let needs = Needs { segments: true, ..Needs::default() };
        Properties { is_random: true, needs, state, ..Properties::default() }
    }

    fn short(&self) -> String {
        match self {
            Self::Lot(lot) => format!("loss {}", percent(lot.share)),
            Self::Model(_) => "loss in bursts".to_owned(),
        }
    }

    fn long(&self, _: RuleNames<'_>) -> String {
        match self {
            Self::Lot(lot) => format!("lose {}", lot.shown()),
            Self::Model(Loss::GilbertElliott { p, r, one_minus_h, one_minus_k }) => format!(
                "lose by Gilbert-Elliott p {} r {} 1-h {} 1-k {}",
                percent(*p),
                percent(*r),
                percent(*one_minus_h),
                percent(*one_minus_k),
            ),
            Self::Model(Loss::Markov { p13, p31, p32, p23, p14 }) => format!(
                "lose by four states p13 {} p31 {} p32 {} p23 {} p14 {}",
                percent(*p13),
                percent(*p31),
                percent(*p32),
                percent(*p23),
                percent(*p14),
            ),
        }
    }

    fn json(&self, _: RuleNames<'_>) -> Value {
        let fields = match self {
            Self::Lot(lot) => lot.json(json!({})),
            Self::Model(Loss::GilbertElliott { p, r, one_minus_h, one_minus_k }) => {
                json!({ "gemodel": {
                    "p": share(*p),
                    "r": share(*r),
                    "1-h": share(*one_minus_h),
                    "1-k": share(*one_minus_k),
                } })
            }
            Self::Model(Loss::Markov { p13, p31, p32, p23, p14 }) => json!({ "state": {
                "p13": share(*p13),
                "p31": share(*p31),
                "p32": share(*p32),
                "p23": share(*p23),
                "p14": share(*p14),
            } }),
        };
        json!({ "loss": fields })
    }
}
