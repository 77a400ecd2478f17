//! The entries of `raftpb` and `eraftpb` that change the members.
//!
//! ```text
//! ConfChange (entry type 1)    1 id, 2 type, 3 node_id, 4 context
//! ConfChangeV2 (entry type 2)  1 transition, 2 changes (1 type, 2 node_id), 3 context
//! ```

use super::protobuf::{Fields, Value};
use crate::wire::change::{Change, Form, Suffrage, Tag};

/// Reads the data of an entry of this type.
pub(super) fn read(kind: u64, data: &[u8]) -> Option<Change> {
    match kind {
        1 => add(Change::new(Form::Single), data, 2),
        2 => read_v2(data),
        _ => None,
    }
}

fn read_v2(data: &[u8]) -> Option<Change> {
    let (mut change, mut transition) = (Change::new(Form::Single), 0);
    for field in Fields::new(data) {
        match field.ok()? {
            (1, Value::Varint(value)) => transition = value,
            (2, Value::Bytes(single)) => change = add(change, single, 1)?,
            (3, Value::Bytes(_)) => {}
            _ => return None,
        }
    }
    change.form = match (transition, change.members().count()) {
        (0, 0) => Form::LeaveJoint,
        (0, 1) => Form::Single,
        _ => Form::EnterJoint,
    };
    Some(change)
}

/// Adds the member of a message that has the type in the field `first`, and the id in the next.
fn add(change: Change, data: &[u8], first: u64) -> Option<Change> {
    let (mut kind, mut id) = (0, 0);
    for field in Fields::new(data) {
        match field.ok()? {
            (number, Value::Varint(value)) if number == first => kind = value,
            (number, Value::Varint(value)) if number == first + 1 => id = value,
            _ => {}
        }
    }
    let suffrage = match kind {
        0 => Suffrage::Voter,
        1 => Suffrage::Removed,
        3 => Suffrage::Learner,
        // 2 updates an address in etcd, and adds a learner in tikv.
        _ => Suffrage::Unknown,
    };
    change.with(Tag::of(id), suffrage).filter(|_| id != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_versions_are_read() {
        let of_7 = |form, suffrage| Change::new(form).with(Tag::of(7), suffrage);
        assert_eq!(read(1, &[8, 99, 16, 3, 24, 7, 34, 0]), of_7(Form::Single, Suffrage::Learner));
        assert_eq!(read(1, &[16, 2, 24, 7]), of_7(Form::Single, Suffrage::Unknown));
        assert_eq!(read(2, &[18, 4, 8, 1, 16, 7]), of_7(Form::Single, Suffrage::Removed));
        assert_eq!(read(2, &[8, 2, 18, 2, 16, 7]), of_7(Form::EnterJoint, Suffrage::Voter));
        assert_eq!(read(2, &[18, 2, 16, 7, 18, 2, 16, 8]).unwrap().form, Form::EnterJoint);
        assert_eq!(read(2, &[]), Some(Change::new(Form::LeaveJoint)));
    }

    #[test]
    fn a_broken_or_long_change_is_unknown() {
        for data in [&[18, 2, 16][..], &[18, 0], &[32, 1], &[18, 2, 16, 7].repeat(10)] {
            assert_eq!(read(2, data), None);
        }
    }
}
