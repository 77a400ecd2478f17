//! Who votes in a running cluster, who works, and which faults it can still afford. Pure.

use raftq_common::time::Nanos;
use raftq_controller::quorum::{Damage, may_cut};
use raftq_core::membership::{Membership, NodeBits, Quorums};
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_core::rules::table::binding::Draws;
use raftq_core::rules::table::{ProcessAction, Window};
use std::collections::BTreeSet;

/// How many draws of random nodes are tried for each rule.
const DRAWS: u64 = 32;

/// How many starts of each rule are examined for overlaps, and how many in all.
const STARTS: usize = 16;
const STARTS_MAX: usize = 256;

/// The problem of a node that works, but could not help to commit at once.
pub(super) const BEHIND: &str = "is far behind the leader";

/// A rule or a fault, with its nodes.
struct Planned<'t> {
    name: &'t str,
    window: Window,
    damage: Damage,
}

/// One node at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NodeHealth {
    pub(super) name: String,
    pub(super) votes: bool,
    /// What is wrong with it, such as "follows no leader".
    pub(super) problem: Option<String>,
}

/// A cluster at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Health {
    pub(super) nodes: Vec<NodeHealth>,
    /// Whether the cluster itself has said who votes.
    pub(super) is_listed: bool,
    /// The voters that the cluster lists, and that are none of the nodes.
    pub(super) absent: Vec<String>,
    pub(super) leader: Option<usize>,
    /// What the cluster itself finds wrong.
    pub(super) problems: BTreeSet<String>,
    /// Why its list of members could not be read, although raftq may read it.
    pub(super) unread: Option<String>,
}

impl Health {
    pub(super) fn nodes_where(&self, is: impl Fn(&NodeHealth) -> bool) -> NodeBits {
        self.nodes.iter().enumerate().filter(|it| is(it.1)).fold(0, |all, (i, _)| all | 1 << i)
    }

    fn voters(&self) -> usize {
        self.nodes.iter().filter(|it| it.votes).count() + self.absent.len()
    }

    /// The voters that can take part in a quorum, and the number of the others.
    pub(super) fn membership(&self) -> Membership {
        let working = self.nodes_where(|it| it.votes && it.problem.is_none());
        let all = raftq_common::number::to_u32(self.voters());
        Membership { absent: all - working.count_ones(), ..Membership::of(working) }
    }

    /// Whether a quorum would work if its members were not behind.
    pub(super) fn waits_for_catching_up(&self) -> bool {
        let runs =
            |it: &NodeHealth| it.votes && it.problem.as_deref().is_none_or(|it| it == BEHIND);
        let all = self.membership();
        !all.is_quorum(NodeBits::MAX) && self.nodes_where(runs).count_ones() >= all.needed().commit
    }

    /// What is wrong with its voters, as a sentence.
    pub(super) fn failed_voters(&self) -> Option<String> {
        let voters = self.nodes.iter().filter(|it| it.votes);
        let down = voters.filter_map(|it| Some(format!("{} {}", it.name, it.problem.as_ref()?)));
        let absent = self.absent.iter().map(|name| format!("{name} was not found"));
        let all: Vec<String> = down.chain(absent).collect();
        (!all.is_empty()).then(|| all.join(", and "))
    }

    /// Why the cluster survives fewer faults than it is meant to, if that is so or is not known.
    pub(super) fn degradation(&self) -> Option<String> {
        // Consul and Nomad remove a third one that is down from their lists.
        let few = || (self.voters() == 2).then(|| "it has only 2 voters".into());
        let unread = self.unread.iter().map(|why| format!("no node lists the members ({why})"));
        let failed =
            self.failed_voters().map(|it| format!("of its {} voters, {it}", self.voters()));
        let all = failed.or_else(few).into_iter();
        let all: Vec<_> = all.chain(reported(self.problems.iter())).chain(unread).collect();
        (!all.is_empty()).then(|| all.join("; "))
    }

