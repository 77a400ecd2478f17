//! How the runs with moves, those with pairs and the repetitions of finds share a hunt's time.

use crate::picker::{Candidate, Efforts};
use crate::plan::Plan;
use std::collections::VecDeque;

/// The key of the repetitions, and how many seconds of other runs pay for one of theirs.
const REPETITIONS: &str = "repetitions on a default disk";
const SEARCH_PER_REPETITION: f64 = 10.0;

/// Moves and pairs need different clients, so a run has only one of the two.
#[derive(Clone, Copy)]
pub(super) enum RunKind {
    Moves,
    Pairs,
}

impl RunKind {
    /// Its turns are seconds.
    pub(super) fn candidate(self) -> Candidate<Self> {
        let (key, weight) = match self {
            Self::Moves => ("runs with moves", 1.0),
            Self::Pairs => ("runs with pairs", 5.0),
        };
        Candidate { goal: self, key: key.into(), weight }
    }

    pub(super) fn charge(self, plan: &Plan, efforts: &mut Efforts) {
        efforts.charge(&self.candidate().key, expected_seconds(plan, efforts));
    }
}

/// How long the episodes of a run will take. Those of a repetition have no goals.
pub(super) fn expected_seconds(plan: &Plan, efforts: &Efforts) -> f64 {
    let goals = |episode: usize| plan.goals.get(episode).map_or(&[][..], Vec::as_slice);
    let episodes = plan.moves.iter().enumerate();
    episodes.map(|(episode, names)| efforts.expected(goals(episode), names.len())).sum()
}

/// The first of these runs that is due. Repetitions keep to their share: they find nothing new, and
/// a system with many bugs would otherwise get little else.
pub(crate) fn take_waiting(waiting: &mut VecDeque<Plan>, efforts: &mut Efforts) -> Option<Plan> {
    let kinds = [RunKind::Moves, RunKind::Pairs].iter();
    let searched: f64 = kinds.map(|kind| efforts.of(&kind.candidate().key).turns).sum();
    let may_repeat = efforts.of(REPETITIONS).turns * SEARCH_PER_REPETITION <= searched;
    let due = waiting.iter().position(|plan| plan.repeats.is_none() || may_repeat)?;
    let plan = waiting.remove(due)?;
    if plan.repeats.is_some() {
        efforts.charge(REPETITIONS, expected_seconds(&plan, efforts));
    }
    Some(plan)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_repetition_is_made_at_once_and_the_next_after_ten_times_as_much_search() {
        let run = Plan { moves: vec![vec![]], ..Plan::default() };
        let repetition = Plan { repeats: Some("1-durable".into()), ..run.clone() };
        let mut waiting = VecDeque::from([repetition.clone(), repetition.clone(), run.clone()]);
        let mut efforts = Efforts::default();
        let taken = [(); 3].map(|()| take_waiting(&mut waiting, &mut efforts));
        assert_eq!(taken, [Some(repetition), Some(run.clone()), None]);
        let is_due = |_: &u8| {
            RunKind::Pairs.charge(&run, &mut efforts);
            take_waiting(&mut waiting, &mut efforts).is_some()
        };
        assert_eq!((1..20).find(is_due), Some(10));
    }
}
