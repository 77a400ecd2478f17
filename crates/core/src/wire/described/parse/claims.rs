//! Makes a claim of each path and each value of a description, whatever key it belongs to.

use super::{At, Parser};
use crate::wire::described::path::Root;
use crate::wire::described::step::{Literal, Step};
use crate::wire::described::unread::{Neighbours, Probe, Wanted};
use crate::wire::described::value::Format;
use crate::wire::fit::{CLAIMS_MAX, Claim};
use crate::wire::{Invariants, Kind};
use raftq_common::text::shown;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

/// The claims so far, and the place in the description that is being read.
#[derive(Default)]
pub(super) struct Claims {
    ids: BTreeMap<&'static str, usize>,
    /// All paths and values as they are written.
    written: BTreeSet<String>,
    /// The paths of the current scope, and then those of its current kind.
    pub(super) reads: Vec<Read>,
    pub(super) kind: Option<Kind>,
    /// The values that the current path is compared with, and its `default`.
    pub(super) compared: (Vec<String>, Option<String>),
    /// Whether the scope has batches, and whether its message is within an item.
    pub(super) has_items: bool,
    pub(super) has_message: bool,
}

/// A path that is read.
pub(super) struct Read {
    root: Root,
    steps: Vec<Step>,
    /// Other fields on its way that a `.proto` file rules out.
    ruled_out: Vec<Vec<Step>>,
    keys: Vec<String>,
    probe: Option<Arc<Probe>>,
}

fn has(keys: &[String], words: &[&str]) -> bool {
    keys.iter().any(|key| words.contains(&key.as_str()))
}

/// The invariants that depend on the value below these keys. All do, unless it is known better.
pub(super) fn affected(keys: &[String]) -> Invariants {
    let words: &[&str] = match () {
        () if has(keys, &["hash"]) => &["log_matching"],
        () if has(keys, &["previous", "last", "entries"]) => {
            &["log_matching", "leader_append_only", "leader_completeness", "commits_own_term"]
        }
        () if has(keys, &["commit"]) => &["leader_completeness", "commits_own_term"],
        () if has(keys, &["granted"]) => &["one_vote", "leader_completeness"],
        () if has(keys, &["index", "match_index", "last_index"]) => &["leader_completeness"],
        () if has(keys, &["read"]) => &[],
        () => &Invariants::WORDS,
    };
    Invariants::of(|word| words.contains(&word))
}

impl<'v> Parser<'v> {
    /// Whether the current path, of this type, equals what it is compared with if it is left out.
    fn matches_if_missing(&self, of_value: Option<&str>) -> bool {
        let (values, default) = &self.claims.compared;
        let is_zero = |text: &str| {
            ["0", "false", ""].contains(&text) || self.proto.constant(of_value, text) == Ok(Some(0))
        };
        values.iter().any(|it| {
            Some(it) == default.as_ref() || (self.format == Format::Protobuf && is_zero(it))
        })
    }

    /// What the value below these keys is for. `is_inverted`: a missing field makes it true.
    pub(super) fn wanted(&self, keys: &[String], is_inverted: bool) -> Wanted {
        let is_negated =
            keys.iter().filter(|key| *key == "not").count() % 2 != usize::from(is_inverted);
        let is_append = self.claims.kind == Some(Kind::Append);
        let is_its_response = self.claims.kind == Some(Kind::AppendResponse);
        // A description adds to terms that begin at 0.
        let parent =
            keys[..keys.len().saturating_sub(1)].iter().fold(self.top.value, |it, key| &it[key]);
        let is_shifted =
            parent.get("add").is_some() && self.claims.kind.is_some_and(Kind::is_response);
        match () {
            () if is_negated != has(keys, &["pre_vote", "read"]) => Wanted::RareFlag,
            () if has(keys, &["when"]) => Wanted::Required,
            () if has(keys, &["previous", "last", "commit", "index"]) && is_append => {
                Wanted::Number
            }
            () if has(keys, &["index", "match_index"]) && is_its_response => Wanted::Number,
            () if has(keys, &["previous", "last", "commit", "index", "match_index", "trailer"]) => {
                Wanted::RareNumber
            }
            () if has(keys, &["term"]) && is_shifted => Wanted::RareNumber,
            () if has(keys, &["term", "last_index"]) => Wanted::Number,
            () if keys.last().is_some_and(|key| key == "each" || key == "entries") => Wanted::List,
            () => Wanted::Anything,
        }
    }

    fn claim(&mut self, subject: String, kind: Option<Kind>, affects: Invariants) -> Option<Claim> {
        let ids = &mut self.claims.ids;
        let (subject, id) = match ids.get_key_value(subject.as_str()) {
            Some((known, id)) => (*known, *id),
            None if ids.len() < CLAIMS_MAX => (&*subject.leak(), ids.len()),
            None => {
                let why = format!("a description has at most {CLAIMS_MAX} paths and values");
                return self.wrong(&self.top.clone(), why);
            }
        };
        ids.insert(subject, id);
        Some(Claim { id, subject, kind, affects })
    }

