//! The states of an object, and the effect of an operation on them.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A value as a number. `None` means absent.
pub type Val = Option<u32>;

/// What an operation did or observed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Action {
    /// A register was read.
    Read(Val),
    /// A register was set. `None` means that an existing value was removed.
    Write(Val),
    /// A register was removed, and it is unknown whether it had a value.
    Remove,
    /// A register with the first value was set to the second one.
    Cas(Val, Val),
    /// A register was observed to have another value than this.
    IsNot(Val),
    /// A text was read.
    ReadText(String),
    /// A text was set.
    PutText(String),
    /// A text was appended to.
    AddText(String),
    /// A list was read.
    ReadList(Vec<u32>),
    /// An element was added to a list.
    Append(u32),
    /// A set was read. The elements are sorted.
    ReadSet(Vec<u32>),
    /// An element was added to a set.
    Put(u32),
    /// A counter was read.
    ReadSum(i64),
    /// A number was added to a counter.
    Add(i64),
    /// An absent directory was created.
    Make(u32),
    /// A directory was observed to exist.
    IsThere(u32),
    /// A file was written.
    WriteFile(u32, u32),
    /// A file was read.
    ReadFile(u32, Val),
    /// An existing file was removed.
    RemoveFile(u32),
    /// A file was removed, and it is unknown whether it existed.
    RemoveAnyFile(u32),
    /// A directory was listed.
    List(Listing),
}

/// The result of a listing.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Listing {
    /// The directory. `None` for the root, which always exists.
    pub(crate) directory: Option<u32>,
    /// The names in the directory, sorted. `None` if the directory was absent.
    pub(crate) names: Option<Vec<u32>>,
    /// Every path of the history below the directory, with the name that the listing shows for it:
    /// the first name after the directory.
    pub(crate) below: Arc<BTreeMap<u32, u32>>,
}

impl Listing {
    /// The paths below the directory, grouped by the name that the listing shows.
    pub(crate) fn by_name(&self) -> BTreeMap<u32, Vec<u32>> {
        let mut names: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
        for (path, name) in &*self.below {
            names.entry(*name).or_default().push(*path);
        }
        names
    }

    fn is_of(&self, tree: &BTreeMap<u32, u32>) -> bool {
        let there = self.directory.is_none_or(|directory| tree.contains_key(&directory));
        let Some(names) = &self.names else { return !there };
        let mut shown: Vec<u32> =
            tree.keys().filter_map(|path| self.below.get(path).copied()).collect();
        shown.sort_unstable();
        shown.dedup();
        there && shown == *names
    }
}

/// The state of an object.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum State {
    /// A register.
    Value(Val),
    /// A text.
    Text(String),
    /// A list.
    List(Vec<u32>),
    /// A set. The elements are sorted.
    Set(Vec<u32>),
    /// A counter.
    Sum(i64),
    /// A tree: files with their contents, and directories with 0.
    Tree(BTreeMap<u32, u32>),
}

impl State {
    /// The approximate size in bytes, for limits on memory.
    pub(crate) fn bytes(&self) -> usize {
        let more = match self {
            Self::Value(_) | Self::Sum(_) => 0,
            Self::Text(text) => text.len(),
            Self::List(list) | Self::Set(list) => list.len() * 4,
            Self::Tree(paths) => 100 + paths.len() * 16,
        };
        size_of::<Self>() + 24 + more
    }
}

impl Action {
    /// Whether the operation changes nothing.
    pub(crate) fn only_reads(&self) -> bool {
        use Action::{IsNot, IsThere, List, Read, ReadFile, ReadList, ReadSet, ReadSum, ReadText};
        matches!(
            self,
            Read(_)
                | IsNot(_)
                | ReadText(_)
                | ReadList(_)
                | ReadSet(_)
                | ReadSum(_)
                | IsThere(_)
                | ReadFile(..)
                | List(_)
        )
    }
}

/// The state after an operation, or `None` if the operation is impossible in this state. Borrowed
/// if the state does not change.
pub(crate) fn step<'s>(state: &'s State, action: &Action) -> Option<Cow<'s, State>> {
    let same = |holds: bool| holds.then_some(Cow::Borrowed(state));
    let becomes = |state: State| Some(Cow::Owned(state));
    match (state, action) {
        (State::Value(now), Action::Read(seen)) => same(now == seen),
        (State::Value(None), Action::Write(None)) => None,
        (State::Value(_), Action::Write(value)) => becomes(State::Value(*value)),
        (State::Value(_), Action::Remove) => becomes(State::Value(None)),
        (State::Value(now), Action::Cas(from, to)) if now == from => becomes(State::Value(*to)),
        (State::Value(now), Action::IsNot(value)) => same(now != value),
        (State::Text(now), Action::ReadText(seen)) => same(now == seen),
        (State::Text(_), Action::PutText(text)) => becomes(State::Text(text.clone())),
        (State::Text(now), Action::AddText(text)) => becomes(State::Text(format!("{now}{text}"))),
        (State::List(now), Action::Append(element)) => {
            becomes(State::List(now.iter().copied().chain([*element]).collect()))
        }
        (State::List(now), Action::ReadList(seen)) | (State::Set(now), Action::ReadSet(seen)) => {
            same(now == seen)
        }
        (State::Set(now), Action::Put(element)) => {
            let Err(at) = now.binary_search(element) else { return same(true) };
            let mut set = now.clone();
            set.insert(at, *element);
            becomes(State::Set(set))
        }
        (State::Sum(now), Action::ReadSum(seen)) => same(now == seen),
        (State::Sum(now), Action::Add(value)) => becomes(State::Sum(now.wrapping_add(*value))),
        (State::Tree(paths), action) => tree(state, paths, action),
        _ => None,
    }
}

fn tree<'s>(
    state: &'s State,
    paths: &BTreeMap<u32, u32>,
    action: &Action,
) -> Option<Cow<'s, State>> {
    let same = |holds: bool| holds.then_some(Cow::Borrowed(state));
    let with = |change: &dyn Fn(&mut BTreeMap<u32, u32>)| {
        let mut paths = paths.clone();
        change(&mut paths);
        Some(Cow::Owned(State::Tree(paths)))
    };
    match action {
        Action::Make(path) if paths.contains_key(path) => None,
        Action::Make(path) => with(&|paths| {
            paths.insert(*path, 0);
        }),
        Action::IsThere(path) => same(paths.contains_key(path)),
        Action::WriteFile(path, content) => with(&|paths| {
            paths.insert(*path, *content);
        }),
        Action::ReadFile(path, seen) => same(paths.get(path) == seen.as_ref()),
        Action::RemoveFile(path) if !paths.contains_key(path) => None,
        Action::RemoveAnyFile(path) if !paths.contains_key(path) => same(true),
        Action::RemoveFile(path) | Action::RemoveAnyFile(path) => with(&|paths| {
            paths.remove(path);
        }),
        Action::List(listing) => same(listing.is_of(paths)),
        _ => None,
    }
}

/// The pseudorandom number that represents an operation or a state in a configuration: splitmix64,
/// twice.
pub(crate) fn name(number: u64) -> u128 {
    let mix = |seed: u64| {
        let mut z = seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    };
    let low = mix(number);
    (u128::from(mix(low ^ 0x5851_f42d_4c95_7f2d)) << 64) | u128::from(low)
}
