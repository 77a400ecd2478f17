//! Reads where the messages of a frame are, and how their kinds are found.

use super::{At, Outer, Parser, Types, fields};
use crate::wire::described::mapping::{Call, Case, Scope, Target};
use crate::wire::described::path::Root;
use crate::wire::message::Kind;

/// The keys of a scope, besides the fields of its messages.
pub(super) const KEYS: [&str; 5] = ["type", "each", "message", "id", "kind"];

/// Limits: nested batches, and the values of a kind.
const LEVELS_MAX: usize = 4;
const CASES_MAX: usize = 256;

impl<'v> Parser<'v> {
    pub(super) fn calls(&mut self) -> Vec<Call> {
        let top = self.top.clone();
        let Some(calls) = top.get("calls") else { return vec![self.call("*", &top)] };
        if !self.has_exchanges || calls.entries().is_empty() {
            let why = "`calls` is a map of the paths of `http`, `grpc` or `go-rpc`; other framings \
                 need `kind`";
            return self.wrong(&calls, why).unwrap_or_default();
        }
        let mut all = Vec::new();
        for (name, call) in calls.entries() {
            // The method may be written before the path.
            let path = name.rsplit(' ').next().unwrap_or(name);
            if !path.starts_with('/') && top.value["framing"] != "go-rpc" {
                self.wrong::<()>(&call, "a path begins with `/`");
            }
            if call.value.is_object() {
                self.keys(&call, &[&KEYS, &fields::KEYS, &["request", "response", "answer"]]);
            }
            let (earlier, untyped_names) = (self.mistakes.clone(), self.untyped_names);
            all.push(self.call(path, &call));
            // Without its method a call has no types, so that each name would be a mistake.
            let has_type = top.get("type").or_else(|| call.get("type")).is_some();
            let has_names = self.untyped_names > untyped_names;
            if let Some(why) = self.proto.unknown_method(path).filter(|_| has_names && !has_type) {
                self.mistakes = earlier;
                self.wrong::<()>(&call, why);
            }
        }
        all.sort_by_key(|call| (call.is_prefix, std::cmp::Reverse(call.path.len())));
        all
    }

    fn call(&mut self, path: &str, at: &At<'v>) -> Call {
        let is_other = at.value == "other";
        let (requests, responses) =
            if is_other { Default::default() } else { self.directions(path, at) };
        let kind =
            requests.first().filter(|it| it.cases.len() == 1).and_then(|it| it.cases[0].1.kind());
        let probe =
            if is_other || at.path.is_empty() { None } else { self.selection(path, at, kind) };
        let (path, is_prefix) = path.strip_suffix('*').map_or((path, false), |start| (start, true));
        Call { path: path.as_bytes().into(), is_prefix, is_other, probe, requests, responses }
    }

