//! The members of the cluster: names, addresses, and ids that are never reused.
//!
//! The list is part of the replicated state. A change is sent as the context of the crate's
//! configuration change. Snapshots contain the whole list, so that every member knows the addresses
//! of all others, also after a restart.
//!
//! An id is a *promise of memory*: a node that votes under it has to remember its earlier votes. So
//! a removed member that comes back with empty data gets a new id under its old name. And a
//! directory has to claim the id of its member, once, before it acts under it.

use crate::command::CommandId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;

/// One member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Member {
    /// Its name, which is unique among the members.
    pub(crate) name: String,
    /// The address where its peers reach it.
    pub(crate) address: SocketAddr,
    /// The directory that acts as this member; `None` until one has claimed it.
    claim: Option<u64>,
}

/// All members.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Members {
    by_id: BTreeMap<u64, Member>,
    /// The lowest id that was never used.
    next: u64,
}

/// A membership change, in addition to that of the crate's own list of ids.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Change {
    /// Identifies the proposal.
    pub(crate) id: CommandId,
    /// The change.
    #[serde(flatten)]
    pub(crate) what: ChangeKind,
}

/// The kinds of membership changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "lowercase")]
pub(crate) enum ChangeKind {
    /// Adds a member.
    Add {
        /// Its new id.
        node: u64,
        /// Its name.
        name: String,
        /// Its address.
        address: SocketAddr,
    },
    /// Removes a member.
    Remove {
        /// Its id.
        node: u64,
    },
}

impl Members {
    /// The initial members of a cluster. Their directories need no claim.
    pub(crate) fn first<'m>(all: impl Iterator<Item = (u64, &'m str, SocketAddr)>) -> Self {
        let claim = Some(0);
        let by_id: BTreeMap<u64, Member> = all
            .map(|(id, name, address)| (id, Member { name: name.to_owned(), address, claim }))
            .collect();
        let next = by_id.last_key_value().map_or(1, |(id, _)| id + 1);
        Self { by_id, next }
    }

    /// All members with their ids.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &Member)> {
        self.by_id.iter().map(|(id, member)| (*id, member))
    }

    /// All ids.
    pub(crate) fn ids(&self) -> Vec<u64> {
        self.by_id.keys().copied().collect()
    }

    /// The name of the member with this id.
    pub(crate) fn name(&self, id: u64) -> Option<&str> {
        self.by_id.get(&id).map(|member| member.name.as_str())
    }

    /// The member with this name.
    pub(crate) fn find(&self, name: &str) -> Option<(u64, &Member)> {
        self.iter().find(|(_, member)| member.name == name)
    }

    /// The id that the next new member gets.
    pub(crate) fn next_id(&self) -> u64 {
        self.next
    }

    /// Whether this id belonged to a member that was removed. An unknown id may belong to a member
    /// whose addition this node has not applied yet.
    pub(crate) fn is_removed(&self, id: u64) -> bool {
        id < self.next && !self.by_id.contains_key(&id)
    }

    /// Applies a change. Returns whether it changed anything.
    pub(crate) fn apply(&mut self, what: &ChangeKind) -> bool {
        match what {
            ChangeKind::Add { node, name, address } => {
                if *node < self.next || self.find(name).is_some() {
                    return false;
                }
                let member = Member { name: name.clone(), address: *address, claim: None };
                self.by_id.insert(*node, member);
                self.next = node + 1;
                true
            }
            ChangeKind::Remove { node } => self.by_id.remove(node).is_some(),
        }
    }

    /// Why a directory cannot act as the member with this name, as far as this node knows.
    pub(crate) fn refuses(&self, name: &str, directory: u64) -> Option<String> {
        match self.find(name).map(|(_, member)| member.claim) {
            None => Some(format!("{name} is not a member yet; add it")),
            Some(Some(other)) if other != directory => {
                Some(format!("{name} is a member with its own data; remove it, and add it again"))
            }
            Some(_) => None,
        }
    }

    /// Claims the member with this name for a directory. Returns whether the directory may act as
    /// it.
    pub(crate) fn claim(&mut self, name: &str, directory: u64) -> bool {
        let member = self.by_id.values_mut().find(|member| member.name == name);
        member.is_some_and(|member| *member.claim.get_or_insert(directory) == directory)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    fn three() -> Members {
        Members::first(
            [(1, "n1", address(1)), (2, "n2", address(2)), (3, "n3", address(3))].into_iter(),
        )
    }

    fn add(members: &mut Members, name: &str) -> u64 {
        let node = members.next_id();
        let what = ChangeKind::Add { node, name: name.into(), address: address(9) };
        assert!(members.apply(&what), "{name} is added");
        node
    }

    #[test]
    fn a_name_that_comes_back_gets_an_id_that_was_never_used() {
        let mut members = three();
        assert!(members.apply(&ChangeKind::Remove { node: 3 }));
        assert!(members.is_removed(3) && !members.is_removed(4));
        assert_eq!(add(&mut members, "n3"), 4);
        assert!(members.apply(&ChangeKind::Remove { node: 4 }));
        assert_eq!(add(&mut members, "n3"), 5);
        assert_eq!(members.ids(), [1, 2, 5]);
        assert_eq!(members.name(5), Some("n3"));
    }

    #[test]
    fn nothing_is_added_twice_or_under_an_old_id() {
        let mut members = three();
        let again = ChangeKind::Add { node: 4, name: "n2".into(), address: address(9) };
        assert!(!members.apply(&again), "the name is taken");
        let old = ChangeKind::Add { node: 3, name: "n4".into(), address: address(9) };
        assert!(!members.apply(&old), "the id is taken");
        assert!(!members.apply(&ChangeKind::Remove { node: 7 }));
        assert_eq!(members, three());
    }

    #[test]
    fn one_directory_speaks_as_a_member_and_no_other() {
        let mut members = three();
        assert!(!members.claim("n1", 77), "it was there from the start");
        assert!(!members.claim("n4", 77), "it is no member yet");
        assert!(members.refuses("n4", 77).is_some_and(|why| why.contains("not a member yet")));
        add(&mut members, "n4");
        assert_eq!(members.refuses("n4", 77), None);
        assert!(members.claim("n4", 77));
        assert!(members.claim("n4", 77), "the same directory asks again");
        assert_eq!(members.refuses("n4", 77), None);
        assert!(!members.claim("n4", 78), "its data was wiped meanwhile");
        assert!(members.refuses("n4", 78).is_some_and(|why| why.contains("remove it")));
    }
}
