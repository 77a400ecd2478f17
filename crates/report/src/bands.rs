//! What was done to the cluster: one band for each activation of a rule and for each fault, built
//! from the events. Pure.

use super::events::Event;
use super::story::{Band, Micros};
use raftq_core::rules::table::ProcessAction;
use raftq_results::facts::{Effect, Fact, LeaderLinks, NodeState};
use std::collections::{BTreeMap, BTreeSet};

/// The most bands of a page: a rule that becomes active every 10 ms makes thousands.
pub(super) const BANDS_MAX: usize = 5_000;

/// Builds bands from events, which must be in order of time.
#[derive(Debug)]
pub(super) struct Bands<'a> {
    nodes: &'a [String],
    length: Micros,
    all: Vec<Band>,
    /// The active rules, and the faults that are not undone, with their places in `all`.
    open: BTreeMap<String, usize>,
    /// For each rule, how its roles were last bound (as text), and the bound links.
    bound: BTreeMap<String, (String, Vec<(usize, usize)>)>,
    /// The last leader seen on the wire, and the text of that event.
    leader: Option<(usize, String)>,
    left_out: u64,
}

/// Returns all bands of these events, and how many were left out.
pub(super) fn of(events: &[Event], nodes: &[String], length: Micros) -> (Vec<Band>, u64) {
    let mut bands = Bands {
        nodes,
        length,
        all: Vec::new(),
        open: BTreeMap::new(),
        bound: BTreeMap::new(),
        leader: None,
        left_out: 0,
    };
    for event in events {
        bands.event(event);
    }
    bands.all.sort_by_key(|band| band.from);
    (bands.all, bands.left_out)
}

fn named(word: &str) -> Option<ProcessAction> {
    ProcessAction::each().find(|action| action.name() == word)
}

