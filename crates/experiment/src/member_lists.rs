//! Compares the members that each node lists, as part of the check `replicas`.

use raftq_common::check::CheckName;
use raftq_common::clock::{interrupted, wait_for};
use raftq_common::ledger::{Ledger, Outcome, Source};
use raftq_common::text::shown;
use raftq_harness::cluster::Cluster;
use raftq_results::run_record::Checked;
use raftq_results::verdicts::CheckVerdict;
use std::fmt::Write as _;
use std::time::Duration;

const STEP: Duration = Duration::from_millis(100);

/// The timeout of a request for the list.
const CALL: Duration = Duration::from_secs(2);

const ADVICE: &str = "`raftq adapter check` shows the responses, and a list that only the leader \
                      gives belongs in `running.configuration`";

/// What a node responds when it is asked for the members.
#[derive(Clone, Debug)]
enum List {
    /// Their names and votes, in order.
    Members(String),
    /// A list without a voter, or a response without a list.
    Empty,
    /// Why there is no response.
    Unread(String),
}

/// The members that a node lists, if it does. Call all of these in the namespace of the clients.
pub(super) fn of(cluster: &Cluster, node: usize) -> Option<String> {
    cluster.adapter().lists_members().then(|| list(cluster, node).members().map(str::to_owned))?
}

/// How two of the nodes that respond differ now.
pub(super) fn difference(cluster: &Cluster, nodes: &[usize]) -> Option<String> {
    let look = cluster.adapter().lists_members().then(|| look(cluster, nodes))?;
    (look.verdict() == CheckVerdict::Violated).then_some(look.detail)
}

/// Waits for equal lists. A difference has to stay the same for the whole `limit`.
pub(super) fn judge(cluster: &Cluster, nodes: &[usize], limit: Duration) -> Checked {
    let mut looks = Vec::new();
    let _ = wait_for("equal members", limit, STEP, || {
        looks.push(look(cluster, nodes));
        looks.last().is_some_and(is_final).then_some(())
    });
    let mut checked = conclude(&looks);
    if interrupted() && checked.verdict() == CheckVerdict::Violated {
        checked.cast_doubt("the wait for equal lists was interrupted");
    }
    checked
}

/// Whether there is nothing more to wait for.
fn is_final(look: &Checked) -> bool {
    matches!(look.verdict(), CheckVerdict::Holds | CheckVerdict::NotMade)
}

fn conclude(looks: &[Checked]) -> Checked {
    let difference = looks.iter().rfind(|look| look.verdict() == CheckVerdict::Violated);
    match (looks.last(), difference) {
        (None, _) => Checked::new(CheckName::Replicas, Outcome::Missing, "no node was asked"),
        (Some(last), None) => last.clone(),
        (Some(last), _) if last.verdict() == CheckVerdict::Holds => last.clone(),
        (_, Some(difference)) => {
            let mut checked = difference.clone();
            if looks.iter().any(|look| look != difference) {
                checked.cast_doubt("the lists did not stop changing; raise `recovers_within`");
            }
            checked
        }
    }
}

fn look(cluster: &Cluster, nodes: &[usize]) -> Checked {
    let lists = nodes.iter().map(|&node| (node, list(cluster, node)));
    // A learner may refuse the request.
    let (silent, asked): (Vec<_>, Vec<_>) = lists
        .partition(|(node, list)| matches!(list, List::Unread(_)) && cluster.is_learner(*node));
    let all: Vec<_> = asked.into_iter().map(|(node, list)| (cluster.name(node), list)).collect();
    let mut checked = compare(&all, cluster.adapter().each_node_lists_members());
    for (node, _) in silent {
        let _ = write!(checked.detail, " (the learner {} lists none)", cluster.name(node));
    }
    checked
}