    /// The scopes of a call's requests and responses.
    fn directions(&mut self, path: &str, at: &At<'v>) -> (Vec<Scope>, Vec<Scope>) {
        let is_top = at.path.is_empty();
        let outer: Vec<At<'v>> =
            [Some(at.clone()), (!is_top).then(|| self.top.clone())].into_iter().flatten().collect();
        let [request, response] = self.proto.method(path);
        let mut scopes = |own: Option<At<'v>>, outer: &[At<'v>], body: &Option<String>| {
            let Some(own) = own else {
                return self.scope(outer.to_vec(), body.clone()).into_iter().collect();
            };
            let mut all = Vec::new();
            for one in own.items() {
                if one.value.is_object() {
                    self.keys(&one, &[&KEYS, &fields::KEYS]);
                }
                all.extend(self.scope([&[one], outer].concat(), body.clone()));
            }
            all
        };
        let requests: Vec<Scope> = scopes(at.get("request"), &outer, &request);
        let responses = match at.get("response").or_else(|| at.get("answer")) {
            own if own.is_some() || is_top => scopes(own, &outer[outer.len() - 1..], &response),
            _ => self.usual_response(&requests, response.as_deref()).into_iter().collect(),
        };
        (requests, responses)
    }

    /// The response of a call that has one kind of request, if the description has a section for
    /// it.
    fn usual_response(&mut self, requests: &[Scope], body: Option<&str>) -> Option<Scope> {
        let [Scope { cases, each, .. }] = requests else { return None };
        let [(_, Target::Message(request), _)] = &cases[..] else { return None };
        let kind = request.kind.response().filter(|_| each.is_empty())?;
        let section = self.section(kind)?;
        let mut types = Types::default();
        for root in [Root::Body, Root::Item, Root::Message] {
            types[root.index()] = body.map(str::to_owned);
        }
        (self.claims.has_items, self.claims.has_message) = (false, false);
        let outer = Outer { layers: Vec::new(), types, is_paired: true };
        let target = Target::Message(Box::new(self.mapping(kind, None, &section, &outer)));
        let cases = vec![(Case::Otherwise { is_named: true }, target, None)];
        Some(Scope {
            each: Vec::new(),
            message: None,
            id: None,
            is_in_order: false,
            selector: None,
            cases,
        })
    }

    fn scope(&mut self, layers: Vec<At<'v>>, body: Option<String>) -> Option<Scope> {
        let first = layers[0].clone();
        let mut outer = Outer { layers, types: Types::default(), is_paired: self.has_exchanges };
        let mut of_item = outer.get("type").map_or(body, |name| self.message_type(&name));
        outer.types[Root::Body.index()].clone_from(&of_item);
        let mut each = Vec::new();
        self.claims.has_items = false;
        self.claims.has_message = outer.get("message").is_some();
        for level in outer.get("each").map_or_default(|it| it.items()) {
            outer.types[Root::Item.index()] = of_item;
            let (path, inner) = self.path(&level, Root::Item, &outer.types)?;
            if each.len() == LEVELS_MAX {
                return self.wrong(&level, "batches are nested at most four deep");
            }
            each.push(path);
            self.claims.has_items = true;
            of_item = inner;
        }
        outer.types[Root::Item.index()].clone_from(&of_item);
        let (message, of_message) = match outer.get("message") {
            Some(at) => {
                self.path(&at, Root::Item, &outer.types).map(|(path, it)| (Some(path), it))?
            }
            None => (None, of_item),
        };
        outer.types[Root::Message.index()] = of_message;
        let is_in_order = outer.get("id").is_some_and(|id| id.value == "$order");
        self.found.has_order |= is_in_order;
        let id = outer.get("id").filter(|_| !is_in_order);
        let id = id.and_then(|id| self.expression(&id, Root::Message, &outer.types));
        outer.is_paired |= id.is_some() || is_in_order;
        // A scope that is one word is a kind.
        let kind = if first.value.is_string() { Some(first.clone()) } else { outer.get("kind") };
        let kind = kind.or_else(|| {
            self.wrong(
                &first,
                "it needs `kind`, such as `kind: { field: type, values: { Vote: vote_request } }`",
            )
        })?;
        let mut scope = Scope {
            each,
            message,
            id: id.map(|it| it.0),
            is_in_order,
            selector: None,
            cases: Vec::new(),
        };
        if kind.value.is_string() {
            scope.cases.push((
                Case::Otherwise { is_named: true },
                self.target(&kind, &outer)?,
                None,
            ));
        } else {
            self.cases(&kind, &mut outer, &mut scope)?;
        }
        self.close_paths(0);
        Some(scope)
    }

    fn cases(&mut self, at: &At<'v>, outer: &mut Outer<'v>, scope: &mut Scope) -> Option<()> {
        self.keys(at, &[&["field", "values", "present", "otherwise"]])?;
        let whole = outer.types[Root::Message.index()].clone();
        let (values, of_field) = match (at.get("field"), at.get("values"), at.get("present")) {
            (Some(field), Some(values), None) => {
                let (selector, of_field) = self.expression(&field, Root::Message, &outer.types)?;
                scope.selector = Some(selector);
                (values, of_field)
            }
            (None, None, Some(present)) => (present, None),
            _ => return self.wrong(at, "it needs `field` and `values`, or `present`"),
        };
        if !(1..=CASES_MAX).contains(&values.entries().len()) {
            return self.wrong(
                &values,
                "write a map of up to 256 values, such as `{ Vote: vote_request }`",
            );
        }
        self.claims.has_message |= scope.selector.is_none();
        for (key, kind) in values.entries() {
            let case = if scope.selector.is_some() {
                self.literal(key, &kind, of_field.as_deref()).map(Case::Value)
            } else {
                self.path_of(key, &kind, Root::Message, &outer.types).map(|(path, inner)| {
                    outer.types[Root::Message.index()] = inner;
                    Case::Present(path)
                })
            };
            if let Some((case, target)) = case.zip(self.target(&kind, outer)) {
                let probe = self.selection(key, &values, target.kind());
                scope.cases.push((case, target, probe));
            }
            outer.types[Root::Message.index()].clone_from(&whole);
        }
        let otherwise = at.get("otherwise");
        let target = match &otherwise {
            Some(kind) => self.target(kind, outer)?,
            // The fields of `all` may have names that only the messages within it have.
            None if scope.selector.is_none() => Target::Response(Vec::new()),
            None => Target::Message(Box::new(self.mapping(Kind::Other, None, at, outer))),
        };
        scope.cases.push((Case::Otherwise { is_named: otherwise.is_some() }, target, None));
        Some(())
    }

    /// A kind, or a map with a kind and fields of its own.
    fn target(&mut self, at: &At<'v>, outer: &Outer<'v>) -> Option<Target> {
        let own = at.value.is_object().then_some(at);
        if own.is_some() {
            self.keys(at, &[&fields::KEYS, &["kind", "type"]]);
        }
        let word =
            own.map_or_else(|| Some(at.clone()), |own| self.required(own, "kind", "other"))?;
        let mut words = Kind::ALL.map(|kind| (kind.word(), Some(kind))).to_vec();
        words.push(("response", None));
        if let Some(kind) = self.word(&word, &words)? {
            return Some(Target::Message(Box::new(self.mapping(kind, own, at, outer))));
        }
        if !outer.is_paired {
            return self.wrong(
                at,
                "`response` needs `id`: the field that it has in common with its request",
            );
        }
        let kinds = Kind::ALL.into_iter().filter(|kind| kind.is_response());
        let kinds: Vec<Kind> = kinds.filter(|kind| self.top.get(kind.word()).is_some()).collect();
        Some(Target::Response(
            kinds.into_iter().map(|kind| self.mapping(kind, own, at, outer)).collect(),
        ))
    }
}
