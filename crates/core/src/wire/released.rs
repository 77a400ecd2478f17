//! The guarantees of files that list none: records up to version 4, and descriptions.
//!
//! Such a file says only how its system differs from what release 0.4 assumed. Its meaning must not
//! change, so a new guarantee is false here, unless that release relied on it.

use super::guarantees::Guarantees;
use super::protocol::Quirks;
use serde::{Deserialize, Deserializer, de};
use serde_json::{Map, Value};

/// The `quirks` of such a file, by their keys in a record.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub(crate) struct ReleasedQuirks {
    pub(crate) is_described: bool,
    pub(crate) timeout_now_has_no_term: bool,
    pub(crate) followers_pull: bool,
    pub(crate) append_response_has_entry_term: bool,
    pub(crate) has_last_index: bool,
    pub(crate) has_witnesses: bool,
    pub(crate) has_follower_snapshots: bool,
    pub(crate) has_async_storage: bool,
    pub(crate) stores_own_vote_late: bool,
    pub(crate) pre_votes_ask_ahead: bool,
}

/// The keys that mean nothing but guarantees.
const REPLACED: [&str; 7] = [
    "append_response_has_entry_term",
    "has_last_index",
    "has_witnesses",
    "has_follower_snapshots",
    "has_async_storage",
    "stores_own_vote_late",
    "pre_votes_ask_ahead",
];

impl ReleasedQuirks {
    pub(crate) const fn guarantees(self) -> Guarantees {
        let is_built_in = !self.is_described;
        let is_hashicorp = is_built_in && self.timeout_now_has_no_term;
        let (is_nats, is_kraft) = (self.append_response_has_entry_term, self.followers_pull);
        Guarantees {
            stores_term_first: !self.has_async_storage,
            stores_own_vote_first: !self.has_async_storage && !self.stores_own_vote_late,
            stands_in_new_term: !is_kraft,
            pre_vote_has_next_term: self.pre_votes_ask_ahead || (is_built_in && !is_kraft),
            vote_has_new_term: !is_nats,
            response_has_own_term: !is_nats,
            response_has_new_term: is_built_in && !is_nats,
            catch_up_is_visible: !is_nats,
            other_has_no_entries: is_built_in && !is_nats,
            only_leaders_send_snapshots: !self.has_follower_snapshots,
            all_get_content: !self.has_witnesses,
            log_begins_at_1: is_built_in,
            configurations_differ: !is_kraft,
            responds_on_connection: self.is_described || is_hashicorp,
            responds_in_order: is_hashicorp,
            index_is_match: !self.has_last_index && !is_hashicorp,
            index_is_last: self.has_last_index || is_hashicorp,
            index_limits_commit: self.has_last_index || is_built_in,
            refusal_has_last_index: is_hashicorp,
            refusal_names_previous: is_built_in && !is_hashicorp && !is_nats && !is_kraft,
            compares_empty_appends: is_built_in,
            heartbeats_acknowledge_nothing: is_built_in,
            requests_keep_order: is_built_in && !is_hashicorp,
            responses_keep_order: is_built_in,
            calls_keep_order: is_kraft,
        }
    }
}

/// Reads the `quirks` in the header of a record of any version.
pub(crate) fn quirks<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Quirks>, D::Error> {
    let read = |mut keys: Map<String, Value>| {
        if keys.contains_key("guarantees") {
            return serde_json::from_value(keys.into());
        }
        let released: ReleasedQuirks = serde_json::from_value(keys.clone().into())?;
        keys.retain(|key, _| !REPLACED.contains(&key.as_str()));
        Ok(Quirks { guarantees: released.guarantees(), ..serde_json::from_value(keys.into())? })
    };
    Option::deserialize(from)?.map(read).transpose().map_err(de::Error::custom)
}
