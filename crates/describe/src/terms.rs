//! How well fields behave as terms and votes. A node stands with a term before it leads with it,
//! terms only rise, and a response repeats the term of its request.

use super::field_scores::{Choice, Score};
use super::samples::Sample;
use std::collections::{BTreeMap, BTreeSet};

/// The terms of the requests of one kind.
#[derive(Clone, Copy)]
pub(super) struct Requests<'s> {
    pub(super) samples: &'s [Sample],
    /// The path of their term.
    pub(super) term: &'s str,
}

/// The address of a node, and a term.
type Claim = (u128, u64);

impl<'s> Requests<'s> {
    /// The position of the first request with each sender and term.
    fn firsts(self) -> BTreeMap<Claim, usize> {
        let claim = |it: &Sample| ((it.sender(), it.number(self.term)), it.position);
        self.samples.iter().rev().map(claim).collect()
    }

    /// Each response, with the latest term that its receiver had asked with.
    fn asked(self, responses: &'s [Sample]) -> impl Iterator<Item = (&'s Sample, u64)> {
        let (mut requests, mut latest) = (self.samples.iter().peekable(), BTreeMap::new());
        responses.iter().filter_map(move |response| {
            while let Some(request) = requests.next_if(|it| it.position < response.position) {
                latest.insert(request.sender(), request.number(self.term));
            }
            Some((response, *latest.get(&response.receiver())?))
        })
    }
}

/// The paths of the term in vote requests and in appends. `answers` are the responses to those.
pub(super) fn choose<'s>(
    [votes, appends]: [(&'s [Sample], &[&'s str]); 2],
    answers: (&'s [Sample], &[&str]),
) -> Option<Choice<[&'s str; 2]>> {
    let possible = |(samples, paths): (&'s [Sample], &[&'s str])| {
        // In a fixed layout, the number at the next offset is a multiple of a term.
        let most = |term: &str| if term.contains('@') { 255 } else { u64::MAX };
        let is_term = |it: &Requests<'_>| {
            samples.iter().all(|sample| (1..=most(it.term)).contains(&sample.number(it.term)))
        };
        Vec::from_iter(paths.iter().map(|term| Requests { samples, term }).filter(is_term))
    };
    let (votes, mut all) = (possible(votes), Vec::new());
    for appends in possible(appends) {
        let is_repeated = answers.1.iter().any(|path| of_response(appends, answers.0, path).fits());
        for votes in &votes {
            let mut score = of_elections(*votes, appends);
            score.variety *= if is_repeated { 2 } else { 1 };
            all.push(([votes.term, appends.term], score));
        }
    }
    Choice::among(all)
}

fn of_elections(votes: Requests<'_>, appends: Requests<'_>) -> Score {
    let (stood, led) = (votes.firsts(), appends.firsts());
    let first_vote = votes.samples.first().map_or(usize::MAX, |vote| vote.position);
    // A slow node may learn that it has won only after a later election.
    let began = |(claim, led): (&Claim, &usize)| (*stood.get(claim).unwrap_or(led), *led, *claim);
    let mut in_order = Vec::from_iter(led.iter().map(began));
    in_order.sort_unstable();
    let (mut score, mut highest) = (Score::default(), 0);
    for (_, position, claim @ (_, term)) in in_order {
        if position > first_vote {
            score.test(term > highest && stood.get(&claim).is_some_and(|at| *at < position));
            score.variety += 1;
        }
        highest = highest.max(term);
    }
    // A leader's own messages have its term, too, but go on after it was elected.
    let is_late = |vote: &&Sample| {
        led.get(&(vote.sender(), vote.number(votes.term))).is_some_and(|at| *at < vote.position)
    };
    let is_vote = votes.samples.iter().filter(is_late).count() * 2 < votes.samples.len();
    if is_vote { score } else { Score::default() }
}

/// How a field of `responses` fits as their term.
pub(super) fn of_response(requests: Requests<'_>, responses: &[Sample], path: &str) -> Score {
    let (firsts, mut values) = (requests.firsts(), BTreeSet::new());
    let mut score = Score::default();
    for (response, asked) in requests.asked(responses) {
        let value = response.number(path);
        let is_asked =
            firsts.get(&(response.receiver(), value)).is_some_and(|at| *at < response.position);
        values.extend(is_asked.then_some(value));
        // A refusal may have a later term, but a node cannot stay ahead of all that it responds to.
        if is_asked || value < asked || values.is_empty() {
            score.test(is_asked);
        }
    }
    let is_mostly_later = score.tests * 2 < responses.len();
    if is_mostly_later { Score::default() } else { Score { variety: values.len(), ..score } }
}

/// How a field of other messages of leaders fits as their term.
pub(super) fn of_leader(appends: Requests<'_>, samples: &[Sample], path: &str) -> Score {
    let led = appends.firsts();
    let claims = BTreeSet::from_iter(samples.iter().map(|it| (it.sender(), it.number(path))));
    let mut score = Score::with_variety(claims.len());
    for sample in samples {
        score.test(led.contains_key(&(sample.sender(), sample.number(path))));
    }
    score
}

/// How a flag fits as a granted vote: each leader has got one, and no node gives two in a term.
pub(super) fn of_votes(
    [votes, appends]: [Requests<'_>; 2],
    responses: &[Sample],
    is_granted: impl Fn(&Sample) -> bool,
) -> Score {
    let (mut granted, mut ballots) = (BTreeMap::<Claim, bool>::new(), BTreeMap::new());
    let mut score = Score::with_variety(1);
    for (response, term) in votes.asked(responses) {
        let candidate = response.receiver();
        *granted.entry((candidate, term)).or_default() |= is_granted(response);
        if is_granted(response) {
            score.test(*ballots.entry((response.sender(), term)).or_insert(candidate) == candidate);
        }
    }
    for claim in appends.firsts().keys() {
        granted.get(claim).inspect(|has_vote| score.test(**has_vote));
    }
    score
}
