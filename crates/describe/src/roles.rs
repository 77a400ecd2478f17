//! Finds which field of each kind of message is its term, its commit index and so on: by its name,
//! or else by how its values behave on the whole capture.

use super::content;
use super::field_scores::{Choice, Score};
use super::free_fields::{FreeFields, each, is_own};
use super::names::{has, last_step, plain};
use super::positions::Appends;
use super::samples::{ITEM, Leaf, Sample};
use super::terms::{self, Requests};
use raftq_core::wire::Kind;
use std::collections::{BTreeMap, BTreeSet};

/// The fields of a kind as they are written in a description, in order. A key that comes twice
/// has a second choice.
pub(super) type Fields = Vec<(&'static str, String)>;

/// The words of `guessed`, each with the first reason.
pub(super) type Guesses = BTreeMap<&'static str, String>;

/// What is known of the kinds that others are compared with, and what was guessed so far.
#[derive(Default)]
pub(super) struct Roles<'s> {
    votes: Option<Requests<'s>>,
    appends: Option<Appends<'s>>,
    /// The paths of the previous index and term in those.
    previous: Option<[&'s str; 2]>,
    /// The requests of each kind.
    requests: BTreeMap<Kind, Requests<'s>>,
    pub(super) guesses: Guesses,
}

fn named_terms<'s>(fields: &FreeFields<'s>) -> Vec<&'s str> {
    let names = ["term", "currentterm", "leaderterm", "candidateterm", "epoch"];
    let own = fields.all_named(|path| is_own(path, &names));
    let others = ["prev", "last", "log", "conflict", "commit"];
    let similar = fields.all_named(|it| has(&last_step(it), &["term"]) && !has(it, &others));
    own.into_iter().chain(similar).take(1).collect()
}

/// The terms of vote requests and appends, given these and the responses to appends. Unless
/// `trusts_names`, named fields have to behave as terms, too.
pub(super) fn terms_of(all: [&[Sample]; 3], trusts_names: bool) -> Option<Choice<[&str; 2]>> {
    let fields = all.map(FreeFields::of);
    let named = fields.each_ref().map(named_terms);
    if let ([vote], [append], true) = (&named[0][..], &named[1][..], trusts_names) {
        return Some(Choice::named([vote, append]));
    }
    let paths: [_; 3] = std::array::from_fn(|i| match named[i].first() {
        Some(only) => vec![*only],
        None => fields[i].numbers(),
    });
    terms::choose([(all[0], &paths[0]), (all[1], &paths[1])], (all[2], &paths[2]))
}

impl<'s> Roles<'s> {
    /// Begins with the terms of elections.
    pub(super) fn new(of: impl Fn(Kind) -> &'s [Sample]) -> Self {
        let leading = if of(Kind::Append).is_empty() { Kind::Heartbeat } else { Kind::Append };
        let all = [of(Kind::VoteRequest), of(leading), leading.response().map_or_default(&of)];
        let mut roles = Self::default();
        if let Some([vote, append]) = roles.keep("term", leading, terms_of(all, true)) {
            roles.votes = Some(Requests { samples: all[0], term: vote });
            let all = Requests { samples: all[1], term: append };
            roles.appends = Some(Appends { all, list: None });
        }
        roles
    }

    fn guess(&mut self, word: &'static str, kind: Kind, why: &str) {
        self.guesses.entry(word).or_insert_with(|| format!("in {}, {why}", kind.word()));
    }

    fn keep<T>(&mut self, word: &'static str, kind: Kind, choice: Option<Choice<T>>) -> Option<T> {
        let Choice { best, doubt } = choice?;
        doubt.inspect(|why| self.guess(word, kind, why));
        Some(best)
    }