/// Unless `each_lists` the members, the list of one node is no failure, and no comparison either.
fn compare(all: &[(&str, List)], each_lists: bool) -> Checked {
    let check = CheckName::Replicas;
    let lists: Vec<_> =
        all.iter().filter_map(|(node, list)| Some((node, list.members()?))).collect();
    if let Some((first, usual)) = lists.first()
        && let Some((other, odd)) = lists.iter().find(|(_, list)| list != usual)
    {
        let detail = format!("the members differ: {first} lists {usual}; {other} lists {odd}");
        return Checked::new(check, Outcome::Violated, detail).with_sources([Source::Members]);
    }
    let Some((node, why)) = all.iter().find_map(|(node, list)| Some((node, list.flaw()?))) else {
        let ledger: Ledger = lists.iter().map(|_| Outcome::Passed).collect();
        return Checked::new(check, ledger, "they list the same members")
            .with_sources([Source::Members]);
    };
    if !each_lists && !lists.is_empty() {
        return Checked::new(check, Outcome::Unknown, "their lists of members were not compared");
    }
    let outcomes = all.iter().map(|(_, list)| match list {
        List::Members(_) => Outcome::Passed,
        // The other lists show that the adapter is right.
        List::Empty if !lists.is_empty() => Outcome::Suspect,
        List::Empty | List::Unread(_) => Outcome::Missing,
    });
    let detail = format!("the members of {node} were not compared: {}; {ADVICE}", shown(why));
    Checked::new(check, outcomes.collect::<Ledger>(), detail)
}

fn list(cluster: &Cluster, node: usize) -> List {
    let inspector = cluster.adapter().inspector(cluster.places(), node).map_err(|e| e.to_string());
    let listed = match inspector.and_then(|mut node| node.member_list(CALL)) {
        Ok(listed) if listed.iter().any(|member| member.votes) => listed,
        Ok(_) => return List::Empty,
        Err(why) => return List::Unread(why),
    };
    let role = |votes| if votes { "" } else { " (no vote)" };
    let names =
        listed.iter().map(|member| format!("{}{}", shown(&member.name), role(member.votes)));
    let mut names: Vec<_> = names.collect();
    names.sort();
    List::Members(names.join(", "))
}

impl List {
    fn members(&self) -> Option<&str> {
        if let Self::Members(names) = self { Some(names) } else { None }
    }

    fn flaw(&self) -> Option<&str> {
        match self {
            Self::Members(_) => None,
            Self::Empty => Some("it lists no voter"),
            Self::Unread(why) => Some(why),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_results::run_record::RunRecord;

    /// The seed chooses whether one node has other members, and which responses are lost.
    #[test]
    fn generated_evidence_of_lists_neither_hides_a_difference_nor_makes_one() {
        let mut codes = std::collections::BTreeSet::new();
        for seed in 0..3_000 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let nodes = &["n1", "n2", "n3", "n4", "n5"][..rng.usize(2..=5)];
            let (odd, each_lists) = (rng.choice(nodes).filter(|_| rng.bool()), rng.bool());
            let (loss, mut looks) = (rng.u8(..=4), Vec::new());
            while looks.len() < 4 && !looks.last().is_some_and(is_final) {
                let mut respond = |node| match (rng.u8(..4) < loss, rng.bool()) {
                    (true, true) => List::Empty,
                    (true, false) => List::Unread("503".into()),
                    _ => List::Members(nodes[usize::from(odd == Some(node))..].join(", ")),
                };
                let all: Vec<_> = nodes.iter().map(|node| (*node, respond(node))).collect();
                looks.push(compare(&all, each_lists));
            }
            let data = Checked::new(CheckName::Replicas, Outcome::Passed, "equal data");
            let checked = vec![crate::replicas::both(data, conclude(&looks))];
            let run = RunRecord { checked, ..RunRecord::default() }.decide();
            let code = run.verdict.exit_code();
            let claims_lists = each_lists || run.checks[0].sources.contains(&Source::Members);
            assert!(odd.is_none() || code != 0 || !claims_lists, "seed {seed}: {run:?}");
            assert!(odd.is_some() || code != 1, "seed {seed}: {run:?}");
            assert!(loss > 0 || code == u8::from(odd.is_some()), "seed {seed}: {run:?}");
            assert!(loss < 4 || code == 2, "seed {seed}: {run:?}");
            codes.insert(code);
        }
        assert_eq!(codes, [0, 1, 2].into());
    }
}
