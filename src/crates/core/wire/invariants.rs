//! A set of Raft's invariants, by their words.

use serde::{Deserialize, Serialize};

/// Some of Raft's invariants.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<String>", into = "Vec<String>")]
pub struct Invariants(u8);

impl Invariants {
    /// None of them.
    pub const NONE: Self = Self(0);

    /// The words of all of them.
    pub const WORDS: [&'static str; 7] = [
        "election_safety",
        "one_vote",
        "terms_hold",
        "log_matching",
        "leader_append_only",
        "leader_completeness",
        "commits_own_term",
    ];

    /// Those whose words are chosen.
    pub fn of(is_chosen: impl Fn(&str) -> bool) -> Self {
        Self(Self::WORDS.iter().rfold(0, |bits, word| bits << 1 | u8::from(is_chosen(word))))
    }

    /// Whether the one with this word is among them.
    #[must_use]
    pub fn has(self, word: &str) -> bool {
        self.0 != 0
            && Self::WORDS.iter().position(|own| *own == word).is_some_and(|i| self.0 >> i & 1 == 1)
    }
}

impl From<Vec<String>> for Invariants {
    fn from(words: Vec<String>) -> Self {
        Self::of(|word| words.iter().any(|own| own == word))
    }
}

impl From<Invariants> for Vec<String> {
    fn from(set: Invariants) -> Self {
        Invariants::WORDS.into_iter().filter(|word| set.has(word)).map(String::from).collect()
    }
}