    /// The fields of a shape. Appends have to come first, and requests before their responses.
    pub(super) fn find(&mut self, kind: Kind, samples: &'s [Sample]) -> Fields {
        let mut own = FreeFields::of(samples);
        let term = self.term(kind, &mut own);
        if let Some(term) = term {
            self.requests.entry(kind).or_insert(Requests { samples, term });
        }
        let leaders = ["leaderid", "leader", "leadername", "candidateid", "candidate", "nodeid"];
        let is_leader = |it: &str| is_own(it, &leaders) || is_own(it, &["candidatename"]);
        let from = own.named(|it| is_own(it, &["from", "src", "source", "sender"]));
        let from = from.or_else(|| own.named(|it| !kind.is_response() && is_leader(it)));
        let to = own.named(|it| is_own(it, &["to", "dest", "dst", "target"]));
        let groups = ["group", "groupid", "shard", "shardid", "regionid", "cluster"];
        let group = own.named(|it| is_own(it, &groups));
        let simple = [("term", term), ("from", from), ("to", to), ("group", group)];
        let mut fields: Fields =
            simple.iter().filter_map(|(key, path)| Some((*key, own.written((*path)?)))).collect();
        let is_vote = matches!(kind, Kind::VoteRequest | Kind::VoteResponse);
        let mut pre_vote = own.named(|path| is_vote && has(path, &["prevote"]));
        match kind {
            Kind::Append => self.append(&mut own, group, &mut fields),
            Kind::VoteRequest | Kind::PreVoteRequest | Kind::Snapshot => {
                let last = self.last_entry(kind, &mut own);
                fields.extend(last.map(|last| ("previous", position(&own, last))));
            }
            Kind::Heartbeat => {
                let known = self.appends.zip(self.previous);
                let score =
                    |path| known.map_or_default(|it| it.0.of_heartbeat(it.1[0], samples, path));
                let commit = own.choose(&named_commits(&own), each(score));
                fields.extend(
                    self.keep("commit", kind, commit).map(|it| ("commit", own.written(it))),
                );
            }
            _ if kind.is_response() => {
                fields.extend(self.granted(kind, &mut own, to).map(|it| ("granted", it)));
            }
            _ => {}
        }
        let changing = |flag: &&str| kind == Kind::VoteRequest && changes(samples, flag);
        if let Some(flag) = own.flags().into_iter().find(changing) {
            self.guess("kind", kind, "a flag changes, which may mark pre-votes");
            // A pre-vote comes first. A flag for a handover would not.
            pre_vote = pre_vote.or((samples[0].number(flag) == 1).then_some(flag));
        }
        fields.extend(pre_vote.map(|path| ("pre_vote", path.to_owned())));
        fields
    }

