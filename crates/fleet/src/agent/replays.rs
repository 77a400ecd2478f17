//! Refuses messages that were recorded or held back, however well they are signed.
//!
//! Before a run, a request has to contain a *challenge*: a random text that this agent has issued
//! shortly before. Joining a run uses up all challenges. Within a run, the time in each envelope
//! is accepted once, and only if the message was not much longer on its way than the fastest one.
//! This compares durations on the two monotonic clocks, so the clocks need not agree.

use crate::messages::RequestBody;
use crate::signed::new_id;
use raftq_common::time::Nanos;
use std::collections::{BTreeSet, VecDeque};
use std::io;

/// How long the same challenge is issued. So a flood of greetings cannot displace one.
const ISSUED_FOR: Nanos = Nanos::from_secs(5);

/// How long a challenge is accepted.
const VALID_FOR: Nanos = Nanos::from_secs(30);

/// How many times are remembered. A message from before all of them is refused.
const SEEN_MAX: usize = 65_536;

/// One clock may be faster than another by one part in so many.
const DRIFT: u64 = 1_000;

/// Why a message is refused.
pub(super) type Refusal = &'static str;

const REPEATED: Refusal = "it was sent before";
const LATE: Refusal = "it was on its way for longer than --fleet-timeout";
const UNCHALLENGED: Refusal = "it was sent before, or too long after the agent was found";
const OTHER_RUN: Refusal = "the agent has left this run";

#[derive(Default)]
pub(super) struct Replays {
    challenges: VecDeque<Challenge>,
    run: Option<Run>,
}

struct Challenge {
    text: String,
    issued: Nanos,
    seen: Seen,
}

struct Run {
    id: String,
    timeout: Nanos,
    /// When the request to join was sent.
    since: Nanos,
    /// When the fastest message was sent, and when it came.
    fastest: (Nanos, Nanos),
    seen: Seen,
}

#[derive(Default)]
struct Seen(BTreeSet<Nanos>);

impl Replays {
    /// The challenge for a controller that looks for agents.
    pub(super) fn challenge(&mut self, now: Nanos) -> io::Result<String> {
        self.challenges.retain(|one| now < one.issued + VALID_FOR);
        if let Some(last) = self.challenges.back().filter(|last| now < last.issued + ISSUED_FOR) {
            return Ok(last.text.clone());
        }
        let text = new_id()?;
        let seen = Seen::default();
        self.challenges.push_back(Challenge { text: text.clone(), issued: now, seen });
        Ok(text)
    }

    /// Accepts a request once. `sent` is on the controller's clock, `now` on this host's.
    pub(super) fn request(
        &mut self,
        run: &str,
        asked: &RequestBody,
        sent: Nanos,
        now: Nanos,
    ) -> Result<(), Refusal> {
        let (RequestBody::Find { challenge, .. } | RequestBody::Join { challenge, .. }) = asked
        else {
            return self.in_run(run, sent, now);
        };
        let mut valid = self.challenges.iter_mut().filter(|one| now < one.issued + VALID_FOR);
        valid.find(|one| one.text == *challenge).ok_or(UNCHALLENGED)?.seen.add(sent)?;
        if let RequestBody::Join { timeout, .. } = *asked {
            self.challenges.clear();
            let (id, seen) = (run.to_owned(), Seen::default());
            self.run = Some(Run { id, timeout, since: sent, fastest: (sent, now), seen });
        }
        Ok(())
    }

    /// Accepts a message of the run that was joined last, once.
    pub(super) fn in_run(&mut self, id: &str, sent: Nanos, now: Nanos) -> Result<(), Refusal> {
        let run = self.run.as_mut().filter(|run| run.id == id).ok_or(OTHER_RUN)?;
        if sent <= run.since {
            return Err(REPEATED);
        }
        let here = now.saturating_sub(run.fastest.1).0;
        let there = i128::from(sent.0) - i128::from(run.fastest.0.0);
        let late = i128::from(here - here / DRIFT) - there;
        if late > i128::from(run.timeout.0) {
            return Err(LATE);
        }
        run.seen.add(sent)?;
        if late < 0 {
            run.fastest = (sent, now);
        }
        Ok(())
    }
}

impl Seen {
    /// Several threads send, so messages may come in another order than that of their times.
    fn add(&mut self, sent: Nanos) -> Result<(), Refusal> {
        let is_new = self.0.insert(sent);
        let forgotten = if self.0.len() > SEEN_MAX { self.0.pop_first() } else { None };
        if is_new && forgotten != Some(sent) { Ok(()) } else { Err(REPEATED) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn s(seconds: u64) -> Nanos {
        Nanos::from_secs(seconds)
    }

    fn join(challenge: &str) -> RequestBody {
        RequestBody::Join { challenge: challenge.into(), timeout: s(3) }
    }

    /// The controller's clock is 9,000 s ahead.
    fn joined() -> Replays {
        let mut replays = Replays::default();
        let challenge = replays.challenge(s(1)).expect("a challenge");
        assert_eq!(replays.request("a", &join(&challenge), s(9_001), s(1)), Ok(()));
        replays
    }

    #[test]
    fn a_challenge_expires_and_serves_for_one_run() {
        let mut replays = Replays::default();
        let challenge = replays.challenge(s(0)).expect("a challenge");
        assert_eq!(replays.challenge(s(1)).expect("a challenge"), challenge);
        let find = RequestBody::Find { challenge: challenge.clone(), nodes: Vec::new() };
        assert_eq!(replays.request("a", &find, s(5), s(1)), Ok(()));
        assert_eq!(replays.request("a", &find, s(5), s(1)), Err(REPEATED));
        assert_eq!(replays.request("a", &join("guessed"), s(6), s(2)), Err(UNCHALLENGED));
        assert_eq!(replays.request("a", &join(&challenge), s(6), s(30)), Err(UNCHALLENGED));
        assert_eq!(replays.request("a", &join(&challenge), s(6), s(2)), Ok(()));
        assert_eq!(replays.request("b", &join(&challenge), s(7), s(2)), Err(UNCHALLENGED));
        assert_eq!(replays.in_run("b", s(8), s(2)), Err(OTHER_RUN));
    }

    #[test]
    fn a_message_is_accepted_once_in_any_order() {
        let mut replays = joined();
        let mut take = |n: u64| replays.in_run("a", s(9_001) + Nanos(n), s(1));
        assert_eq!([2, 1, 2, 0].map(&mut take), [Ok(()), Ok(()), Err(REPEATED), Err(REPEATED)]);
        (3..SEEN_MAX as u64 + 9).for_each(|n| assert_eq!(take(n), Ok(())));
        assert_eq!([1, 50].map(take), [Err(REPEATED); 2], "also one that is forgotten");
    }

    #[test]
    fn a_run_cannot_be_stretched_but_clocks_may_drift() {
        let mut replays = joined();
        let slowly = [1, 2, 3, 4].map(|n| replays.in_run("a", s(9_001 + n), s(1 + 2 * n)));
        assert_eq!(slowly, [Ok(()), Ok(()), Ok(()), Err(LATE)]);
        let mut replays = joined();
        for hour in 1..100 {
            assert_eq!(replays.in_run("a", s(9_001 + hour * 3_599), s(1 + hour * 3_600)), Ok(()));
        }
    }
}
