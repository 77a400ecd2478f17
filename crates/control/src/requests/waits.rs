//! Clients that wait for a leader or an event.

use crate::active_rules::ActiveRules;
use crate::api::Awaited;
use crate::context::Context;
use crate::views::View;
use raftq_common::clock;
use raftq_common::time::Nanos;
use raftq_kernel::control_socket::http::Response;
use serde_json::{Value, json};

#[derive(Default)]
pub(super) struct Waits {
    /// Each call, and when it gets a response at the latest.
    waiting: Vec<(u64, Awaited, Nanos)>,
}

impl Waits {
    /// Returns a refusal if raftq cannot see what the client waits for.
    pub(super) fn wait_for(
        &mut self,
        cx: &Context<'_>,
        rules: &ActiveRules<'_>,
        id: u64,
        awaited: Awaited,
        within: Nanos,
    ) -> Option<Response> {
        let table = &cx.attached.table;
        let unseen = |what: &str, hint| {
            Some(Response::error(409, &format!("raftq cannot see {what}"), hint))
        };
        let awaited = match awaited {
            Awaited::Leader(_) if table.protocol.is_none() && !rules.nemesis.can_ask() => {
                return unseen("who leads", "give the cluster a `protocol`, or an adapter");
            }
            Awaited::Leader(Some(name)) if table.nodes.iter().all(|node| node.name != name) => {
                let why = format!("there is no node `{name}`");
                return Some(Response::error(404, &why, "GET /v1/status lists them"));
            }
            Awaited::Event(Some("election_started" | "leader_elected" | "violation"), _)
                if table.protocol.is_none() =>
            {
                return unseen("Raft messages", "give the cluster a `protocol`");
            }
            Awaited::Event(kind, None) => Awaited::Event(kind, Some(cx.events.number)),
            awaited => awaited,
        };
        self.waiting.push((id, awaited, clock::now_ns() + within));
        None
    }

    /// The calls whose wait is over, with their responses.
    pub(super) fn over(
        &mut self,
        cx: &Context<'_>,
        rules: &ActiveRules<'_>,
    ) -> Vec<(u64, Response)> {
        let (now, mut over) = (clock::now_ns(), Vec::new());
        self.waiting.retain(|(id, awaited, until)| {
            let (has_come, document) = state_of(cx, rules, awaited);
            let is_over = has_come || now >= *until;
            if is_over {
                // Messages of indistinguishable nodes are not read.
                let response = match if has_come { Ok(()) } else { cx.attached.check_senders() } {
                    Ok(()) => Response::json(200, &document),
                    Err(error) => Response::error(409, &error.message, &error.hint),
                };
                over.push((*id, response));
            }
            !is_over
        });
        over
    }
}

fn state_of(cx: &Context<'_>, rules: &ActiveRules<'_>, awaited: &Awaited) -> (bool, Value) {
    match awaited {
        Awaited::Leader(other_than) => {
            let leader = View::new(cx, rules).leader();
            let leader = leader.filter(|(name, _)| other_than.as_deref() != Some(name));
            let leader = leader.map(|(node, term)| json!({ "node": node, "term": term }));
            (leader.is_some(), json!({ "leader": leader }))
        }
        Awaited::Event(kind, after) => {
            let fits = |it: &&Value| {
                it["n"].as_u64() > *after && kind.is_none_or(|kind| it["kind"] == kind)
            };
            let events: Vec<&Value> = cx.events.numbered.iter().filter(fits).collect();
            (!events.is_empty(), json!({ "events": events }))
        }
    }
}