    /// What is worse than it was, as a sentence for each member. `optional` nodes may be down.
    pub(super) fn losses_since(&self, before: &Self, optional: NodeBits) -> Vec<String> {
        let loss = |(i, (now, then)): (usize, (&NodeHealth, &NodeHealth))| {
            let problem = now.problem.as_deref().filter(|_| then.problem.is_none());
            let what = (then.votes && !now.votes).then_some("is no longer a voter").or(problem);
            Some(format!("{} {}", now.name, what.filter(|_| optional >> i & 1 == 0)?))
        };
        let mut all: Vec<_> =
            self.nodes.iter().zip(&before.nodes).enumerate().filter_map(loss).collect();
        if self.voters() < before.voters() {
            let removed = before.absent.iter().filter(|name| !self.absent.contains(name));
            all.extend(removed.map(|name| format!("{name} is no longer a voter")));
        } else if self.absent.len() > before.absent.len() && optional != NodeBits::MAX {
            let added = self.absent.iter().filter(|name| !before.absent.contains(name));
            all.extend(
                added.map(|name| format!("{name} is a voter that raftq is not attached to")),
            );
        }
        all.extend(reported(self.problems.difference(&before.problems)).filter(|_| optional == 0));
        all
    }

    /// The first rule or step that may leave no quorum, or the first rules that may do so together.
    pub(super) fn first_without_quorum(&self, table: &Table) -> Option<String> {
        // Their nodes depend on what happens.
        if let Some(step) = table.steps.all.iter().find(|step| step.act.is_some()) {
            return Some(format!("`{}`", step.name));
        }
        let mut membership =
            Membership { quorums: table.membership().quorums, ..self.membership() };
        if !self.problems.is_empty() || self.unread.is_some() {
            // It is not known which member it can spare.
            let all = membership.voters.count_ones().max(membership.needed().commit);
            membership.quorums = Some(Quorums { elect: all, commit: all });
        }
        let working = || self.nodes.iter().position(|it| it.votes && it.problem.is_none());
        let leader = NodeId::at(self.leader.or_else(working).unwrap_or_default());
        let takes_quorum = |together: &Vec<&Planned<'_>>| {
            let mut all = Damage::default();
            for Planned { damage, .. } in together {
                all.links.extend(&damage.links);
                all.nodes |= damage.nodes;
            }
            !together.is_empty() && !all.leaves_quorum(&membership, table.nodes.len())
        };
        (0..DRAWS).find_map(|draw| {
            let all = planned(table, leader, draw);
            let at = |t| all.iter().filter(|it| it.is_active(t)).collect();
            let mut sets = all.iter().map(|it| vec![it]).chain(starts(&all).map(at));
            let names = sets.find(takes_quorum)?.into_iter().map(|it| format!("`{}`", it.name));
            Some(names.collect::<Vec<_>>().join(" together with "))
        })
    }
}

impl Planned<'_> {
    fn is_active(&self, t: Nanos) -> bool {
        self.window.covering(t).is_some_and(|it| it.start <= t)
    }
}

/// All that may take a member from the cluster, with one draw of random nodes.
fn planned(table: &Table, leader: NodeId, draw: u64) -> Vec<Planned<'_>> {
    let (mut all, draws) = (Vec::new(), &mut Draws::default());
    for rule in table.rules.iter().filter(|it| may_cut(it)) {
        let damage = Damage { links: rule.bind(leader, draw, table, draws).links, nodes: 0 };
        all.push(Planned { name: &rule.name, window: rule.window, damage });
    }
    let heals = |action| matches!(action, ProcessAction::Start | ProcessAction::Resume);
    for fault in table.faults.iter().filter(|it| !heals(it.action)) {
        let nodes = fault.bind(leader, draw, table, draws).into_iter();
        let nodes = nodes.fold(0, |all: NodeBits, node| all | 1 << node.0);
        // Without nodes, a packet chooses one.
        let damage =
            Damage { links: Vec::new(), nodes: if nodes == 0 { 1 << leader.0 } else { nodes } };
        let lasts =
            if fault.action.undone_by().is_some() { fault.window.lasts } else { Some(Nanos(1)) };
        all.push(Planned { name: &fault.name, window: Window { lasts, ..fault.window }, damage });
    }
    all
}

/// The first times at which one of them starts.
fn starts(all: &[Planned<'_>]) -> impl Iterator<Item = Nanos> + use<> {
    let of = |&Planned { window, .. }: &Planned<'_>| {
        std::iter::successors(window.covering(Nanos::ZERO), move |it| window.covering(it.end))
    };
    let all: BTreeSet<_> =
        all.iter().flat_map(|it| of(it).take(STARTS)).map(|it| it.start).collect();
    all.into_iter().take(STARTS_MAX)
}

