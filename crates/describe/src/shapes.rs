//! Sorts the frames of a capture by their kind: by its name, or else by how they behave.

use super::names::{is_named, kind_of, plain};
use super::roles;
use super::samples::{Leaf, Sample};
use raftq_core::wire::Kind;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Limit of the values of a field that has the kind.
const KINDS_MAX: usize = 24;

/// Limit of the places of the kind that are tried.
const SELECTORS_MAX: usize = 4;

/// A capture has at least so many appends.
const FREQUENT_MIN: usize = 10;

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

/// Whether a frame has one field, which is a message, as with a `oneof` of protobuf.
fn has_one_message(sample: &Sample) -> bool {
    let mut top = sample.fields.iter().filter(|(path, _)| !path.contains(['.', '$']));
    matches!((top.next(), top.next()), (Some((_, Leaf::List(1))), None))
}

/// Where the kind may be, the likeliest place first: in values that name kinds of messages, in a
/// header, or in the field whose values best predict the others.
pub(super) fn selectors(samples: &[Sample]) -> Vec<Selector> {
    if samples.iter().any(|sample| sample.call.as_deref().is_some_and(is_named)) {
        return vec![Selector::Call];
    }
    let has_named_key = |it: &&Sample| variant(it).is_some_and(is_named);
    if samples.iter().filter(has_named_key).count() * 2 > samples.len() {
        return vec![Selector::Present];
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
            path.starts_with("$header.u8"),
            predicted * 20 / samples.len(),
            Reverse((path.len(), place)),
        ))
    };
    let mut scored = Vec::from_iter(paths.iter().filter_map(|path| Some((score(path)?, *path))));
    scored.sort_by_key(|(score, _)| Reverse(*score));
    let is_oneof = samples.iter().filter(|it| has_one_message(it)).count() * 2 > samples.len();
    let fields = scored.into_iter().map(|(_, path)| Selector::Field(path.clone()));
    is_oneof.then_some(Selector::Present).into_iter().chain(fields).take(SELECTORS_MAX).collect()
}

/// The shapes that come back after those of `request`, the most frequent first, with their counts.
fn responses(request: usize, order: &[(usize, &Sample)], taken: &[usize]) -> Vec<(usize, usize)> {
    let mut counts = BTreeMap::<usize, usize>::new();
    for (i, (_, sample)) in order.iter().enumerate().filter(|(_, it)| it.0 == request) {
        let is_back = |(shape, it): &&(usize, &Sample)| {
            (it.sender(), it.receiver()) == (sample.receiver(), sample.sender())
                && *shape != request
                && !taken.contains(shape)
        };
        if let Some((shape, _)) = order[i + 1..].iter().take(16).find(is_back) {
            *counts.entry(*shape).or_default() += 1;
        }
    }
    let mut all = Vec::from_iter(counts);
    all.sort_by_key(|(_, count)| Reverse(*count));
    all
}

/// Names shapes that have numbers for names. The frequent one with the most fields is the append,
/// and a node sends the vote request last before it leads. Returns why that is only a guess.
fn by_behaviour(shapes: &mut [Shape], order: &[(usize, &Sample)]) -> Option<&'static str> {
    let weight = |shape: &Shape| {
        let fields = shape.samples.iter().map(|it| it.fields.len()).max();
        let size: usize = shape.samples.iter().map(|it| it.bytes.len()).sum();
        (shape.samples.len() >= FREQUENT_MIN, fields, size)
    };
    let append = (0..shapes.len()).max_by_key(|i| weight(&shapes[*i]))?;
    let answers = responses(append, order, &[]);
    let mut taken = Vec::from_iter([append].into_iter().chain(answers.first().map(|it| it.0)));
    let samples = |i: usize| &*shapes[i].samples;
    let is_vote = |i: &usize| {
        !taken.contains(i)
            && samples(*i).len() < samples(append).len()
            && roles::terms_of([samples(*i), samples(append), &[]], false).is_some()
    };
    let votes = Vec::from_iter((0..shapes.len()).filter(is_vote));
    // A pre-vote comes before the vote of the same term.
    let vote = votes.iter().copied().max_by_key(|i| samples(*i)[0].position);
    let mut ballots = Vec::new();
    if let Some(vote) = vote.filter(|_| taken.len() == 2) {
        ballots = responses(vote, order, &[&taken[..], &votes].concat());
        taken.extend([vote].into_iter().chain(ballots.first().map(|it| it.0)));
    }
    let kinds = [Kind::Append, Kind::AppendResponse, Kind::VoteRequest, Kind::VoteResponse];
    for (i, kind) in taken.into_iter().zip(kinds) {
        shapes[i].kind = kind;
    }
    let is_close = |all: &[(usize, usize)]| matches!(all, [one, other, ..] if other.1 * 3 > one.1);
    if votes.len() > 1 {
        return Some("two kinds behave as vote requests");
    }
    (is_close(&answers) || is_close(&ballots)).then_some("two kinds respond to the same requests")
}

/// The shapes, and why their kinds are only a guess. With `omits_zero`, a frame may leave out a
/// type that is 0.
pub(super) fn sort(
    samples: &[Sample],
    selector: &Selector,
    omits_zero: bool,
) -> (Vec<Shape>, Option<&'static str>) {
    let has_type =
        |it: &Sample| matches!(selector, Selector::Field(path) if it.fields.contains_key(path));
    let responses_have_type = samples.iter().any(|it| it.is_response && has_type(it));
    let (mut shapes, mut order) = (Vec::<Shape>::new(), Vec::new());
    let mut requests = BTreeMap::new();
    for sample in samples {
        let mut own = sample.clone();
        let name = match selector {
            Selector::Call => sample.call.clone(),
            Selector::Field(path) => {
                let is_zero = omits_zero && (responses_have_type || !sample.is_response);
                own.fields
                    .remove(path)
                    .or(is_zero.then_some(Leaf::Number(0)))
                    .as_ref()
                    .and_then(text)
            }
            Selector::Present => {
                let name = variant(sample).unwrap_or_default();
                let inner = |(path, leaf): (&String, &Leaf)| {
                    let within = path.strip_prefix(name).and_then(|it| it.strip_prefix('.'));
                    (within.map_or_else(|| format!("$.{path}"), str::to_owned), leaf.clone())
                };
                let of_body =
                    sample.fields.iter().filter(|it| !it.0.starts_with('$') && it.0 != name);
                own.fields = of_body.map(inner).collect();
                (!name.is_empty()).then(|| name.to_owned())
            }
        };
        // A response may not say what it is.
        let asked = requests.get(&[sample.ends[1], sample.ends[0]]).filter(|_| sample.is_response);
        let is_response = sample.is_response && (*selector == Selector::Call || name.is_none());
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
    let has_no_names = shapes.iter().all(|shape| shape.kind == Kind::Other);
    let doubt = has_no_names.then(|| by_behaviour(&mut shapes, &order)).flatten();
    shapes.sort_by(|a, b| (a.kind, &a.name).cmp(&(b.kind, &b.name)));
    (shapes, doubt)
}
