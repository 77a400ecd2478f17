//! Reads the fields of one kind of message.

use super::{At, Outer, Parser, Types, claims};
use crate::wire::described::content::{Ignored, Shape};
use crate::wire::described::mapping::{Data, Entries, Field, Mapping};
use crate::wire::described::path::{OfRequest, Root, Source};
use crate::wire::described::step::Step;
use crate::wire::message::Kind;
use raftq_common::text::shown;

/// The fields of a message. `last` is another word for `previous`, and `index` for
/// `match_index`.
pub(super) const KEYS: [&str; 16] = [
    "term",
    "from",
    "to",
    "group",
    "previous",
    "last",
    "entries",
    "commit",
    "index",
    "granted",
    "pre_vote",
    "read",
    "when",
    "trailer",
    "match_index",
    "last_index",
];

const ENTRY_KEYS: [&str; 9] =
    ["each", "size", "count", "term", "index", "hash", "ignore", "trailer", "data"];

/// The maps that have the fields of a kind, each with the root of its paths. The first that has a
/// key counts.
struct Layers<'v> {
    kind: Kind,
    maps: Vec<(At<'v>, Root)>,
    types: Types,
    is_paired: bool,
}

impl<'v> Layers<'v> {
    fn get(&self, key: &str) -> Option<(At<'v>, Root)> {
        self.maps.iter().find_map(|(map, root)| Some((map.get(key)?, *root)))
    }

    /// A field, with what is reported if a message does not have it.
    fn field<T>(&self, how: T, name: &str, at: &At<'_>) -> Field<T> {
        let written = at.value.as_str().map_or_else(|| at.value.to_string(), str::to_owned);
        let missing =
            format!("{} has no usable `{name}` at `{}`", self.kind.word(), shown(&written));
        Field { how, missing, affects: claims::affected(&at.path) }
    }
}

