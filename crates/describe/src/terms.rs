//! Finds the term among fields without names: it is the number with which a node first asks for
//! votes and then appends, and unlike the id of that node it only rises.

use super::samples::Sample;
use super::shapes::Shape;
use raftq_core::wire::Kind;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// No capture of a few elections has more terms.
const TERMS_MAX: usize = 100;

/// The values of a field, each with the address of its sender.
struct Course<'s> {
    path: &'s str,
    values: BTreeSet<(u128, u64)>,
    /// Whether a value has appeared after a higher one.
    falls: bool,
}

fn courses(samples: &[Sample]) -> Vec<Course<'_>> {
    let paths: BTreeSet<&String> = samples.iter().flat_map(|it| it.fields.keys()).collect();
    let mut paths: Vec<_> = paths.into_iter().collect();
    paths.sort_by_key(|path| (path.contains("u8@"), path.len()));
    let all = paths.into_iter().map(|path| {
        let (mut values, mut highest, mut falls) = (BTreeSet::new(), 0, false);
        for sample in samples {
            let value = sample.number(path);
            falls |= values.insert((sample.ends[0].addr, value)) && value < highest;
            highest = highest.max(value);
        }
        Course { path, values, falls }
    });
    let is_term = |it: &(u128, u64)| (1..256).contains(&it.1);
    all.filter(|it| it.values.len() <= TERMS_MAX && it.values.iter().all(is_term)).collect()
}

/// The paths of the term in vote requests and appends.
pub(super) fn find(shapes: &[Shape]) -> BTreeMap<Kind, &str> {
    let [votes, appends] = [Kind::VoteRequest, Kind::Append].map(|kind| {
        shapes.iter().find(|it| it.kind == kind).map_or_default(|it| courses(&it.samples))
    });
    let pairs = votes.iter().flat_map(|vote| appends.iter().map(move |append| (vote, append)));
    let best = pairs.min_by_key(|(vote, append)| {
        let won: BTreeSet<u64> = vote.values.intersection(&append.values).map(|it| it.1).collect();
        Reverse((won.len(), !append.falls, vote.values.len()))
    });
    let named = best.map(|it| [(Kind::VoteRequest, it.0.path), (Kind::Append, it.1.path)]);
    named.into_iter().flatten().collect()
}
