//! The content of an entry that changes the members, small enough to be part of each message.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// Limit of the members in one entry. The content of a larger one is unknown.
pub const LISTED_MAX: usize = 9;

/// A hash of the id of a member or of its directory, in 30 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tag(u32);

impl Tag {
    /// The tag of the member with this id.
    #[must_use]
    pub fn of(id: u64) -> Self {
        Self((xxh3_64(&id.to_le_bytes()) >> 34) as u32)
    }
}

/// What an entry makes of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Suffrage {
    /// It votes.
    Voter,
    /// It only receives entries.
    Learner,
    /// It is no member.
    Removed,
    /// It may or may not vote.
    Unknown,
}

/// How an entry relates to the configuration before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Form {
    /// It lists all members.
    Whole,
    /// It changes the member that it lists.
    Single,
    /// It changes the members that it lists, and a majority of the old voters is needed, too.
    EnterJoint,
    /// The old voters are no longer needed.
    LeaveJoint,
}

/// The content of one entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Written", into = "Written")]
pub struct Change {
    /// What its list means.
    pub form: Form,
    len: u8,
    /// Each has a tag, and the suffrage in its two lowest bits.
    members: [u32; LISTED_MAX],
}

impl Change {
    /// One that lists no member.
    #[must_use]
    pub const fn new(form: Form) -> Self {
        Self { form, len: 0, members: [0; LISTED_MAX] }
    }

    /// The same with one more member. `None` beyond [`LISTED_MAX`].
    #[must_use]
    pub fn with(mut self, tag: Tag, suffrage: Suffrage) -> Option<Self> {
        *self.members.get_mut(usize::from(self.len))? = tag.0.checked_mul(4)? | suffrage as u32;
        self.len += 1;
        Some(self)
    }

    /// The members that it lists, in order.
    pub fn members(self) -> impl Iterator<Item = (Tag, Suffrage)> {
        use Suffrage::{Learner, Removed, Unknown, Voter};
        let listed = self.members.into_iter().take(self.len.into());
        listed.map(|it| (Tag(it >> 2), [Voter, Learner, Removed, Unknown][it as usize % 4]))
    }
}

/// A change in a record.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Written {
    form: Form,
    members: Vec<(Tag, Suffrage)>,
}

impl From<Change> for Written {
    fn from(change: Change) -> Self {
        Self { form: change.form, members: change.members().collect() }
    }
}

impl TryFrom<Written> for Change {
    type Error = String;

    fn try_from(Written { form, members }: Written) -> Result<Self, String> {
        let change = members.into_iter().try_fold(Self::new(form), |all, it| all.with(it.0, it.1));
        change.ok_or_else(|| format!("a change has up to {LISTED_MAX} members, each of 30 bits"))
    }
}