    /// The probe of a path or a value. `None` if it need not be found.
    pub(super) fn probe(&mut self, text: &str, at: &At<'v>, wanted: Wanted) -> Option<Arc<Probe>> {
        let kind = self.claims.kind;
        let subject = self.subject(text, at, kind, kind.map_or("message", Kind::word))?;
        let claim = self.claim(subject, kind, affected(&at.path))?;
        Some(Arc::new(Probe { claim, wanted, neighbours: OnceLock::new() }))
    }

    /// The probe of what selects a kind. If it is wrong, messages are missing, but none is misread.
    pub(super) fn selection(
        &mut self,
        text: &str,
        at: &At<'v>,
        kind: Option<Kind>,
    ) -> Option<Arc<Probe>> {
        let subject = self.subject(text, at, kind, "message")?;
        let claim = self.claim(subject, kind, Invariants::NONE)?;
        Some(Arc::new(Probe { claim, wanted: Wanted::Anything, neighbours: OnceLock::new() }))
    }

    fn subject(
        &mut self,
        text: &str,
        at: &At<'v>,
        kind: Option<Kind>,
        noun: &str,
    ) -> Option<String> {
        self.claims.written.insert(text.to_owned());
        let is_optional = self.optional().iter().any(|it| it.value == text);
        let keys: Vec<String> = at.path.iter().map(|key| shown(key).to_string()).collect();
        (!is_optional && kind != Some(Kind::Other))
            .then(|| format!("no {noun} had `{}` ({})", shown(text), keys.join(".")))
    }

    fn optional(&self) -> Vec<At<'v>> {
        self.top.get("optional").map_or_default(|it| it.items())
    }

    /// Checks that `optional` has only what the description has.
    pub(super) fn check_optional(&mut self) {
        for at in self.optional() {
            if let Some(text) = self.text(&at).filter(|it| !self.claims.written.contains(*it)) {
                let why = format!("the description has no path or value `{}`", shown(text));
                self.wrong::<()>(&at, why);
            }
        }
    }

    /// Notes a path. `declared` has the depth and number of each field that a `.proto` file has
    /// next to those that the path names.
    pub(super) fn note_path(
        &mut self,
        text: &str,
        at: &At<'v>,
        (mut root, steps): (Root, &[Step]),
        declared: &[(usize, u64)],
        of_value: Option<&str>,
    ) -> Option<Arc<Probe>> {
        // A frame cannot be read without the former; the latter select a kind.
        if self.claims.kind.is_none() && has(&at.path, &["framing", "present"]) {
            return None;
        }
        if root == Root::Message && !self.claims.has_message {
            root = Root::Item;
        }
        if root == Root::Item && !self.claims.has_items {
            root = Root::Body;
        }
        let probe = self.probe(text, at, self.wanted(&at.path, self.matches_if_missing(of_value)));
        let beside = |&(depth, number): &(usize, u64)| {
            let key = Step::Key(Literal { text: Box::default(), number: Some(number) });
            [&steps[..depth], &[key]].concat()
        };
        // The content of an entry may be in any of its fields.
        let ruled_out = declared.iter().filter(|_| !has(&at.path, &["hash"])).map(beside).collect();
        let (steps, keys) = (steps.to_vec(), at.path.clone());
        self.claims.reads.push(Read { root, steps, ruled_out, keys, probe: probe.clone() });
        probe
    }

    /// Gives the paths from this one on their neighbours, and forgets them.
    pub(super) fn close_paths(&mut self, first: usize) {
        let mut reads = std::mem::take(&mut self.claims.reads);
        for read in &reads[first..] {
            let Some(probe) = &read.probe else { continue };
            let others =
                || reads.iter().filter(|it| it.root == read.root && !has(&it.keys, &["when"]));
            let is_twin = |it: &&Read| {
                it.steps == read.steps
                    && it.keys != read.keys
                    && it.is_exclusive(&reads)
                    && read.is_exclusive(&reads)
            };
            let duplicate = others().find(is_twin).and_then(|twin| {
                let Claim { subject, kind, affects, .. } = probe.claim;
                let subject = format!("{subject} apart from {}", shown(&twin.keys.join(".")));
                self.claim(subject, kind, affects)
            });
            let own = read.ruled_out.iter().filter(|_| duplicate.is_none());
            let paths = others().map(|it| &it.steps).chain(own).cloned().collect();
            probe.neighbours.get_or_init(|| Neighbours { paths, duplicate });
        }
        reads.truncate(first);
        self.claims.reads = reads;
    }
}

impl Read {
    /// Whether its field cannot have a second meaning.
    fn is_exclusive(&self, all: &[Self]) -> bool {
        let is_in_list = all.iter().filter(|it| it.keys == self.keys).count() > 1;
        let is_shared = has(&self.keys, &["when", "field", "same_as", "id", "size", "trailer"]);
        let is_borrowed =
            self.root != Root::Entry && self.keys.ends_with(&["entries".into(), "term".into()]);
        !is_in_list && !is_shared && !is_borrowed
    }
}