/// A sentence with the first of these problems.
fn reported<'a>(mut problems: impl Iterator<Item = &'a String>) -> Option<String> {
    let first = problems.next()?;
    Some(match problems.count() {
        0 => format!("it reports that {first}"),
        more => format!("it reports that {first}, and {more} more"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `v` is a voter, `l` a learner, `d` a voter that is down, and `a` one that is no node. With
    /// `!` the cluster reports a problem.
    fn health(members: &str) -> Health {
        let problems = members.matches('!').map(|_| "it has an alarm".into()).collect();
        let members = members.trim_end_matches('!');
        let node = |(kind, n): (char, usize)| NodeHealth {
            name: format!("n{n}"),
            votes: kind != 'l',
            problem: (kind == 'd').then(|| "does not respond".into()),
        };
        let nodes = members.trim_end_matches('a').chars().zip(1..).map(node).collect();
        Health {
            nodes,
            is_listed: true,
            absent: members.matches('a').map(Into::into).collect(),
            leader: Some(0),
            problems,
            ..Health::default()
        }
    }

    #[test]
    fn only_working_voters_keep_a_quorum() {
        let cut = "{ between: [leader, rest], do: drop }";
        let two = |second: &str| {
            format!(
                "{{ between: [n2, rest], do: drop, for: 5s, every: 20s }}, {{ node: n3, {second} }}"
            )
        };
        for (members, rule, loses) in [
            ("vvvvd", &*two("do: pause, at: 4s, for: 1s"), true),
            ("vvvvd", &two("do: pause, at: 5s, for: 15s"), false),
            ("vvvvd", &two("do: kill, at: 5s"), true),
            ("vvvvd", &two("do: restart, at: 5s"), false),
            ("vvvvv!", cut, true),
            ("vvvvd!", "{ between: [n5, rest], do: drop }", false),
            ("vvv!", "{ do: { delay: 5ms } }", false),
            ("vvv", cut, false),
            ("vvd", cut, true),
            ("vva", cut, true),
            ("vvl", cut, true),
            ("vvdll", cut, true),
            ("vvvvd", cut, false),
            ("vvvda", cut, true),
            ("vvd", "{ between: [n3, rest], do: drop }", false),
            ("vvd", "{ from: n1, to: n2, do: drop }", true),
            ("vvd", "{ do: { delay: 5ms } }", false),
            ("vvd", "{ do: { delay: 1s } }", true),
            ("vvd", "{ node: random, do: pause }", true),
            ("vvdl", "{ node: n4, do: kill }", false),
            ("vvvvd", "{ node: random 2, do: kill }", true),
        ] {
            let health = health(members);
            let nodes: Vec<_> =
                (1..=health.nodes.len()).map(|n| format!("n{n}: 1.0.0.{n}:1")).collect();
            let nodes = nodes.join(", ");
            let text =
                format!("cluster: {{ protocol: etcd, nodes: {{ {nodes} }} }}\nrules: [{rule}]");
            let table = raftq_core::rules::compile("rules", &text, &[]).expect(rule).table;
            assert_eq!(health.first_without_quorum(&table).is_some(), loses, "{members} {rule}");
        }
    }

    #[test]
    fn a_cluster_is_degraded_without_one_of_its_voters() {
        assert_eq!(["vvv", "vvvl", "v"].map(|it| health(it).degradation()), [None, None, None]);
        let why = |members| health(members).degradation().expect(members);
        assert_eq!(why("vvvda"), "of its 5 voters, n4 does not respond, and a was not found");
        assert_eq!(why("vvl!"), "it has only 2 voters; it reports that it has an alarm");
    }

    #[test]
    fn only_what_has_become_worse_is_a_loss() {
        for (before, now, optional, lost) in [
            ("vvv", "vvl", 0, "n3 is no longer a voter"),
            ("vvv", "vdv", 0, "n2 does not respond"),
            ("vvva", "vvv", 0, "a is no longer a voter"),
            ("vvv", "vdv", 0b10, ""),
            ("vvd", "vvd", 0, ""),
            ("vvv", "vvva", 0, "a is a voter that raftq is not attached to"),
            ("vdl", "vvv", 0, ""),
            ("vvv", "vvv!", 0, "it reports that it has an alarm"),
            ("vvv!", "vvv!", 0, ""),
        ] {
            assert_eq!(health(now).losses_since(&health(before), optional).concat(), lost);
        }
    }
}
