//! The node sets of rules: resolves names to nodes, and `rest` from the other side.

use super::groups::{Groups, Meaning, Names, SetArg, too_many};
use super::protocol::DeclaredProtocol;
use crate::packet::NodeId;
use crate::rules::file::NodeSet;
use crate::rules::model::links::Bits;
use crate::rules::model::roles::CURRENT_LEADER;
use crate::rules::table::{Event, OpenSet, OpenWord, Pick, RandomGroups, RoleWord};
use crate::yaml::diagnostic::{Diagnostic, Sink, nearest, quote};
use std::collections::{HashMap, HashSet};

/// One side of a rule as it was written, and its field.
#[derive(Clone, Copy)]
pub(crate) struct Side<'s> {
    pub(crate) set: Option<&'s NodeSet>,
    pub(crate) field: &'static str,
}

/// When the words of a rule, such as `leader`, get their nodes.
#[derive(Clone, Copy)]
pub(crate) enum Known {
    /// When it becomes active at a time.
    AtStart,
    /// With an event.
    AtEvent(Event),
    /// All the time, since the rule follows the current leader.
    Always,
}

/// Everything that a rule may name.
pub(crate) struct Sets<'a> {
    names: Names<'a>,
    groups: HashMap<&'a str, Meaning<'a>>,
    pub(crate) random: RandomGroups,
    used: HashSet<&'a str>,
    /// Groups that were reported as missing on the command line; one report is enough.
    asked: HashSet<&'a str>,
    /// An example of a leader, if raftq will know which node leads.
    leader: Option<NodeId>,
    /// Whether the leader was needed since this was last set to false.
    pub(crate) asked_leader: bool,
    /// Whether the cluster's messages are read.
    spoken: DeclaredProtocol,
}

impl<'a> Sets<'a> {
    pub(crate) fn new(
        names: Names<'a>,
        Groups { meanings: groups, random }: Groups<'a>,
        knows_leader: bool,
        spoken: DeclaredProtocol,
    ) -> Self {
        let (used, asked) = (HashSet::new(), HashSet::new());
        let leader = knows_leader.then_some(NodeId(0));
        Self { names, groups, random, used, asked, leader, asked_leader: false, spoken }
    }

    /// Makes another node the example of a leader.
    pub(crate) fn imagine(&mut self, leader: usize) {
        self.leader = self.leader.map(|_| NodeId::at(leader));
    }

    /// The number of nodes.
    pub(crate) fn nodes(&self) -> usize {
        self.names.nodes.len()
    }