    fn term(&mut self, kind: Kind, own: &mut FreeFields<'s>) -> Option<&'s str> {
        let (samples, leading) = (own.samples, self.appends.map(|appends| appends.all));
        let mut known = self.votes.into_iter().chain(leading);
        if let Some(known) = known.find(|it| std::ptr::eq(it.samples, samples)) {
            return Some(own.take(known.term));
        }
        let asked = self.requests.iter().find(|it| it.0.response() == Some(kind)).map(|it| *it.1);
        let score = |path| match (asked, leading) {
            (Some(requests), _) => terms::of_response(requests, samples, path),
            (None, Some(appends)) if kind.is_leaders() => terms::of_leader(appends, samples, path),
            _ => Score::default(),
        };
        let choice = own.choose(&named_terms(own), each(score));
        self.keep("term", kind, choice)
    }

    fn append(&mut self, own: &mut FreeFields<'s>, group: Option<&'s str>, fields: &mut Fields) {
        let (kind, samples) = (Kind::Append, own.samples);
        let Some(&all) = self.requests.get(&kind) else { return };
        let list = self.list(own);
        let start = list.map(|list| {
            let item = format!("{list}.{ITEM}.");
            if own.free.iter().any(|it| it.starts_with(&item)) { item } else { format!("{list}.") }
        });
        let mut inner = FreeFields::of(samples);
        inner.free.retain(|path| start.as_ref().is_some_and(|start| path.starts_with(start)));
        own.free.retain(|path| !inner.free.contains(path));
        let (appends, numbers) = (Appends { all, list }, inner.numbers_in(""));
        let named = named_positions(own, &["pre", "base"]);
        let is_named = !named[0].is_empty();
        let [indexes, terms] = named;
        let index = own.choose(&indexes, |paths| appends.of_previous(paths, &numbers));
        let index = self.keep("previous", kind, index);
        let term =
            own.choose(&terms, each(|it| index.map_or_default(|at| appends.of_term(at, 0, it))));
        let previous = index.zip(self.keep("previous", kind, term)).map(<[_; 2]>::from);
        fields.extend(previous.map(|previous| ("previous", position(own, previous))));
        if let Some((list, start)) = list.zip(start) {
            let entries = self.entries(appends, (&mut inner, &start), [index, group]);
            fields.extend(entries.map(|keys| ("entries", format!("{{ each: {list}{keys} }}"))));
            fields.dedup();
        }
        let score = |path| index.map_or_default(|index| appends.of_commit(index, path));
        let commit = own.choose(&named_commits(own), each(score));
        let commit = self.keep("commit", kind, commit);
        fields.extend(commit.map(|path| ("commit", own.written(path))));
        if commit.is_none() && !is_named && index.is_some_and(|index| score(index).fits()) {
            self.guess("previous", kind, "its index may be the commit index");
        }
        if self.previous.is_none() {
            (self.appends, self.previous) = (Some(appends), previous);
        }
    }

    /// The path of the entries.
    fn list(&mut self, own: &FreeFields<'s>) -> Option<&'s str> {
        let is_list = |path: &&'s str| own.leaves(path).any(|leaf| matches!(leaf, Leaf::List(1..)));
        let lists = Vec::from_iter(own.free.iter().copied().filter(is_list));
        let named = lists.iter().copied().find(|path| has(&last_step(path), &["entr", "log"]));
        let varies = |path: &&str| own.samples.iter().any(|sample| sample.number(path) != 1);
        let mut varying = lists.into_iter().filter(varies);
        let list = named.or_else(|| varying.next())?;
        if named.is_none() && varying.any(|other| !other.starts_with(&format!("{list}."))) {
            self.guess("entries", Kind::Append, "there is another list");
        }
        Some(list)
    }

    /// The keys of `entries`: with the index of an entry, without it, and without any.
    fn entries(
        &mut self,
        appends: Appends<'s>,
        (inner, start): (&mut FreeFields<'s>, &str),
        [previous, group]: [Option<&'s str>; 2],
    ) -> impl Iterator<Item = String> + use<> {
        let mut find = |name: &str, score: &dyn Fn(&'s str, &str) -> Score| {
            let named = inner.free.iter().copied().find(|path| last_step(path).contains(name));
            let scored = |path| (path, previous.map_or_default(|previous| score(previous, path)));
            let behaving = || Choice::among(inner.numbers_in("").into_iter().map(scored));
            let found =
                self.keep("entries", Kind::Append, named.map(Choice::named).or_else(behaving));
            found.and_then(|path| inner.take(path).strip_prefix(start))
        };
        let index = find("index", &|previous, path| appends.of_entry_index(previous, path));
        let term = find("term", &|previous, path| appends.of_term(previous, 1, path));
        let copy = |sample: &'s Sample| {
            let own = |path: &str| sample.number(&format!("{start}{path}"));
            let index = previous.map(|it| sample.number(it)).or_else(|| index.map(own));
            let fields = sample.fields.iter();
            let fields = fields.filter_map(|(path, leaf)| Some((path.strip_prefix(start)?, leaf)));
            ((group.and_then(|it| sample.fields.get(it)), index, term.map(own)), fields.collect())
        };
        let filled = appends.all.samples.iter();
        let filled = filled.filter(|sample| appends.list.is_some_and(|it| sample.number(it) > 0));
        let own: Vec<&str> = [index, term].into_iter().flatten().collect();
        let (hash, mutable) = content::sort(filled.map(copy), &own);
        // An index that does not prove itself is no content either, unless it is within a command.
        let outer = index.filter(|it| !it.contains('.'));
        let [keys, keys_without_index] = [None, outer].map(|index| {
            let ignore: Vec<&str> = mutable.iter().copied().chain(index).collect();
            format!(", hash: [{}], ignore: [{}]", hash.join(", "), ignore.join(", "))
        });
        let [term, index] = [("term", term), ("index", index)]
            .map(|(key, path)| path.map_or(String::new(), |path| format!(", {key}: {path}")));
        [[&*term, &index, &keys].concat(), term + &keys_without_index, String::new()].into_iter()
    }

    /// The last entry of a candidate, or of a snapshot.
    fn last_entry(&mut self, kind: Kind, own: &mut FreeFields<'s>) -> Option<[&'s str; 2]> {
        let named = named_positions(own, &["last", "log"]);
        if let ([index], [term]) = (&named[0][..], &named[1][..]) {
            return Some([own.take(index), own.take(term)]);
        }
        let (appends, previous) = self.appends.zip(self.previous)?;
        let requests = *self.requests.get(&kind)?;
        let [indexes, terms] = named.map(|all| if all.is_empty() { own.numbers() } else { all });
        let pairs = indexes.iter().flat_map(|index| terms.iter().map(move |term| [*index, *term]));
        let scored = |last: [&'s str; 2]| match kind {
            Kind::Snapshot => (last, appends.of_snapshot(previous, own.samples, last)),
            _ => (last, appends.of_candidate(previous, requests, last)),
        };
        let choice = Choice::among(pairs.filter(|[index, term]| index != term).map(scored));
        let is_named = previous[0].contains(char::is_alphabetic) && !previous[0].contains('@');
        if choice.is_none() && kind == Kind::VoteRequest && indexes.len() > 1 && !is_named {
            self.guess("previous", kind, "no field has the entry that the first append follows");
        }
        Some(self.keep("previous", kind, choice)?.map(|path| own.take(path)))
    }

    fn granted(
        &mut self,
        kind: Kind,
        own: &mut FreeFields<'s>,
        to: Option<&str>,
    ) -> Option<String> {
        if let Some(named) = named_granted(own, to) {
            return Some(named);
        }
        let (samples, leading) = (own.samples, self.appends.map(|appends| appends.all));
        let votes = self.votes.zip(leading).filter(|_| kind == Kind::VoteResponse);
        let scored = |reading @ (path, granted): (&'s str, u64)| {
            let is_granted = |sample: &Sample| sample.number(path) == granted;
            let Some(votes) = votes else {
                // Followers accept most of what a leader sends.
                let accepted = samples.iter().filter(|sample| is_granted(sample)).count();
                let misfits = usize::from(accepted * 3 < samples.len() * 2);
                return (reading, Score { tests: 1, misfits, variety: 1 });
            };
            (reading, terms::of_votes(votes.into(), samples, is_granted))
        };
        let is_one = |samples: &[Sample], path: &str| {
            samples.iter().all(|sample| sample.fields.get(path) == Some(&Leaf::Number(1)))
        };
        let has_one = |requests: Requests<'_>| {
            FreeFields::of(requests.samples).free.iter().any(|it| is_one(requests.samples, it))
        };
        // A field that is 1 in all requests and responses may be a version.
        let may_be_version = |path: &str| is_one(samples, path) && leading.is_some_and(has_one);
        let mut flags = own.flags();
        if !flags.iter().all(|path| may_be_version(path)) {
            flags.retain(|path| !may_be_version(path));
        }
        let readings = flags.into_iter().flat_map(|path| [(path, 1), (path, 0)]);
        let is_needed = matches!(kind, Kind::VoteResponse | Kind::AppendResponse);
        let Some((path, granted)) = self.keep("granted", kind, Choice::among(readings.map(scored)))
        else {
            is_needed.then(|| self.guess("granted", kind, "no field shows a refusal"));
            return None;
        };
        if may_be_version(path) {
            self.guess("granted", kind, "it is always 1, as is a field of the requests");
        }
        Some(if granted == 1 { own.written(path) } else { format!("{{ not: {path} }}") })
    }
}

/// The fields whose names have one of these words, and fit an index or a term.
fn named_positions<'s>(own: &FreeFields<'s>, words: &[&str]) -> [Vec<&'s str>; 2] {
    [&["index", "idx", "entry", "len", "length"][..], &["term"]].map(|ends| {
        let is_other = |path: &str| has(path, &["commit", "appl"]);
        let ends_so = |path: &str| ends.iter().any(|end| plain(path).ends_with(end));
        own.all_named(|path| has(path, words) && ends_so(path) && !is_other(path))
    })
}

fn named_commits<'s>(own: &FreeFields<'s>) -> Vec<&'s str> {
    let mut all =
        own.all_named(|it| has(it, &["commit"]) && !has(&last_step(it), &["term", "node"]));
    all.retain(|path| own.leaves(path).any(|leaf| *leaf != Leaf::Null));
    all
}

