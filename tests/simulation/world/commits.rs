//! Whether the three nodes commit, with damage that raftq does not know of, and what they report.

use super::START;
use crate::history::{History, Packet, Round, nanos};
use crate::script::{Damage, Ms, NODES};
use raftq_nemesis::steady::ReportedCommits;

#[derive(Default)]
pub(super) struct Commits {
    /// With their nodes, from when and until when.
    pub(super) damages: Vec<(Damage, usize, Ms, Ms)>,
    /// The time and the first packet of the round that is under way.
    round: Option<(Ms, usize)>,
}

impl Commits {
    fn has(&self, damage: Damage, node: usize, t: Ms) -> bool {
        self.damages.iter().any(|it| (it.0, it.1) == (damage, node) && (it.2..it.3).contains(&t))
    }

    /// Judges the last round, whose delayed packets have arrived by now. Two nodes are a quorum.
    pub(super) fn begin_round(&mut self, now: Ms, history: &mut History) {
        let Some((at, first)) = self.round.replace((now, history.packets.len())) else { return };
        let sent: Vec<&Packet> =
            history.packets[first..].iter().filter(|it| it.sent == at).collect();
        let arrives =
            |from, to| sent.iter().any(|it| (it.from, it.to) == (from, to) && it.arrived.is_some());
        let pairs = (0..NODES).map(|node| (node, (node + 1) % NODES));
        let mut spared = pairs.filter(|&(a, b)| arrives(a, b) && arrives(b, a)).peekable();
        let works = |node| !self.has(Damage::Dies, node, at) && !self.has(Damage::Lags, node, at);
        let on_time = sent.iter().filter(|it| it.arrived == Some(at)).count();
        let round = Round {
            at,
            is_disturbed: on_time < NODES * (NODES - 1),
            is_spared_without: std::array::from_fn(|node| {
                spared.clone().any(|(a, b)| ![a, b].contains(&node))
            }),
            is_spared: spared.peek().is_some(),
            commits: spared
                .any(|(a, b)| works(a) && works(b) && !self.has(Damage::Unlinked, a, at)),
        };
        history.rounds.push(round);
    }

    /// Only the request that needs a quorum is reliable. The cluster has committed before.
    pub(super) fn reported(&self, now: Ms, history: &History) -> ReportedCommits {
        let last = history.rounds.iter().rfind(|it| it.commits).map_or(0, |it| it.at);
        let misreports = (0..NODES).any(|node| self.has(Damage::Misreports, node, now));
        let is_led = misreports || history.rounds.last().is_none_or(|it| it.commits);
        let confirmed = Some(START + nanos(last));
        ReportedCommits { confirmed, is_led: Some(is_led), ..ReportedCommits::default() }
    }
}