impl Bands<'_> {
    fn event(&mut self, event: &Event) {
        match &event.fact {
            Some(Fact::Bound { by }) => {
                let links = event.nodes.iter().filter_map(|link| self.link(link)).collect();
                self.bound.insert(event.rule.clone(), (by.clone(), links));
            }
            Some(Fact::Active { does, links, sides, effect, leader, .. }) => {
                self.active(event, does, links, *effect == Some(Effect::Cut));
                if let Some(sides) = sides {
                    self.follow_roles(event, sides, *leader);
                }
            }
            Some(Fact::Ended { matched, acted, leaked, cut_short }) => {
                let counts = [*matched, *acted, *leaked].map(|n| i64::try_from(n).unwrap_or(-1));
                self.ended(event, counts, !*cut_short);
            }
            Some(Fact::Ordered { action, undo: false }) => self.ordered(event, action),
            Some(Fact::Done { action, undo, failed, .. }) => {
                self.done(event, action, *undo, *failed);
            }
            Some(Fact::State { state: NodeState::Up | NodeState::Starting, .. }) => {
                self.runs_again(event);
            }
            Some(Fact::LeaderElected { .. }) => {
                let node = event.nodes.first().and_then(|name| self.node(name));
                self.leader = node.map(|node| (node, event.what.clone()));
            }
            _ => {}
        }
    }

    /// Completes the band of a rule whose links follow roles. If its sides mean the leader and all
    /// others, the links are those of the leader at the activation. If a new leader was seen at
    /// that very moment, the record has that event first.
    fn follow_roles(&mut self, event: &Event, sides: &str, links: Option<LeaderLinks>) {
        let Some(band) = self.open.get(&event.rule).map(|place| &mut self.all[*place]) else {
            return;
        };
        sides.clone_into(&mut band.why);
        let Some((leader, said)) = &self.leader else { return };
        let others = (0..self.nodes.len()).filter(|node| node != leader);
        let (out, back) = others.map(|node| ((*leader, node), (node, *leader))).unzip();
        let (out, back): (Vec<_>, Vec<_>) = (out, back);
        band.links = match links {
            Some(LeaderLinks::Both) => [out, back].concat(),
            Some(LeaderLinks::From) => out,
            Some(LeaderLinks::To) => back,
            None => return,
        };
        band.nodes = about(&band.links);
        band.why = format!("{sides}: {said}, as heard on the wire");
    }

    fn active(&mut self, event: &Event, does: &[String], links: &[(String, String)], is_cut: bool) {
        let links: Vec<(usize, usize)> = links
            .iter()
            .filter_map(|(from, to)| Some((self.node(from)?, self.node(to)?)))
            .collect();
        let (why, bound) = self.bound.remove(&event.rule).unwrap_or_default();
        let links = if links.is_empty() { bound } else { links };
        self.begin(Band {
            rule: event.rule.clone(),
            kind: "packets",
            from: event.at,
            to: self.length.max(event.at),
            nodes: about(&links),
            links,
            does: does.to_vec(),
            is_cut,
            why,
            matched: -1,
            acted: -1,
            leaked: -1,
            ..Band::default()
        });
    }

    fn ended(&mut self, event: &Event, [matched, acted, leaked]: [i64; 3], ended: bool) {
        let Some(&last) = self.open.get(&event.rule) else { return };
        // A fault that a packet triggers has the name of its rule, but its own end.
        let is_rule = |band: &Band| band.kind == "packets" && band.rule == event.rule;
        let place = self.all[..=last].iter().rposition(is_rule).unwrap_or(last);
        if place == last {
            self.open.remove(&event.rule);
        }
        let band = &mut self.all[place];
        (band.to, band.ended) = (event.at.max(band.from), ended);
        (band.matched, band.acted, band.leaked) = (matched, acted, leaked);
    }

    fn ordered(&mut self, event: &Event, action: &str) {
        let nodes = event.nodes.iter().filter_map(|name| self.node(name)).collect();
        self.begin(Band {
            rule: event.rule.clone(),
            kind: "process",
            from: event.at,
            to: self.length.max(event.at),
            nodes,
            does: vec![action.to_owned()],
            why: event.what.clone(),
            matched: -1,
            acted: -1,
            leaked: -1,
            ..Band::default()
        });
    }

    fn done(&mut self, event: &Event, action: &str, undo: bool, failed: bool) {
        let Some(&place) = self.open.get(&event.rule) else { return };
        // These last until they are undone; all other actions are over as soon as they are done.
        let lasts = named(action).is_some_and(|action| action.undone_by().is_some());
        let failing: Vec<usize> = event.nodes.iter().filter_map(|name| self.node(name)).collect();
        let band = &mut self.all[place];
        if failed {
            let what = if undo { "not undone" } else { "not done" };
            band.why = format!("{}; {what}: {}", band.why, event.what);
        }
        // A node on which the action failed is not part of the band. A failed undo leaves the fault
        // in place.
        let remains = band.nodes.iter().any(|node| !failing.contains(node));
        let is_over = match (undo, failed) {
            (_, false) => undo || !lasts,
            (true, true) => named(action).is_some_and(ProcessAction::impairs_host),
            (false, true) => !remains,
        };
        if failed && !undo && remains {
            band.nodes.retain(|node| !failing.contains(node));
        }
        if is_over {
            (band.to, band.ended) = (event.at.max(band.from), true);
        }
    }

    /// Ends the faults of nodes whose process runs again, whatever restarted it. The healing after
    /// the fault phase undoes faults that no rule undoes.
    fn runs_again(&mut self, event: &Event) {
        let again: Vec<usize> = event.nodes.iter().filter_map(|name| self.node(name)).collect();
        for place in self.open.values() {
            let band = &mut self.all[*place];
            let is_about = !band.nodes.is_empty() && band.nodes.iter().all(|n| again.contains(n));
            let goes_on =
                band.does.iter().filter_map(|it| named(it)).any(ProcessAction::impairs_host);
            if band.kind == "process" && !band.ended && is_about && !goes_on {
                (band.to, band.ended) = (event.at.max(band.from), true);
            }
        }
    }

    fn begin(&mut self, band: Band) {
        if self.all.len() >= BANDS_MAX {
            self.open.remove(&band.rule);
            self.left_out += 1;
            return;
        }
        self.open.insert(band.rule.clone(), self.all.len());
        self.all.push(band);
    }

    fn node(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|one| one == name)
    }

    /// Parses a link such as `n1>n2`.
    fn link(&self, text: &str) -> Option<(usize, usize)> {
        let (from, to) = text.split_once('>')?;
        Some((self.node(from)?, self.node(to)?))
    }
}

