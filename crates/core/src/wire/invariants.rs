//! Raft's guarantees, as far as messages can disprove them ("In Search of an Understandable
//! Consensus Algorithm", figures 2 and 3), and sets of them.

use serde::{Deserialize, Serialize};

/// What is known about an invariant besides the code that checks it.
struct Definition {
    word: &'static str,
    meaning: &'static str,
    unmet: &'static str,
    /// It reads the fields that these read, so it is left out or in doubt with any of them.
    builds_on: &'static [Invariant],
}

macro_rules! invariants {
    ($($name:ident $word:literal $meaning:literal, $unmet:literal $(, on $($base:ident)+)?;)+) => {
        /// One of Raft's guarantees.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Serialize, Deserialize, schemars::JsonSchema)]
        #[serde(rename_all = "snake_case")]
        pub enum Invariant {
            $(#[doc = $meaning] $name,)+
        }

        const DEFINITIONS: [Definition; [$($word),+].len()] = [$(Definition {
            word: $word,
            meaning: $meaning,
            unmet: $unmet,
            builds_on: &[$($(Invariant::$base),+)?],
        }),+];

        impl Invariant {
            /// All invariants.
            pub const ALL: [Self; DEFINITIONS.len()] = [$(Self::$name),+];
        }

        impl Invariants {
            /// The words of all invariants.
            pub const WORDS: [&'static str; DEFINITIONS.len()] = [$($word),+];
        }
    };
}

invariants! {
    ElectionSafety "election_safety" "one leader per term", "no leader was seen";
    OneVote "one_vote" "one vote per member and term", "no vote was seen";
    TermsHold "terms_hold" "terms survive a restart",
        "no restarted member was seen before and after";
    LogMatching "log_matching" "one entry per index and term", "no entry was seen twice";
    LeaderAppendOnly "leader_append_only" "a leader only appends to its log",
        "no leader named the same index twice";
    LeaderCompleteness "leader_completeness" "committed entries stay",
        "no leader was seen after another one had committed";
    CommitsOwnTerm "commits_own_term"
        "only entries of the leader's own term are committed by counting copies",
        "no leader was seen to raise its commit while it was ahead";
    MajorityElects "majority_elects" "a leader has the votes of a majority",
        "no election among known members", on ElectionSafety OneVote;
    MajorityCommits "majority_commits" "a majority has acknowledged what is committed",
        "no commit after an election among known members", on ElectionSafety LeaderCompleteness;
    VotesUpToDate "votes_up_to_date" "votes go only to logs that are up to date",
        "no vote of a node whose log was known", on ElectionSafety OneVote LeaderCompleteness;
    AcceptsLeader "accepts_leader" "followers accept only from the leader of their term",
        "no append was accepted", on ElectionSafety LeaderCompleteness;
    AcceptsMatch "accepts_match" "followers accept only what matches their log",
        "no new leader's append was accepted", on ElectionSafety LeaderCompleteness;
    KeepsEntries "keeps_entries" "acknowledged entries stay in the log",
        "no node showed its log", on ElectionSafety LeaderCompleteness;
    LeaderReacts "leader_reacts" "a leader reacts to refusals and to later terms",
        "no append was refused", on ElectionSafety LeaderCompleteness;
    OneChange "one_change" "members change one at a time",
        "no leader changed the members twice", on ElectionSafety LeaderCompleteness;
}

impl Invariant {
    /// Its word in files and in output.
    #[must_use]
    pub const fn word(self) -> &'static str {
        DEFINITIONS[self as usize].word
    }

    /// What the invariant means, for users.
    #[must_use]
    pub const fn meaning(self) -> &'static str {
        DEFINITIONS[self as usize].meaning
    }

    /// The reason to report if the invariant was not tested.
    #[must_use]
    pub const fn unmet(self) -> &'static str {
        DEFINITIONS[self as usize].unmet
    }

    /// Whether it judges a message by what its sender has received, and so needs all messages.
    #[must_use]
    pub const fn needs_all_messages(self) -> bool {
        !DEFINITIONS[self as usize].builds_on.is_empty()
    }
}

/// Some of Raft's invariants.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<String>", into = "Vec<String>")]
pub struct Invariants(u32);

impl Invariants {
    /// None of them.
    pub const NONE: Self = Self(0);

    /// Those whose words are chosen.
    pub fn of(is_chosen: impl Fn(&str) -> bool) -> Self {
        Self(Self::WORDS.iter().rfold(0, |bits, word| bits << 1 | u32::from(is_chosen(word))))
    }

    /// Whether the one with this word is among them.
    #[must_use]
    pub fn has(self, word: &str) -> bool {
        self.0 != 0
            && Self::WORDS.iter().position(|own| *own == word).is_some_and(|i| self.0 >> i & 1 == 1)
    }

    /// Whether an invariant is among them, or one that it builds on.
    #[must_use]
    pub fn covers(self, invariant: Invariant) -> bool {
        let bases = DEFINITIONS[invariant as usize].builds_on;
        bases.iter().chain([&invariant]).any(|one| self.0 >> *one as usize & 1 == 1)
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
