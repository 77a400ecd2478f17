//! The messages that faults aim at, and how each of them is provoked.
//!
//! Without a protocol an aim is a packet with data, on a link and at a time where such a message is
//! likely.

use super::reach::SNAPSHOT;
use super::script::{Open, Script};
use crate::wire::Kind;
use serde_json::{Value, json};

/// A message that a fault aims at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Aim {
    Of(Kind),
    /// A response that refuses entries.
    Refusal,
    /// Whatever is sent for a read.
    Read,
}

/// An episode that has stopped at a message, which `sender` sends to `receiver`.
pub(super) struct Stopped {
    /// The conditions that the message meets.
    pub(super) such: Value,
    /// The fault that has provoked it, if it is still in force.
    pub(super) cause: Option<Open>,
}

/// Without a protocol, a packet with more bytes than this is taken for a snapshot.
const LARGE: &str = ">1000";

impl Aim {
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Of(kind) => kind.word(),
            Self::Refusal => "refusal",
            Self::Read => "read",
        }
    }

    /// Its conditions in `where`. `None` if the cluster sends no such message.
    fn conditions(self, script: &Script<'_>) -> Option<Value> {
        use Kind::{
            Append, AppendResponse, Other, Snapshot, TimeoutNow, VoteRequest, VoteResponse,
        };
        let has = |kind| script.stage.kinds.as_ref().is_some_and(|all| all.contains(&kind));
        let is_usual = |kind| matches!(kind, VoteRequest | VoteResponse | Append | AppendResponse);
        Some(match (self, &script.stage.kinds) {
            (Self::Of(Snapshot), _) if !has(Snapshot) => json!({ "payload": LARGE }),
            (Self::Of(kind), None) if is_usual(kind) => json!({ "payload": ">0" }),
            (_, None) => return None,
            (Self::Of(Append), _) => json!({ "message": Append.word(), "entries": ">0" }),
            (Self::Of(kind @ (VoteResponse | AppendResponse)), _) => {
                json!({ "message": kind.word(), "granted": true })
            }
            (Self::Of(kind), _) if has(kind) || is_usual(kind) || kind == TimeoutNow => {
                json!({ "message": kind.word() })
            }
            (Self::Refusal, _) => json!({ "message": AppendResponse.word(), "granted": false }),
            (Self::Read, _) if has(Kind::Heartbeat) && has(Other) => json!({ "for_read": true }),
            (Self::Of(_) | Self::Read, _) => return None,
        })
    }

    /// Adds the steps that provoke the message, and the one that waits for it.
    pub(super) fn stop_at(self, script: &mut Script<'_>) -> Stopped {
        let kills = script.chance(0.4);
        self.stop_after(script, kills)
    }

    /// The same. If it takes an election, the leader is killed for that, or else cut off.
    pub(super) fn stop_after(self, script: &mut Script<'_>, kills: bool) -> Stopped {
        script.wake();
        let such = self.conditions(script);
        script.require(such.is_some() && script.stage.nodes > 1);
        let (such, is_blind) = (such.unwrap_or(json!({})), script.stage.kinds.is_none());
        let (mut until, mut cause, mut nth) = (such.clone(), None, 1);
        match self {
            Self::Of(
                kind @ (Kind::VoteRequest
                | Kind::VoteResponse
                | Kind::PreVoteRequest
                | Kind::PreVoteResponse),
            ) => {
                let leader = script.name("leader");
                // Followers have nothing to say to each other until an election begins.
                let others = script.name("rest");
                until["between"] = json!([others, others]);
                if is_blind && kind == Kind::VoteResponse {
                    nth = script.stage.nodes.saturating_sub(2) + 1;
                }
                cause = Some(depose(script, &leader, kills));
            }
            Self::Of(Kind::Snapshot | Kind::SnapshotResponse) => {
                let behind = leave_behind(script, |_| ());
                until[if self == Self::Of(Kind::Snapshot) { "to" } else { "from" }] = behind.into();
            }
            // A new leader takes all logs to be as long as its own.
            Self::Refusal if script.spare() < 2 && script.allows("kill") => {
                let away = script.isolate("random follower");
                script.pause(0.1, 0.3);
                script.lasting(json!({ "node": "leader", "do": "kill" }), 0.05, 0.05);
                script.end([away]);
                script.is_starting = true;
            }
            Self::Refusal => {
                let rule = script.isolation("random follower");
                script.lasting(rule, 0.2, 0.5);
                cause = Some(script.isolate("leader"));
            }
            Self::Of(Kind::TimeoutNow) => hand_over(script, "random follower"),
            Self::Of(kind) => {
                until[if kind.is_leaders() { "from" } else { "to" }] = "leader".into();
                nth = script.rng.u64(1..6);
            }
            Self::Read => nth = script.rng.u64(1..6),
        }
        if nth > 1 {
            until["every_nth"] = nth.into();
        }
        script.wait_for(until);
        Stopped { such, cause }
    }
}

/// Takes the leader away, so that the others elect one.
fn depose(script: &mut Script<'_>, leader: &str, kills: bool) -> Open {
    if script.allows("cut") && !(kills && script.allows("kill")) {
        return script.isolate(leader);
    }
    script.begin("kill", json!({ "node": leader, "do": "kill" }))
}

/// Cuts a follower off until the leader's log no longer has what it needs, and then does something
/// else before it returns. Returns its name.
pub(super) fn leave_behind(script: &mut Script<'_>, meanwhile: fn(&mut Script<'_>)) -> String {
    let behind = script.name("random follower");
    let cut = script.isolate(behind.as_str());
    let stretch = f64::from(script.stage.stretch(SNAPSHOT).max(1));
    if script.allows("compact") {
        script.pause(0.4 * stretch, 0.6 * stretch);
        script.step(json!({ "node": "leader", "do": "compact" }));
        script.pause(0.1, 0.1);
    } else {
        script.pause(1.5 * stretch, 3.0 * stretch);
    }
    meanwhile(script);
    script.end([cut]);
    behind
}

/// Asks the leader to hand over to a node.
pub(super) fn hand_over(script: &mut Script<'_>, to: &str) {
    script.uses("transfer");
    script.step(json!({ "node": to, "do": "transfer", "via": "leader" }));
}
