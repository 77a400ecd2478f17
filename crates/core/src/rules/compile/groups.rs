//! Groups of nodes: from the rule file, the cluster file and `--set`; the later one wins.
//!
//! Every group is resolved once, before any rule is compiled, so that a mistake in it is reported
//! only once.

use crate::rules::file::{Group, Named, NodeSet};
use crate::rules::model::links::Bits;
use crate::rules::model::names::{RESERVED, unfit_name};
use crate::rules::model::roles::lowest;
use crate::rules::table::window::key;
use crate::rules::table::{CLIENTS, Node, Pick, RandomGroup, RandomGroups, RoleWord};
use crate::wire::protocols;
use crate::yaml::diagnostic::{Diagnostic, Sink, Span, nearest, quote};
use std::collections::HashMap;
use std::fmt::{self, Write as _};

/// Words for nodes, which are proposed for similar unknown words.
const WORDS: [&str; 8] =
    ["any", "rest", "leader", "followers", "candidate", "minority", "majority", "random"];

/// How deep groups may be nested.
const NESTING_MAX: usize = 32;

/// One `--set NAME=NODE,...`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetArg {
    pub(crate) name: String,
    pub(crate) nodes: Vec<String>,
}

impl SetArg {
    /// Reads `victim=n2,n3`. The error is a sentence for the user.
    pub fn parse(text: &str) -> Result<Self, String> {
        let Some((name, nodes)) = text.split_once('=') else {
            return Err("write NAME=NODE, such as victim=n2 or left=n1,n2".to_owned());
        };
        if let Some(why) = unfit_name(name) {
            return Err(format!("{} cannot name a group: {why}", quote(name)));
        }
        let nodes: Vec<String> = nodes.split(',').map(|node| node.trim().to_owned()).collect();
        if nodes.iter().any(String::is_empty) {
            return Err(format!("name a node behind `{name}=`, or several with commas"));
        }
        Ok(Self { name: name.to_owned(), nodes })
    }

    /// The name of the group that it sets.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The argument as it was given.
    pub(crate) fn shown(&self) -> String {
        quote(&format!("--set {self}"))
    }
}

impl fmt::Display for SetArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.nodes.join(","))
    }
}

/// The resolved value of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Meaning<'a> {
    Nodes(Bits),
    /// Not known until this group is given on the command line.
    Asks(&'a str),
    /// The nodes that this word means when a rule becomes active, such as `leader`.
    Word(&'a str, Pick),
    /// Something is wrong with it, and was reported.
    Broken,
}

/// All groups, resolved.
pub(crate) struct Groups<'a> {
    pub(crate) meanings: HashMap<&'a str, Meaning<'a>>,
    pub(crate) random: RandomGroups,
}

/// How a group is defined.
#[derive(Clone, Copy)]
pub(crate) enum Definition<'a> {
    Written(&'a NodeSet),
    Argument(&'a SetArg),
    Asked,
    Broken,
}

impl<'a> Definition<'a> {
    /// The names in it, with their places.
    pub(crate) fn members(self) -> Vec<(&'a str, Option<Span>)> {
        match self {
            Self::Written(set) => {
                set.names.iter().map(|n| (n.value.as_str(), Some(n.span))).collect()
            }
            Self::Argument(arg) => arg.nodes.iter().map(|n| (n.as_str(), None)).collect(),
            Self::Asked | Self::Broken => Vec::new(),
        }
    }
}

/// The names of nodes and groups.
pub(crate) struct Names<'a> {
    pub(crate) nodes: HashMap<&'a str, Bits>,
    pub(crate) groups: HashMap<&'a str, Definition<'a>>,
    /// The groups in the order in which they were found.
    order: Vec<&'a str>,
    /// All nodes, without the clients.
    pub(crate) all: Bits,
    /// The clients; 0 if rules cannot apply to them.
    pub(crate) clients: Bits,
}

