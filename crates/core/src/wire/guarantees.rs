//! What a system guarantees about its messages, beyond what makes Raft safe.
//!
//! The checks conclude only from guarantees that a decoder or a description declares. So one that
//! is forgotten costs a test, and accuses no correct node.

use serde::{Deserialize, Serialize};

macro_rules! guarantees {
    ($($(#[$doc:meta])+ $name:ident,)+) => {
        /// The guarantees of a protocol. By default there are none.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(try_from = "Vec<String>", into = "Vec<String>")]
        pub struct Guarantees {
            $($(#[$doc])+ pub $name: bool,)+
        }

        impl Guarantees {
            /// None of them.
            pub const NONE: Self = Self { $($name: false),+ };

            /// The words of all guarantees, in files and in output.
            pub const WORDS: &[&str] = &[$(stringify!($name)),+];

            /// Those whose words are chosen.
            pub fn of(mut is_chosen: impl FnMut(&str) -> bool) -> Self {
                Self { $($name: is_chosen(stringify!($name))),+ }
            }

            /// Whether the one with this word is among them.
            #[must_use]
            pub fn has(self, word: &str) -> bool {
                $((self.$name && word == stringify!($name)))||+
            }
        }
    };
}

guarantees! {
    /// A node stores a term before it asks for votes or responds to a heartbeat in it.
    stores_term_first,
    /// A candidate stores its own vote before it asks for others.
    stores_own_vote_first,
    /// A restarted node does not resume a candidacy.
    stands_in_new_term,
    /// A pre-vote has its sender's term plus one.
    pre_vote_has_next_term,
    /// A vote has the candidate's term, and not the one that the voter had before.
    vote_has_new_term,
    /// The response to an append has a term of its sender, and not that of an entry.
    response_has_own_term,
    /// That is its term after the request, and not the one before.
    response_has_new_term,
    /// Followers get missing entries from their leader, and acknowledge them like other entries.
    catch_up_is_visible,
    /// No message of the kind `other` has entries or a snapshot.
    other_has_no_entries,
    /// Only a leader sends snapshots.
    only_leaders_send_snapshots,
    /// All nodes get the content of entries: there are no witnesses.
    all_get_content,
    /// The first entry has the index 1.
    log_begins_at_1,
    /// No entry only repeats the voters of the one before.
    configurations_differ,
    /// A request gets at most one response, on its own connection.
    responds_on_connection,
    /// Each request gets one response on its connection, in the order of the requests.
    responds_in_order,
    /// The index of an acknowledgement is the last one that matches the leader's log.
    index_is_match,
    /// It is the end of its sender's log, before or after the append.
    index_is_last,
    /// Its sender may commit up to that index, and no further.
    index_limits_commit,
    /// The index of a refusal is the end of its sender's log.
    refusal_has_last_index,
    /// An append is refused only if it does not match, and with its own previous index.
    refusal_names_previous,
    /// A follower also compares its log with an append that has no entries.
    compares_empty_appends,
    /// The response to a heartbeat acknowledges no entry.
    heartbeats_acknowledge_nothing,
    /// The requests on a connection are in the order in which their sender created them.
    requests_keep_order,
    /// The responses on a connection are in that order.
    responses_keep_order,
    /// That order also holds for messages that are separate calls.
    calls_keep_order,
}

impl Guarantees {
    /// Their words.
    pub fn words(self) -> impl Iterator<Item = &'static str> {
        Self::WORDS.iter().copied().filter(move |word| self.has(word))
    }
}

impl TryFrom<Vec<String>> for Guarantees {
    type Error = String;

    fn try_from(words: Vec<String>) -> Result<Self, String> {
        match words.iter().find(|word| !Self::WORDS.contains(&word.as_str())) {
            Some(unknown) => Err(format!("unknown guarantee {unknown:?}")),
            None => Ok(Self::of(|word| words.iter().any(|own| own == word))),
        }
    }
}

impl From<Guarantees> for Vec<String> {
    fn from(guarantees: Guarantees) -> Self {
        guarantees.words().map(String::from).collect()
    }
}
