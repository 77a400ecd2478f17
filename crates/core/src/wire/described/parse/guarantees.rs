//! The keys that say what is checked, in a description and on top of a built-in protocol.

use super::Parser;
use crate::wire::{Guarantees, Invariants, Protocol, Quirks, protocols};

/// Reads a built-in protocol with other checks.
pub(super) fn extended(parser: &mut Parser<'_>) -> Option<Protocol> {
    let top = parser.top.clone();
    parser.keys(&top, &[&["extends", "guarantees", "unchecked"]])?;
    let names: Vec<_> = protocols::ALL.iter().map(|protocol| (protocol.name, *protocol)).collect();
    let base = parser.word(&top.get("extends")?, &names)?;
    let guarantees = parser.guarantees(base.quirks.guarantees);
    let quirks = Quirks { guarantees, switched_off: parser.switched_off(), ..base.quirks };
    Some(Protocol { quirks, ..base })
}

/// Without one of these no response to an append is checked, so a list must not just forget it.
const BASIC: [&str; 2] = ["catch_up_is_visible", "response_has_own_term"];

impl Parser<'_> {
    /// Reads `guarantees`. A list replaces the `usual` ones, and a map changes some of them.
    pub(super) fn guarantees(&mut self, usual: Guarantees) -> Guarantees {
        let Some(at) = self.top.get("guarantees") else { return usual };
        let declared = if at.value.is_object() {
            self.keys(&at, &[Guarantees::WORDS]);
            let flags = [("true", true), ("false", false)];
            Guarantees::of(|word| {
                at.get(word).and_then(|flag| self.word(&flag, &flags)).unwrap_or(usual.has(word))
            })
        } else {
            let listed = self.listed("guarantees", Guarantees::WORDS);
            let is_dropped = |word: &&str| usual.has(word) && !listed.contains(word);
            if let Some(dropped) = BASIC.into_iter().find(is_dropped)
                && let Some(first) = listed.first()
            {
                let why = format!(
                    "a list replaces all guarantees, and without `{dropped}` many invariants are \
                     untested; write `{{ {first}: true }}` to add one, or `{{ {dropped}: false }}`"
                );
                self.wrong::<()>(&at, why);
            }
            Guarantees::of(|word| listed.contains(&word))
        };
        for [one, other] in [
            ["index_is_match", "index_is_last"],
            ["refusal_has_last_index", "refusal_names_previous"],
        ] {
            if declared.has(one) && declared.has(other) {
                let why = format!("`{one}` cannot be combined with `{other}`; keep one of them");
                self.wrong::<()>(&at, why);
            }
        }
        declared
    }

    /// Reads `unchecked`.
    pub(super) fn switched_off(&mut self) -> Invariants {
        let listed = self.listed("unchecked", &Invariants::WORDS);
        Invariants::of(|word| listed.contains(&word))
    }

    pub(super) fn listed(&mut self, key: &str, known: &[&'static str]) -> Vec<&'static str> {
        let words: Vec<_> = known.iter().map(|word| (*word, *word)).collect();
        let items = self.top.get(key).map_or_default(|list| list.items());
        items.iter().filter_map(|item| self.word(item, &words)).collect()
    }
}
