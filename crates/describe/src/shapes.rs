//! Sorts the frames of a capture by their kind: by its name, or else by how they behave.

use super::names::{is_named, kind_of, plain};
use super::samples::{Leaf, Sample};
use raftq_core::wire::Kind;
use std::collections::{BTreeMap, BTreeSet};

/// Limit of the values of a field that has the kind.
const KINDS_MAX: usize = 24;

/// Where the kind of a message is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Selector {
    /// In the path of HTTP or gRPC.
    Call,
    Field(String),
    /// The message is the value of one of several keys.
    Present,
}

/// All frames of one kind.
#[derive(Debug)]
pub(super) struct Shape {
    /// The path, or the value of the selector.
    pub(super) name: String,
    pub(super) is_response: bool,
    pub(super) kind: Kind,
    pub(super) samples: Vec<Sample>,
}

fn text(leaf: &Leaf) -> Option<String> {
    match leaf {
        Leaf::Text(text) => Some(text.clone()),
        Leaf::Number(number) => Some(number.to_string()),
        Leaf::Null | Leaf::Bool(_) | Leaf::List(_) => None,
    }
}

/// The path of the message in a frame that is one variant of an enum, or has one.
fn variant(sample: &Sample) -> Option<&str> {
    let paths = || sample.fields.keys().filter(|path| !path.starts_with('$'));
    let mut maps = paths().flat_map(|path| path.match_indices('.').map(|it| &path[..it.0]));
    maps.find(|map| is_named(map)).or_else(|| paths().find_map(|it| it.split('.').next()))
}

/// The field whose values name kinds of messages, or else best predict their other fields.
fn selector(samples: &[Sample]) -> Option<Selector> {
    if samples.iter().any(|sample| sample.call.as_deref().is_some_and(is_named)) {
        return Some(Selector::Call);
    }
    let has_named_key = |it: &&Sample| variant(it).is_some_and(is_named);
    if samples.iter().filter(has_named_key).count() * 2 > samples.len() {
        return Some(Selector::Present);
    }
    let paths: BTreeSet<&String> = samples.iter().flat_map(|sample| sample.fields.keys()).collect();
    let score = |path: &&String| {
        let mut layouts = BTreeMap::<String, BTreeMap<_, usize>>::new();
        for sample in samples {
            let Some(value) = sample.fields.get(*path).and_then(text) else { continue };
            let layout =
                (sample.fields.keys().filter(|it| !it.contains('.')).count(), sample.is_response);
            *layouts.entry(value).or_default().entry(layout).or_default() += 1;
            if layouts.len() > KINDS_MAX && !layouts.keys().any(|name| is_named(name)) {
                return None;
            }
        }
        let named = layouts.keys().filter(|name| is_named(name)).count();
        let predicted: usize = layouts.values().filter_map(|counts| counts.values().max()).sum();
        let is_typed = ["type", "kind", "method"].iter().any(|word| plain(path).ends_with(word));
        let place: usize = path.rsplit(['@', '.']).next()?.parse().unwrap_or(0);
        (layouts.len() > 1).then_some((
            named,
            is_typed,
            predicted * 20 / samples.len(),
            std::cmp::Reverse((path.len(), place)),
        ))
    };
    paths
        .iter()
        .filter_map(|path| Some((score(path)?, *path)))
        .max()
        .map(|(_, path)| Selector::Field(path.clone()))
}

/// Names shapes that have numbers for names. The most frequent one with the most fields is the
/// append, and a rare one that is followed by a shorter one is the vote request.
fn by_behaviour(shapes: &mut [Shape], order: &[(usize, &Sample)]) {
    let size = |shape: &Shape| shape.samples.iter().map(|it| it.bytes.len()).sum::<usize>();
    let least = |shape: &Shape| shape.samples.iter().map(|it| it.bytes.len()).min();
    let follower = |request: usize, taken: &[usize]| {
        let mut counts = BTreeMap::<usize, usize>::new();
        for (i, (_, sample)) in order.iter().enumerate().filter(|(_, it)| it.0 == request) {
            let is_back = |it: &&(usize, &Sample)| {
                it.1.ends.map(|end| end.addr) == [sample.ends[1].addr, sample.ends[0].addr]
                    && it.0 != request
            };
            let next = order[i + 1..].iter().take(16).find(is_back);
            if let Some((shape, _)) = next {
                *counts.entry(*shape).or_default() += 1;
            }
        }
        counts.into_iter().filter(|it| !taken.contains(&it.0)).max_by_key(|it| it.1).map(|it| it.0)
    };
    let Some(append) = (0..shapes.len()).max_by_key(|i| size(&shapes[*i])) else { return };
    let mut taken = vec![append];
    taken.extend(follower(append, &taken));
    let rare = |i: &usize| {
        !taken.contains(i) && shapes[*i].samples.len() * 4 < shapes[append].samples.len()
    };
    let vote = (0..shapes.len())
        .filter(rare)
        .filter(|i| follower(*i, &taken).is_some())
        .max_by_key(|i| least(&shapes[*i]));
    if let Some(vote) = vote.filter(|_| taken.len() == 2) {
        taken.push(vote);
        taken.extend(follower(vote, &taken));
    }
    for (i, kind) in taken.into_iter().zip([
        Kind::Append,
        Kind::AppendResponse,
        Kind::VoteRequest,
        Kind::VoteResponse,
    ]) {
        shapes[i].kind = kind;
    }
}

/// `None` if nothing distinguishes the frames.
pub(super) fn sort(samples: &[Sample]) -> Option<(Selector, Vec<Shape>)> {
    let selector = selector(samples)?;
    let (mut shapes, mut order) = (Vec::<Shape>::new(), Vec::new());
    let mut requests = BTreeMap::new();
    for sample in samples {
        let mut own = sample.clone();
        let name = match &selector {
            Selector::Call => sample.call.clone(),
            Selector::Field(path) => own.fields.remove(path).as_ref().and_then(text),
            Selector::Present => {
                let name = variant(sample).unwrap_or_default();
                let inner = |(path, leaf): (&String, &Leaf)| {
                    let within = path.strip_prefix(name).and_then(|it| it.strip_prefix('.'));
                    (within.map_or_else(|| format!("$.{path}"), str::to_owned), leaf.clone())
                };
                let of_body = sample.fields.iter().filter(|it| !it.0.starts_with('$'));
                own.fields = of_body.map(inner).collect();
                (!name.is_empty()).then(|| name.to_owned())
            }
        };
        // A response may not say what it is.
        let asked = requests.get(&[sample.ends[1], sample.ends[0]]).filter(|_| sample.is_response);
        let is_response = sample.is_response && (selector == Selector::Call || name.is_none());
        let Some(name) = name.or_else(|| asked.cloned()) else { continue };
        requests.insert(sample.ends, name.clone());
        let known = shapes.iter().position(|it| it.name == name && it.is_response == is_response);
        if known.is_none() && (shapes.len() < 2 * KINDS_MAX || is_named(&name)) {
            shapes.push(Shape {
                kind: kind_of(&name, is_response),
                name,
                is_response,
                samples: Vec::new(),
            });
        } else if known.is_none() {
            continue;
        }
        let place = known.unwrap_or(shapes.len() - 1);
        shapes[place].samples.push(own);
        order.push((place, sample));
    }
    if shapes.iter().all(|shape| shape.kind == Kind::Other) {
        by_behaviour(&mut shapes, &order);
    }
    shapes.sort_by(|a, b| (a.kind, &a.name).cmp(&(b.kind, &b.name)));
    Some((selector, shapes))
}