impl<'a> Names<'a> {
    /// Collects the names; `files` are the groups of the files, where later files take precedence.
    pub(crate) fn new(
        nodes: &'a [Node],
        files: &[&'a Named<Group>],
        args: &'a [SetArg],
        sink: &mut Sink,
    ) -> Self {
        let bits = nodes.iter().enumerate().map(|(id, node)| (node.name.as_str(), 1 << id));
        let mut nodes: HashMap<&str, Bits> = bits.collect();
        let clients = nodes.remove(CLIENTS).unwrap_or_default();
        let all = nodes.values().fold(0, |all, one| all | one);
        let mut names = Self { nodes, groups: HashMap::new(), order: Vec::new(), all, clients };
        for (name, group) in files.iter().flat_map(|file| file.iter()) {
            if names.nodes.contains_key(name.value.as_str()) {
                let message = format!("{} is already a node", quote(&name.value));
                let clash = Diagnostic::error(message).help("give the group another name");
                sink.push(clash.at(name.span).field(format!("groups.{}", name.value)));
                continue;
            }
            names.define(
                &name.value,
                match group {
                    Group::Nodes(set) => Definition::Written(set),
                    Group::Asked => Definition::Asked,
                    Group::Broken => Definition::Broken,
                },
            );
        }
        names.arguments(args, sink);
        names
    }

    fn arguments(&mut self, args: &'a [SetArg], sink: &mut Sink) {
        let mut given: HashMap<&str, &SetArg> = HashMap::new();
        for arg in args {
            if self.nodes.contains_key(arg.name.as_str()) {
                let message = format!("{}: {} is a node", arg.shown(), quote(&arg.name));
                sink.push(Diagnostic::error(message).help("`--set` gives nodes to a group"));
                continue;
            }
            if given.insert(&arg.name, arg).is_some_and(|other| other != arg) {
                let message = format!("{}: this group was set twice", arg.shown());
                sink.push(Diagnostic::error(message).help("put all nodes into one `--set`"));
            }
            self.define(&arg.name, Definition::Argument(arg));
        }
    }

    fn define(&mut self, name: &'a str, definition: Definition<'a>) {
        if self.groups.insert(name, definition).is_none() {
            self.order.push(name);
        }
    }

    /// Resolves all groups. Those that are among the `earlier` ones, with the same definition and
    /// seed, keep their nodes.
    pub(crate) fn resolve(&self, seed: u64, earlier: &RandomGroups, sink: &mut Sink) -> Groups<'a> {
        let mut random = earlier.clone();
        random.retain(|name, group| {
            let members = self.groups.get(name.as_str()).map(|group| group.members());
            let words = members.into_iter().flatten().map(|(word, _)| RoleWord::parse(word));
            words.eq([Some(group.word)]) && group.pick.choice == choice_for(group.word, seed)
        });
        let mut places = HashMap::new();
        for RandomGroup { pick, .. } in random.values() {
            *places.entry(pick.choice).or_default() |= pick.places;
        }
        let (done, open) = (HashMap::new(), Vec::new());
        let mut resolver = Resolver { names: self, seed, random, places, done, open, sink };
        for name in &self.order {
            resolver.group(name);
        }
        Groups { meanings: resolver.done, random: resolver.random }
    }

    /// The nodes of a word that is no group.
    pub(crate) fn word(&self, word: &str) -> Result<Bits, Diagnostic> {
        if let Some(bits) = self.nodes.get(word) {
            return Ok(*bits);
        }
        match word {
            "any" => Ok(self.all),
            CLIENTS if self.clients != 0 => Ok(self.clients),
            CLIENTS => {
                Err(Diagnostic::error("raftq does not know the clients of a running cluster")
                    .help("rules apply to `clients` only in a scenario of `raftq run`"))
            }
            "rest" => Err(Diagnostic::error("`rest` has no other side here")
                .help("`rest` can only be used in `from`, `to` or `between`")),
            _ if matches!(RoleWord::parse(word), Some(RoleWord::Random(_))) => {
                let message =
                    format!("{} can only be drawn here if the leader is known", quote(word));
                let help = format!("write `groups: {{ some: {word} }}`, and name `some` here");
                Err(Diagnostic::error(message).help(help))
            }
            _ if RESERVED.contains(&word.split(' ').next().unwrap_or_default()) => {
                let message = format!(
                    "{} depends on which node leads, and raftq cannot find that out",
                    quote(word)
                );
                let first = protocols::ALL[0];
                let help = format!(
                    "add `protocol: {first}` to `cluster` (or {}), so that raftq reads it on the \
                     wire; or let it ask the nodes: --adapter NAME --attach URL; or use a group, \
                     and set its nodes at the start: --set victim={}",
                    protocols::names(|other| *other != first),
                    self.example()
                );
                Err(Diagnostic::error(message).help(help))
            }
            _ => Err(self.unknown(word)),
        }
    }