/// The nodes that links are about: those that are an end of every link, or else all ends.
fn about(links: &[(usize, usize)]) -> Vec<usize> {
    let all: BTreeSet<usize> = links.iter().flat_map(|(from, to)| [*from, *to]).collect();
    let common: Vec<usize> = all
        .iter()
        .copied()
        .filter(|node| links.iter().all(|(from, to)| from == node || to == node))
        .collect();
    if common.is_empty() { all.into_iter().collect() } else { common }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(at: Micros, rule: &str, what: &str, nodes: &[&str], fact: Option<Fact>) -> Event {
        let nodes = nodes.iter().map(|name| (*name).to_owned()).collect();
        Event { at, rule: rule.into(), what: what.into(), nodes, fact }
    }

    fn names() -> Vec<String> {
        ["n1", "n2", "n3"].map(str::to_owned).to_vec()
    }

    #[expect(clippy::unnecessary_wraps, reason = "an event may have none")]
    fn active(links: &[(&str, &str)]) -> Option<Fact> {
        let links = links.iter().map(|(a, b)| ((*a).to_owned(), (*b).to_owned())).collect();
        let (does, effect) = (vec!["drop".into()], Some(Effect::Cut));
        Some(Fact::Active { does, links, sides: None, links_more: 0, effect, leader: None })
    }

    #[test]
    fn each_activation_is_a_band_of_its_own() {
        let by = "n2 leads in term 2, as heard on the wire".to_owned();
        let links = [("n1", "n2"), ("n2", "n1"), ("n2", "n3"), ("n3", "n2")];
        let ended =
            |matched, cut_short| Some(Fact::Ended { matched, acted: 1, leaked: 0, cut_short });
        let events = [
            event(10, "cut", "bound: n1>n2", &["n1>n2"], Some(Fact::Bound { by: by.clone() })),
            event(11, "cut", "active", &[], active(&links)),
            event(20, "cut", "ended", &[], ended(7, false)),
            event(30, "cut", "active", &[], active(&links[..2])),
            event(40, "cut", "still active at the end", &[], ended(3, true)),
        ];
        let (bands, left_out) = of(&events, &names(), 50);
        assert_eq!((bands.len(), left_out), (2, 0));
        let first = &bands[0];
        assert_eq!((first.from, first.to, first.ended, first.matched), (11, 20, true, 7));
        assert_eq!((first.nodes.as_slice(), first.links.len()), (&[1][..], 4));
        assert_eq!((first.why.as_str(), first.does.join(",").as_str()), (by.as_str(), "drop"));
        let second = &bands[1];
        assert_eq!((second.from, second.to, second.ended, second.acted), (30, 40, false, 1));
        assert_eq!(second.nodes, [0, 1], "both ends of the only pair");
        assert_eq!(second.why, "", "bound again or not at all");
    }

    #[test]
    fn a_fault_lasts_until_it_is_undone_and_what_is_over_at_once_until_it_is_done() {
        let ordered = |action: &str| Some(Fact::Ordered { action: action.into(), undo: false });
        let done = |action: &str, undo, failed| {
            Some(Fact::Done { action: action.into(), undo, failed, missed: false, disk: None })
        };
        let starting = Fact::State { state: NodeState::Starting, how: String::new() };
        let events = [
            event(1, "gone", "kill n3", &["n3"], ordered("kill")),
            event(2, "gone", "n3 kill done", &["n3"], done("kill", false, false)),
            event(3, "fresh", "restart n1", &["n1"], ordered("restart")),
            event(4, "fresh", "n1 restart done", &["n1"], done("restart", false, false)),
            event(5, "gone", "n3 started again", &["n3"], done("kill", true, false)),
            event(6, "still", "pause n2", &["n2"], ordered("pause")),
            event(7, "still", "n2: no such process", &["n2"], done("pause", false, true)),
            event(8, "stuck", "pause n2", &["n2"], ordered("pause")),
            event(9, "stuck", "n2 stays paused", &["n2"], done("pause", true, true)),
            event(10, "mended", "kill n1", &["n1"], ordered("kill")),
            event(11, "mended", "n1 kill done", &["n1"], done("kill", false, false)),
            event(12, "processes", "n1", &["n1"], Some(starting)),
        ];
        let (bands, _) = of(&events, &names(), 50);
        let found: Vec<_> =
            bands.iter().map(|b| (b.rule.as_str(), b.from, b.to, b.ended)).collect();
        let (over, open) = (true, false);
        assert_eq!(
            found,
            [
                ("gone", 1, 5, over),
                ("fresh", 3, 4, over),
                ("still", 6, 7, over),
                ("stuck", 8, 50, open),
                ("mended", 10, 12, over),
            ]
        );
        assert!(bands[2].why.contains("no such process"), "{:?}", bands[2]);
    }

    #[test]
    fn a_triggered_fault_does_not_end_with_its_rule() {
        let ordered = Fact::Ordered { action: "kill".into(), undo: false };
        let undone = Fact::Done {
            action: "kill".into(),
            undo: true,
            failed: false,
            missed: false,
            disk: None,
        };
        let ended = Fact::Ended { matched: 1, acted: 1, leaked: 0, cut_short: false };
        let events = [
            event(1, "new", "active", &[], active(&[])),
            event(1, "new", "kill n1", &["n1"], Some(ordered)),
            event(2, "new", "n1 started again", &["n1"], Some(undone)),
            event(8, "new", "ended", &[], Some(ended)),
        ];
        let (bands, _) = of(&events, &names(), 50);
        let found: Vec<_> = bands.iter().map(|band| (band.kind, band.to)).collect();
        assert_eq!(found, [("packets", 8), ("process", 2)]);
    }

    #[test]
    fn a_rule_bound_by_an_event_applies_to_the_leader_at_its_start() {
        let sides = |sides: &str, leader| {
            let (does, sides) = (vec!["drop".into()], Some(sides.to_owned()));
            Some(Fact::Active { does, links: vec![], sides, links_more: 0, effect: None, leader })
        };
        let events = [
            event(1, "wire", "n1 leads in term 2", &["n1"], Some(Fact::LeaderElected { term: 2 })),
            event(5, "wire", "n3 leads in term 3", &["n3"], Some(Fact::LeaderElected { term: 3 })),
            event(5, "cut", "active", &[], sides("leader <-> rest", Some(LeaderLinks::Both))),
            event(6, "one way", "active", &[], sides("rest -> leader", Some(LeaderLinks::To))),
            event(7, "any two", "active", &[], sides("random 2 -> any", None)),
        ];
        let (bands, _) = of(&events, &names(), 50);
        assert_eq!(bands[0].links, [(2, 0), (2, 1), (0, 2), (1, 2)]);
        assert_eq!(bands[0].nodes, [2]);
        assert_eq!(bands[0].why, "leader <-> rest: n3 leads in term 3, as heard on the wire");
        assert_eq!(bands[1].links, [(0, 2), (1, 2)]);
        assert_eq!((bands[2].links.len(), bands[2].why.as_str()), (0, "random 2 -> any"));
    }
}
