//! What is known of one configuration: who certainly votes, and who certainly does not.

use super::roster::{Members, Roster};
use crate::membership::Membership;
use crate::wire::change::{Change, Form, Suffrage};

/// One set of voters.
#[derive(Clone, Copy, Debug, Default)]
struct Bounds {
    voters: Members,
    /// Learners, and those that are no members.
    others: Members,
}

/// By default nothing is known.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Configuration {
    incoming: Bounds,
    /// The old voters of a joint consensus.
    outgoing: Option<Bounds>,
}

impl Configuration {
    /// The configuration after an entry. `None` if that cannot follow this one.
    pub(super) fn after(self, change: Change, roster: &mut Roster) -> Option<Self> {
        let (mut incoming, outgoing) = match (change.form, self.outgoing) {
            (Form::Whole, _) => (Bounds { voters: 0, others: Members::MAX }, None),
            (Form::Single, None) | (Form::LeaveJoint, Some(_)) => (self.incoming, None),
            (Form::EnterJoint, None) => (self.incoming, Some(self.incoming)),
            _ => return None,
        };
        for (tag, suffrage) in change.members() {
            let member = roster.only(tag);
            incoming.voters &= !member;
            incoming.others &= !member;
            match suffrage {
                Suffrage::Voter => incoming.voters |= member,
                Suffrage::Learner | Suffrage::Removed => incoming.others |= member,
                Suffrage::Unknown => {}
            }
        }
        Some(Self { incoming, outgoing })
    }

    /// The membership within these bounds in which these members come closest to a quorum.
    pub(super) fn best_for(self, members: Members) -> Membership {
        let voters = |it: Bounds| it.voters | (members & !it.others);
        Membership {
            outgoing: self.outgoing.map_or(0, voters),
            ..Membership::of(voters(self.incoming))
        }
    }

    /// Whether these members may be a quorum after one more member is added or removed.
    pub(super) fn is_one_short(self, members: Members) -> bool {
        let voters = self.best_for(members).voters;
        2 * (voters & members).count_ones() >= voters.count_ones()
    }

    /// The members that certainly have no vote.
    pub(super) fn excluded(self) -> Members {
        self.incoming.others & self.outgoing.map_or(Members::MAX, |it| it.others)
    }

    /// The same once a joint consensus has ended.
    pub(super) const fn non_voters(self) -> Members {
        self.incoming.others
    }

    /// The members of which something is known.
    pub(super) fn known(self) -> Members {
        let known = |it: Bounds| it.voters | it.others;
        known(self.incoming) | self.outgoing.map_or(0, known)
    }

    /// Notes that these members, of which nothing was known, have no vote.
    pub(super) fn exclude(&mut self, members: Members) {
        self.incoming.others |= members;
        self.outgoing.iter_mut().for_each(|it| it.others |= members);
    }

    /// Adds voters, of which nothing was known.
    pub(super) fn include(&mut self, members: Members) {
        self.incoming.voters |= members;
        self.outgoing.iter_mut().for_each(|it| it.voters |= members);
    }
}