    fn unknown(&self, word: &str) -> Diagnostic {
        const LISTED_MAX: usize = 8;
        let mut words: Vec<&str> = self.nodes.keys().chain(self.groups.keys()).copied().collect();
        words.extend(WORDS);
        // Of two equally similar words, every run proposes the same.
        words.sort_unstable();
        // `n4` is no misspelt `n1`: it is a node that the cluster does not have.
        let letters = |word: &str| word.trim_end_matches(|c: char| c.is_ascii_digit()).to_owned();
        let near = nearest(word, words).filter(|near| letters(near) != letters(word));
        let mut nodes: Vec<(&Bits, &str)> = self.nodes.iter().map(|(n, bits)| (bits, *n)).collect();
        nodes.sort_unstable();
        let listed: Vec<&str> = nodes.iter().take(LISTED_MAX).map(|(_, name)| *name).collect();
        let more = if nodes.len() > LISTED_MAX { ", ..." } else { "" };
        let mut help = format!("the nodes are {}{more}", listed.join(", "));
        if unfit_name(word).is_none() {
            let _ = write!(help, "; groups are defined under `groups`, or by --set {word}=NODE");
        }
        let message = format!("there is no node or group {}", quote(word));
        Diagnostic::error(message).help(help).nearest(near)
    }

    /// The first node, for examples.
    pub(crate) fn example(&self) -> &'a str {
        self.nodes.iter().min_by_key(|(_, bits)| **bits).map_or("n1", |(name, _)| name)
    }
}

struct Resolver<'n, 'a> {
    names: &'n Names<'a>,
    seed: u64,
    random: RandomGroups,
    /// For each order of the nodes, by its choice, the places that groups have.
    places: HashMap<u64, Bits>,
    done: HashMap<&'a str, Meaning<'a>>,
    open: Vec<&'a str>,
    sink: &'n mut Sink,
}