fn named_granted(own: &mut FreeFields<'_>, to: Option<&str>) -> Option<String> {
    if let Some(path) = own.named(|it| has(&last_step(it), &["reject", "denied", "refuse"])) {
        return Some(format!("{{ not: {path} }}"));
    }
    let is_yes =
        |it: &str| has(&last_step(it), &["grant", "succe", "accept"]) || last_step(it) == "ok";
    if let Some(path) = own.named(is_yes) {
        return Some(own.written(path));
    }
    // The response may name the member that got the vote.
    let voted = own.all_named(|path| last_step(path).starts_with("vote"));
    let voted = voted.into_iter().find(|path| !own.flags().contains(path));
    if let Some((path, to)) = voted.zip(to) {
        return Some(format!("{{ field: {path}, same_as: {to} }}"));
    }
    let is_word = |text: &str| ["ok", "success"].contains(&plain(text).as_str());
    own.free.iter().find_map(|path| {
        own.leaves(path).find_map(|leaf| match leaf {
            Leaf::Text(good) if is_word(good) => Some(format!("{{ field: {path}, is: {good} }}")),
            _ => None,
        })
    })
}

fn position(own: &FreeFields<'_>, [index, term]: [&str; 2]) -> String {
    format!("{{ index: {}, term: {} }}", own.written(index), own.written(term))
}

/// Whether a node has sent different values of a field.
fn changes(samples: &[Sample], path: &str) -> bool {
    let senders = BTreeSet::from_iter(samples.iter().map(Sample::sender));
    BTreeSet::from_iter(samples.iter().map(|it| (it.sender(), it.number(path)))).len()
        > senders.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_without_a_name_marks_pre_votes_only_if_the_first_request_has_it() {
        for (flags, is_pre_vote) in [([1, 0], true), ([0, 1], false)] {
            let requests = flags.map(|flag| Sample::of(&[("1", 7), ("5", flag)]));
            let mut roles = Roles::default();
            let fields = roles.find(Kind::VoteRequest, &requests);
            assert_eq!(fields.contains(&("pre_vote", "5".into())), is_pre_vote, "{fields:?}");
            assert!(roles.guesses.contains_key("kind"));
        }
    }
}