    /// The two sides of a rule. `None` if there is an error, which is then reported.
    pub(crate) fn sides(
        &mut self,
        sides: [Side<'_>; 2],
        rule: &str,
        sink: &mut Sink,
    ) -> Option<[Bits; 2]> {
        let [one, other] = sides.map(|side| self.side(side, rule, sink));
        let ((one, rest_one), (other, rest_other)) = (one?, other?);
        let (rest, whole) = match (rest_one, rest_other) {
            (false, false) => return Some([one, other]),
            (true, false) => (sides[0], [one | (self.names.all & !other), other]),
            (false, true) => (sides[1], [one, other | (self.names.all & !one)]),
            (true, true) => {
                let wrong = Diagnostic::error("`rest` is on both sides").help(
                    "`rest` is all nodes that are not on the other side: name the nodes there",
                );
                sink.push(sides[1].place(wrong, rule));
                return None;
            }
        };
        if whole.contains(&0) {
            let wrong = Diagnostic::error("`rest` is empty: the other side has all nodes")
                .help("name fewer nodes on the other side, or write any");
            sink.push(rest.place(wrong, rule));
            return None;
        }
        Some(whole)
    }

    /// The nodes of one side, and whether `rest` is to be added. `None` if there is an error, which
    /// is then reported.
    pub(crate) fn side(
        &mut self,
        side: Side<'_>,
        rule: &str,
        sink: &mut Sink,
    ) -> Option<(Bits, bool)> {
        let Some(set) = side.set else { return Some((self.names.all, false)) };
        let mut total = Some(0);
        let mut rest = false;
        for name in &set.names {
            if name.value == "rest" {
                rest = true;
                continue;
            }
            let bits = match self.name(&name.value) {
                Ok(bits) => bits,
                Err(wrong) => {
                    sink.push(wrong.at(name.span).rule(rule).field(side.field));
                    None
                }
            };
            total = total.zip(bits).map(|(total, bits)| total | bits);
        }
        Some((total?, rest))
    }

    /// The clients; 0 if no rule applies to them.
    pub(crate) fn clients(&self) -> Bits {
        self.names.clients
    }

    /// All nodes.
    pub(crate) fn all(&self) -> Bits {
        self.names.all
    }

    /// The two sides of a rule with words whose nodes are known only while raftq runs.
    pub(crate) fn open_sides(
        &mut self,
        sides: [Side<'_>; 2],
        known: Known,
        rule: &str,
        sink: &mut Sink,
    ) -> Option<[OpenSet; 2]> {
        let [from, to] = sides.map(|side| self.open_side(side, known, rule, sink));
        let (from, to) = (from?, to?);
        if from.rest && to.rest {
            let wrong = Diagnostic::error("`rest` is on both sides")
                .help("`rest` is all nodes that are not on the other side: name the nodes there");
            sink.push(sides[1].place(wrong, rule));
            return None;
        }
        Some([from, to])
    }

    /// One side of such a rule.
    pub(crate) fn open_side(
        &mut self,
        side: Side<'_>,
        known: Known,
        rule: &str,
        sink: &mut Sink,
    ) -> Option<OpenSet> {
        let mut open = OpenSet { clients: self.names.clients, ..OpenSet::default() };
        let Some(set) = side.set else {
            open.named = self.names.all;
            return Some(open);
        };
        let mut whole = true;
        for name in &set.names {
            let (word, group) = self.word_of(&name.value);
            let meant = match RoleWord::parse(word) {
                _ if name.value == "rest" => {
                    open.rest = true;
                    continue;
                }
                Some(word) => self.open_word(word, known).map(|()| {
                    open.words.push(OpenWord { word, pick: group });
                    Some(0)
                }),
                None => self.name(&name.value),
            };
            match meant {
                Ok(bits) => {
                    open.named |= bits.unwrap_or(0);
                    whole &= bits.is_some();
                }
                Err(wrong) => {
                    sink.push(wrong.at(name.span).rule(rule).field(side.field));
                    whole = false;
                }
            }
        }
        whole.then_some(open)
    }

    /// Returns an error if a word has no nodes at that time.
    fn open_word(&self, word: RoleWord, known: Known) -> Result<(), Diagnostic> {
        let nodes = self.names.nodes.len();
        let most = match word {
            RoleWord::Random(n) => Some((n, nodes)),
            RoleWord::RandomFollowers(n) => Some((n, nodes - 1)),
            _ => None,
        };
        if most.is_some_and(|(n, most)| n as usize > most) {
            return Err(too_many(&word.shown(), nodes));
        }
        match (word, known) {
            (RoleWord::Candidate, Known::AtEvent(Event::ElectionStarted))
            | (RoleWord::CurrentLeader, _) => Ok(()),
            (RoleWord::Candidate, _) => Err(no_candidate()),
            (_, Known::AtStart | Known::AtEvent(_)) => Ok(()),
            (word, Known::Always) => {
                let message = format!(
                    "{} is determined when the rule becomes active, but `leader: current` follows \
                     elections",
                    quote(&word.shown())
                );
                let help = "combine `leader: current` with `rest`, or with names of nodes";
                Err(Diagnostic::error(message).help(help))
            }
        }
    }

    /// Whether one of these sides names the leader at any time.
    pub(crate) fn follow(&mut self, sides: &[Side<'_>]) -> bool {
        let names = sides.iter().filter_map(|side| side.set).flat_map(|set| &set.names);
        names.into_iter().any(|name| self.word_of(&name.value).0 == CURRENT_LEADER)
    }

    /// Reports `leader: current` if the cluster's messages are not read.
    pub(crate) fn check_current(&mut self, sides: &[Side<'_>], rule: &str, sink: &mut Sink) {
        for side in sides {
            let names = side.set.iter().flat_map(|set| &set.names);
            let current =
                names.into_iter().find(|name| self.word_of(&name.value).0 == CURRENT_LEADER);
            let wrong =
                current.and_then(|name| self.spoken.needs_roles("`leader: current`", name.span));
            if let Some(wrong) = wrong {
                sink.push(wrong.rule(rule).field(side.field));
            }
        }
    }

    /// The word that a name means. If a group has only such a word as its value, returns that word,
    /// with how its nodes are drawn.
    fn word_of<'n>(&mut self, name: &'n str) -> (&'n str, Option<Pick>)
    where
        'a: 'n,
    {
        match self.groups.get_key_value(name) {
            Some((group, Meaning::Word(word, pick))) => {
                self.used.insert(group);
                (*word, Some(*pick))
            }
            _ => (name, None),
        }
    }

    /// The nodes of a word with the example of a leader; `None` if there is none, or if a leader
    /// does not define the word.
    fn role(&self, word: RoleWord, pick: Option<Pick>) -> Option<Bits> {
        word.bits(self.leader?, pick.unwrap_or_default(), self.names.all, 0)
    }

    /// The nodes of a name; `Ok(None)` if its error was reported before.
    fn name(&mut self, name: &str) -> Result<Option<Bits>, Diagnostic> {
        let (name, by_group) = self.word_of(name);
        let Some((group, meaning)) = self.groups.get_key_value(name) else {
            let role = RoleWord::parse(name);
            if let Some(bits) = role.and_then(|word| self.role(word, by_group)) {
                self.asked_leader = true;
                if bits == 0 {
                    return Err(too_many(name, self.names.nodes.len()));
                }
                return Ok(Some(bits));
            }
            return match role {
                Some(RoleWord::Candidate) => Err(no_candidate()),
                Some(RoleWord::CurrentLeader) => {
                    let message = "`leader: current` can only be used in `from`, `to` or `between`";
                    Err(Diagnostic::error(message).help("write `leader`"))
                }
                _ => self.names.word(name).map(Some),
            };
        };
        self.used.insert(group);
        match *meaning {
            Meaning::Nodes(bits) => Ok(Some(bits)),
            Meaning::Broken | Meaning::Word(..) => Ok(None),
            Meaning::Asks(who) if !self.asked.insert(who) => Ok(None),
            Meaning::Asks(who) => {
                let message = format!("the group {} has no nodes", quote(who));
                let example = self.names.example();
                let help = format!("pass --set {who}=NODE, such as --set {who}={example}");
                Err(Diagnostic::error(message).help(help))
            }
        }
    }

    /// Warns of `--set` arguments that no rule uses, directly or through a group.
    pub(crate) fn warn_unused(&self, args: &[SetArg], sink: &mut Sink) {
        let mut used = self.used.clone();
        let mut open: Vec<&str> = used.iter().copied().collect();
        while let Some(name) = open.pop() {
            let members = self.names.groups.get(name).map(|group| group.members());
            for (member, _) in members.unwrap_or_default() {
                if used.insert(member) {
                    open.push(member);
                }
            }
        }
        for arg in args {
            let is_group = self.names.groups.contains_key(arg.name.as_str());
            if is_group && !used.contains(arg.name.as_str()) {
                let message = format!("{}: no rule uses this group", arg.shown());
                let mut others: Vec<&str> = self.names.groups.keys().copied().collect();
                others.retain(|name| *name != arg.name);
                others.sort_unstable();
                let near = nearest(&arg.name, others);
                sink.push(Diagnostic::warning(message).nearest(near));
            }
        }
    }
}

fn no_candidate() -> Diagnostic {
    Diagnostic::error("`candidate` has no meaning here")
        .help("use it in rules with `on: election_started`")
}

impl Side<'_> {
    fn place(self, wrong: Diagnostic, rule: &str) -> Diagnostic {
        let wrong = wrong.rule(rule).field(self.field);
        match self.set {
            Some(set) => wrong.at(set.span),
            None => wrong,
        }
    }
}
