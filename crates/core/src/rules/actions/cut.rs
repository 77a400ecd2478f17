//! `cut`: a `drop` after which the messages are lost for good, and the nodes dial again at once.

use super::{Grammar, WithoutValue, Written};

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "cut",
    alone: WithoutValue::Means(
        || Written::Cut,
        "`cut`: nothing is delivered, and when the rule ends the connections that lost something \
         are reset. With `from` or `to` the other direction keeps working.",
    ),
    value: None,
};