impl<'a> Resolver<'_, 'a> {
    fn group(&mut self, name: &'a str) -> Meaning<'a> {
        if let Some(meaning) = self.done.get(name) {
            return *meaning;
        }
        let Some(definition) = self.names.groups.get(name).copied() else {
            return Meaning::Broken;
        };
        let meaning = match definition {
            Definition::Asked => Meaning::Asks(name),
            Definition::Broken => Meaning::Broken,
            Definition::Written(_) | Definition::Argument(_) => {
                self.open.push(name);
                let meaning = self.members(name, definition);
                self.open.pop();
                meaning
            }
        };
        self.done.insert(name, meaning);
        meaning
    }

    fn members(&mut self, name: &'a str, definition: Definition<'a>) -> Meaning<'a> {
        let mut total = Meaning::Nodes(0);
        let members = definition.members();
        if let [(word, span)] = members.as_slice()
            && let Some(role) = RoleWord::parse(word)
            && !self.names.groups.contains_key(word)
        {
            return self.role(name, word, role).unwrap_or_else(|wrong| {
                self.sink.push(placed(wrong, name, *span, definition));
                Meaning::Broken
            });
        }
        for (member, span) in members {
            let meaning = match self.member(member) {
                Ok(meaning) => meaning,
                Err(wrong) => {
                    self.sink.push(placed(wrong, name, span, definition));
                    Meaning::Broken
                }
            };
            total = match (total, meaning) {
                (Meaning::Nodes(some), Meaning::Nodes(more)) => Meaning::Nodes(some | more),
                (_, Meaning::Word(word, _)) => {
                    let message = format!("{} means {} here", quote(member), quote(word));
                    let help = "its nodes are known only when a rule is active: name nodes";
                    let wrong = Diagnostic::error(message).help(help);
                    self.sink.push(placed(wrong, name, span, definition));
                    Meaning::Broken
                }
                (Meaning::Broken | Meaning::Word(..), _) | (_, Meaning::Broken) => Meaning::Broken,
                (Meaning::Asks(who), _) | (_, Meaning::Asks(who)) => Meaning::Asks(who),
            };
        }
        total
    }

    /// Resolves a group whose value is a word. Its nodes are drawn once for all rules, and without
    /// nodes that another group has drawn, as long as there are enough.
    fn role(
        &mut self,
        name: &str,
        word: &'a str,
        role: RoleWord,
    ) -> Result<Meaning<'a>, Diagnostic> {
        let all = self.names.all.count_ones();
        let pick = Pick { choice: choice_for(role, self.seed), ..Pick::default() };
        let (n, most) = match role {
            RoleWord::Random(n) => (n, all),
            RoleWord::RandomFollowers(n) => (n, all.saturating_sub(1)),
            _ => return Ok(Meaning::Word(word, pick)),
        };
        if n == 0 || n > most {
            return Err(too_many(word, all as usize));
        }
        let group = self.random.entry(name.to_owned()).or_insert_with(|| {
            let taken = self.places.entry(pick.choice).or_default();
            let free = lowest(n, !*taken);
            *taken |= free;
            let fits = (free & lowest(most, Bits::MAX)).count_ones() == n;
            let places = if fits { free } else { lowest(n, Bits::MAX) };
            RandomGroup { word: role, pick: Pick { group: key(name, 0), places, ..pick } }
        });
        Ok(match role {
            RoleWord::Random(_) => Meaning::Nodes(group.pick.draw(self.names.all, n)),
            _ => Meaning::Word(word, group.pick),
        })
    }

    fn member(&mut self, member: &'a str) -> Result<Meaning<'a>, Diagnostic> {
        if !self.names.groups.contains_key(member) {
            return self.names.word(member).map(Meaning::Nodes);
        }
        if self.open.contains(&member) {
            let message = format!("the group {} is inside itself", quote(member));
            return Err(Diagnostic::error(message).help("remove it from its members"));
        }
        if self.open.len() >= NESTING_MAX {
            let message = format!("groups are nested more than {NESTING_MAX} levels");
            return Err(Diagnostic::error(message).help("name the nodes themselves"));
        }
        Ok(self.group(member))
    }
}

/// The number that orders the nodes for all groups of one kind.
fn choice_for(role: RoleWord, seed: u64) -> u64 {
    let kind = match role {
        RoleWord::Random(_) => "groups",
        RoleWord::RandomFollowers(_) => "groups of followers",
        // One group may be the minority and another the majority.
        _ => "minority",
    };
    key(kind, seed)
}

/// The error for a draw of more nodes than there are, or of none.
pub(crate) fn too_many(word: &str, nodes: usize) -> Diagnostic {
    let message = format!("the cluster has too few nodes: {}", quote(word));
    Diagnostic::error(message).help(format!("it has {nodes}"))
}

/// Adds the place of an error in a group: its line, or its argument.
fn placed(
    wrong: Diagnostic,
    group: &str,
    span: Option<Span>,
    definition: Definition<'_>,
) -> Diagnostic {
    match (span, definition) {
        (_, Definition::Argument(arg)) => {
            let message = format!("{}: {}", arg.shown(), wrong.message);
            Diagnostic { message, ..wrong }
        }
        (Some(span), _) => wrong.at(span).field(format!("groups.{group}")),
        (None, _) => wrong,
    }
}