impl<'v> Parser<'v> {
    /// The section of a kind. Pre-votes without one have that of votes.
    pub(super) fn section(&self, kind: Kind) -> Option<At<'v>> {
        self.top.get(kind.word()).or_else(|| match kind {
            Kind::PreVoteRequest => self.section(Kind::VoteRequest),
            Kind::PreVoteResponse => self.section(Kind::VoteResponse),
            _ => None,
        })
    }

    /// `own` has fields for this case only; `at` is where the kind is named.
    pub(super) fn mapping(
        &mut self,
        kind: Kind,
        own: Option<&At<'v>>,
        at: &At<'v>,
        outer: &Outer<'v>,
    ) -> Mapping {
        let (section, all) = (self.section(kind), self.top.get("all"));
        for map in [&section, &all].into_iter().flatten() {
            self.keys(map, &[&KEYS, &["type"]]);
        }
        let of_message = |map: Option<At<'v>>| map.map(|map| (map, Root::Message));
        let of_scope =
            outer.layers.iter().filter(|it| !it.path.is_empty()).map(|it| (it.clone(), Root::Item));
        let maps = of_message(own.cloned())
            .into_iter()
            .chain(of_scope)
            .chain(of_message(section))
            .chain(of_message(all));
        let mut layers = Layers {
            kind,
            maps: maps.collect(),
            types: outer.types.clone(),
            is_paired: outer.is_paired,
        };
        let mut named = layers.maps.iter().filter(|(_, root)| *root == Root::Message);
        if let Some(name) = named.find_map(|(map, _)| map.get("type")) {
            layers.types[Root::Message.index()] = self.message_type(&name);
        }
        let first = self.claims.reads.len();
        self.claims.kind = Some(kind);
        let mapping = self.fields(&layers);
        self.close_paths(first);
        self.claims.kind = None;
        let needs_term = kind.is_leaders() && kind != Kind::TimeoutNow || kind == Kind::VoteRequest;
        if needs_term && layers.get("term").is_none() {
            let word = kind.word();
            self.wrong::<()>(at, format!("`{word}` needs `term`: add it to `all`, or to `{word}`"));
        }
        let found = &mut self.found;
        found.kinds.insert(kind);
        found.has_group |= mapping.group.is_some();
        found.has_pre_vote_flag |= kind == Kind::VoteRequest && mapping.pre_vote.is_some();
        found.has_anonymous_leader |= needs_term && mapping.from.is_none();
        found.has_granted_vote |=
            kind == Kind::VoteResponse && mapping.granted.is_some() && mapping.term.is_some();
        found.has_hash |= mapping.entries.as_ref().is_some_and(Entries::can_be_compared);
        found.has_commit |= kind.is_leaders() && mapping.commit.is_some();
        found.has_timeout_now_term |= kind == Kind::TimeoutNow && mapping.term.is_some();
        mapping
    }

    fn fields(&mut self, layers: &Layers<'v>) -> Mapping {
        let Layers { kind, types, .. } = layers;
        let mut condition =
            |key| layers.get(key).and_then(|(at, root)| self.condition(&at, root, types));
        let [when, pre_vote, read, granted] =
            ["when", "pre_vote", "read", "granted"].map(&mut condition);
        let granted = granted.zip(layers.get("granted")).filter(|_| kind.is_response());
        let granted = granted.map(|(how, (at, _))| layers.field(how, "granted", &at));
        let mut field =
            |key| layers.get(key).and_then(|(at, root)| self.field(key, &at, root, layers));
        let [group, term, from, to, index, commit] =
            ["group", "term", "from", "to", "index", "commit"].map(&mut field);
        let (matched, last) = (field("match_index").or(index), field("last_index"));
        if *kind == Kind::AppendResponse {
            self.found.has_last_index |= last.is_some();
            self.found.has_match_index |= last.is_none() && matched.is_some();
        }
        let index = last.or(matched);
        let previous =
            layers.get("previous").or_else(|| layers.get("last")).and_then(|(at, root)| {
                self.keys(&at, &[&["index", "term"]])?;
                let [index, term] = ["index", "term"].map(|key| {
                    let own = self.required(&at, key, "prev_log")?;
                    self.field(&format!("previous.{key}"), &own, root, layers)
                });
                Some([index?, term?])
            });
        let entries = layers
            .get("entries")
            .and_then(|(at, root)| self.entries(&at, root, layers, term.as_ref()));
        let trailer = layers.get("trailer").and_then(|(at, root)| self.size(&at, root, types));
        Mapping {
            kind: *kind,
            when,
            pre_vote,
            read,
            group,
            term,
            from,
            to,
            previous,
            index,
            commit,
            granted,
            entries,
            trailer,
        }
    }

    /// `none` removes a field of `all`.
    fn field(&mut self, name: &str, at: &At<'v>, root: Root, layers: &Layers<'v>) -> Option<Field> {
        if at.value == "none" {
            return None;
        }
        let (how, _) = self.expression(at, root, &layers.types)?;
        if let Source::Request(what) = how.source {
            if !layers.kind.is_response() {
                return self.wrong(
                    at,
                    format!("`{}` is not a response, so it has no request", layers.kind.word()),
                );
            }
            if !layers.is_paired && !matches!(what, OfRequest::From | OfRequest::To) {
                return self.wrong(
                    at,
                    "this needs `id`: the field that a response has in common with its request",
                );
            }
            if (name == "group") != (what == OfRequest::Group) {
                return self.wrong(at, "only `group` can be `request.group`");
            }
        }
        Some(layers.field(how, name, at))
    }

    fn entries(
        &mut self,
        at: &At<'v>,
        root: Root,
        layers: &Layers<'v>,
        message_term: Option<&Field>,
    ) -> Option<Entries> {
        let each = if at.value.is_string() {
            at.clone()
        } else {
            self.keys(at, &[&ENTRY_KEYS])?;
            self.required(at, "each", "entries")?
        };
        let (how, of_entry) = self.path(&each, root, &layers.types)?;
        let mut inner = Layers { maps: Vec::new(), types: layers.types.clone(), ..*layers };
        inner.types[Root::Entry.index()] = of_entry;
        let types = &inner.types;
        let [size, count, trailer] =
            [("size", Root::Entry), ("count", root), ("trailer", Root::Entry)]
                .map(|(key, root)| at.get(key).and_then(|it| self.size(&it, root, types)));
        let [term, index] = ["term", "index"].map(|key| {
            at.get(key)
                .and_then(|it| self.field(&format!("entries.{key}"), &it, Root::Entry, &inner))
        });
        let ignore = at.get("ignore").map(|it| self.ignored(&it, types));
        let hashed = at.get("hash").map_or_default(|it| it.items());
        let with_shape = |at: &At<'v>| {
            let (mut path, of_value) = self.path(at, Root::Entry, types)?;
            // With `ignore` all other fields are compared too, so a wrong path hides nothing.
            path.probe.take_if(|_| ignore.is_some());
            Some((path, self.proto.shape(of_value.as_deref())))
        };
        let hash = hashed.iter().filter_map(with_shape).collect();
        let each = layers.field(how, "entries", &each);
        let data = at.get("data").and_then(|it| self.data(&it, root, &inner));
        let has_term_of_message = term
            .as_ref()
            .zip(message_term)
            .is_some_and(|(own, other)| own.how.overlaps(&other.how));
        Some(Entries {
            each,
            size,
            count,
            term,
            has_term_of_message,
            index,
            hash,
            ignore,
            trailer,
            data,
        })
    }

    fn data(&mut self, at: &At<'v>, root: Root, layers: &Layers<'v>) -> Option<Data> {
        self.keys(at, &[&["field", "length"]])?;
        let field = self.required(at, "field", "data")?;
        let length = self.required(at, "length", "data_len")?;
        let (path, _) = self.path(&field, root, &layers.types)?;
        let (length, _) = self.expression(&length, Root::Entry, &layers.types)?;
        Some(Data { bytes: layers.field(path, "entries.data", &field), length })
    }

    fn ignored(&mut self, at: &At<'v>, types: &Types) -> (Ignored, Shape) {
        let (mut ignored, reads) = (Ignored::default(), self.claims.reads.len());
        for item in at.items() {
            let Some((path, _)) = self.path(&item, Root::Entry, types) else { continue };
            let steps = path.steps.into_iter().filter(|it| !matches!(it, Step::Scalar(..)));
            let keys: Option<Vec<_>> =
                steps.map(|it| if let Step::Key(key) = it { Some(key) } else { None }).collect();
            match keys.filter(|keys| path.root == Root::Entry && !keys.is_empty()) {
                Some(keys) => ignored.add(&keys),
                None => _ = self.wrong::<()>(&item, "expected a field of the entry, such as `a.b`"),
            }
        }
        // These paths are not read.
        self.claims.reads.truncate(reads);
        self.found.has_ignore = true;
        (ignored, self.proto.shape(types[Root::Entry.index()].as_deref()))
    }
}
