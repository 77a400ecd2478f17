//! Who votes in a running cluster, who works, and which faults it can still afford. Pure.

use raftq_common::time::Nanos;
use raftq_core::membership::{Membership, NodeBits};
use raftq_core::packet::{LinkId, NodeId};
use raftq_core::rules::Table;
use raftq_core::rules::table::binding::Draws;
use raftq_core::rules::table::{Action, ProcessAction};

/// How many draws of random nodes are tried for each rule.
const DRAWS: u64 = 32;

/// A longer delay may exceed an election timeout or a lease.
const DELAY_MAX: Nanos = Nanos::from_millis(100);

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

    /// Why the cluster survives fewer faults than it is meant to, if that is so.
    pub(super) fn degradation(&self) -> Option<String> {
        let voters = self.nodes.iter().filter(|it| it.votes);
        let down = voters.filter_map(|it| Some(format!("{} {}", it.name, it.problem.as_ref()?)));
        let absent = self.absent.iter().map(|name| format!("{name} was not found"));
        let all: Vec<String> = down.chain(absent).collect();
        match (all.is_empty(), self.voters()) {
            (false, voters) => Some(format!("of its {voters} voters, {}", all.join(", and "))),
            // Consul and Nomad remove a third one that is down from their lists.
            (true, 2) => Some("it has only 2 voters".into()),
            (true, _) => None,
        }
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
        all
    }

    /// The name of the first rule or step that may leave no quorum.
    pub(super) fn first_without_quorum<'t>(&self, table: &'t Table) -> Option<&'t str> {
        // Their nodes depend on what happens.
        if let Some(step) = table.steps.all.iter().find(|step| step.act.is_some()) {
            return Some(&step.name);
        }
        let membership = Membership { quorums: table.membership().quorums, ..self.membership() };
        let working = || self.nodes.iter().position(|it| it.votes && it.problem.is_none());
        let leader = NodeId::at(self.leader.or_else(working).unwrap_or_default());
        let has_quorum = |cut: &[LinkId]| {
            let mut unreached = vec![0; table.nodes.len()];
            for (from, to) in cut.iter().map(|link| link.ends(table.nodes.len())) {
                unreached[usize::from(from.0)] |= 1 << to.0;
                unreached[usize::from(to.0)] |= 1 << from.0;
            }
            let can_lead = |(node, unreached): (usize, NodeBits)| {
                membership.votes(NodeId::at(node)) && membership.is_quorum(!unreached)
            };
            unreached.into_iter().enumerate().any(can_lead)
        };
        (0..DRAWS).find_map(|draw| {
            let draws = &mut Draws::default();
            let mut cuts = table.rules.iter().filter(|it| it.actions.iter().any(may_cut));
            let rule = cuts.find(|it| !has_quorum(&it.bind(leader, draw, table, draws).links));
            let fault = table.faults.iter().find(|it| {
                let nodes = it.bind(leader, draw, table, draws).into_iter();
                let out = nodes.fold(0, |all: NodeBits, node| all | 1 << node.0);
                // Without nodes, a packet chooses one.
                let out = if out == 0 { 1 << leader.0 } else { out };
                !matches!(it.action, ProcessAction::Start | ProcessAction::Resume)
                    && !membership.is_quorum(!out)
            });
            rule.map(|it| &*it.name).or(fault.map(|it| &*it.name))
        })
    }
}

fn may_cut(action: &Action) -> bool {
    !action.delivers() || matches!(action, Action::Delay(it) if it.longest() > DELAY_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `v` is a voter, `l` a learner, `d` a voter that is down, and `a` one that is no node.
    fn health(members: &str) -> Health {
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
        }
    }

    #[test]
    fn only_working_voters_keep_a_quorum() {
        let cut = "{ between: [leader, rest], do: drop }";
        for (members, rule, loses) in [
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
        assert_eq!(why("vvl"), "it has only 2 voters");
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
        ] {
            assert_eq!(health(now).losses_since(&health(before), optional).concat(), lost);
        }
    }
}
