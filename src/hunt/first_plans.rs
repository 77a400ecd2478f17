//! The plans with which a hunt begins.
//!
//! Many bugs need several faults on the right nodes in the right order, which random plans seldom
//! have. Each of these plans attacks a few things that every Raft system has to get right.

use super::faults::OTHERS;
use super::plan::{Plan, Space, Step};

/// Faults, of which the first possible one is taken, and their target.
type Choice = (&'static [&'static str], &'static str);

/// A step: the fault of the network, that of nodes, their length, and the time until the next
/// step, in milliseconds.
type Row = (Choice, Choice, u32, u32);

const NONE: Choice = (&[], "");

static ALL: [&[Row]; 3] = [
    // A deposed leader must not answer, whatever its clock says. What was acknowledged is stored.
    &[
        ((&["cut", "reject"], "leader"), (&["clock"], "leader"), 1800, 0),
        (NONE, (&["failed_sync", "power_failure", "kill"], "any"), 600, 0),
    ],
    // Terms and votes survive a restart.
    &[((&["split_vote"], "leader"), NONE, 2500, 0)],
    // A node that has missed writes must not lead, also if its term is from before a restart.
    &[
        (NONE, (&["pause"], "leader"), 1800, 500),
        (NONE, (&["kill"], "any"), 400, 0),
        ((&["reject", "cut"], "n1"), NONE, 2500, 0),
        (NONE, (&["kill"], OTHERS), 1100, 0),
    ],
];

/// A node may be killed at any instant. With many writes, it is often in the middle of one.
const BUSY: &[Row] = &[(NONE, (&["kill_often"], "random 1 followers"), 10_000, 0)];

/// The plans in their order. One is left out if its first step is not possible.
pub(super) fn all(space: &Space) -> impl Iterator<Item = Plan> {
    let choose = |(names, target): Choice| {
        let name = names.iter().find(|name| space.faults.iter().any(|it| it.name == **name))?;
        Some(((*name).to_owned(), target.to_owned()))
    };
    let step = move |&(network, node, length_ms, rest_ms): &Row| Step {
        network: choose(network),
        node: choose(node),
        is_after: false,
        length_ms,
        rest_ms,
    };
    ALL.iter()
        .map(|rows| (*rows, 0))
        .chain([(BUSY, space.busy)])
        .map(move |(rows, setup)| Plan { steps: rows.iter().map(step).collect(), setup })
        .filter(|plan| plan.steps[0].network.is_some() || plan.steps[0].node.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hunt::faults;

    fn names(without: &[&str]) -> Vec<String> {
        let mut space = Space::of_adapter("embedded", &[]).expect("a shipped adapter");
        space.faults = faults::ALL.iter().filter(|it| !without.contains(&it.name)).collect();
        let names =
            |plan: Plan| plan.faults().map(|it| it.0.as_str()).collect::<Vec<_>>().join(" ");
        all(&space).map(names).collect()
    }

    #[test]
    fn faults_that_are_left_out_are_replaced_or_missing() {
        let late = "pause kill reject kill";
        assert_eq!(names(&[]), ["cut clock failed_sync", "split_vote", late, "kill_often"]);
        let without = ["clock", "failed_sync", "power_failure", "split_vote"];
        assert_eq!(names(&without), ["cut kill", late, "kill_often"]);
        assert_eq!(names(&faults::names()), [""; 0]);
    }
}
