//! Changes the members, transfers leadership and compacts the log.
//!
//! Each request is safe to repeat. A change of members commits an entry even if nothing is left to
//! change, so that a deposed leader cannot report success. That also ends a joint configuration.

use std::time::Duration;

use openraft::type_config::alias::StoredMembershipOf;
use openraft::{BasicNode, ChangeMembers, Precondition};
use serde::Deserialize;
use tokio::time::sleep;

use crate::http::Server;
use crate::id::Id;
use crate::{Error, Types};

type Members = StoredMembershipOf<Types>;

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(tag = "do", rename_all = "snake_case")]
pub(crate) enum Admin {
    Add { node: u64 },
    AddLearner { node: u64 },
    Promote { node: u64 },
    Remove { node: u64 },
    Transfer { node: u64 },
    Compact,
}

impl Admin {
    pub(crate) async fn run(self, server: &Server) -> Result<(), Error> {
        let members = server.metrics().membership_config;
        let voter = |node| members.voter_ids().find(|id| id.node == node);
        match self {
            Self::Add { node } => promote(server, add_learner(server, &members, node).await?).await,
            Self::AddLearner { node } => add_learner(server, &members, node).await.map(drop),
            Self::Promote { node } => {
                promote(server, Id::find(&members, node).ok_or("the node is not a member")?).await
            }
            Self::Remove { node } => {
                let ids = Id::find(&members, node).into_iter().collect();
                let removal = match voter(node) {
                    Some(_) => ChangeMembers::RemoveVoters(ids),
                    None => ChangeMembers::RemoveNodes(ids),
                };
                change(server, &members, removal).await
            }
            Self::Transfer { node } => {
                let id = voter(node).ok_or("the node is not a voter")?;
                if id != server.id {
                    server.raft.trigger().transfer_leader(id).await?;
                }
                Ok(())
            }
            Self::Compact => compact(server).await,
        }
    }
}

async fn add_learner(server: &Server, members: &Members, node: u64) -> Result<Id, Error> {
    let address = server.peers.get(&node).ok_or("the node is not in --members")?;
    let id = Id::find(members, node).unwrap_or_else(|| Id::after(members, node));
    let nodes = [(id, BasicNode::new(address))].into();
    change(server, members, ChangeMembers::AddNodes(nodes)).await?;
    Ok(id)
}

async fn promote(server: &Server, id: Id) -> Result<(), Error> {
    server.raft.change_membership(ChangeMembers::AddVoterIds([id].into()), false).await?;
    Ok(())
}

/// Fails unless `members` are still the current ones.
async fn change(
    server: &Server,
    members: &Members,
    change: ChangeMembers<Id, BasicNode>,
) -> Result<(), Error> {
    let unchanged = Precondition::LastMembershipLogId { last_membership_log_id: *members.log_id() };
    server.raft.change_membership_if(change, false, [unchanged]).await?;
    Ok(())
}

/// Returns when the snapshot is durable. A leader delays the purge while it sends those entries.
async fn compact(server: &Server) -> Result<(), Error> {
    let Some(applied) = server.machine.applied().last_log_id else { return Ok(()) };
    // openraft ignores the trigger while it builds an earlier snapshot.
    while server.metrics().snapshot < Some(applied) {
        server.raft.trigger().snapshot().await?;
        sleep(Duration::from_millis(50)).await;
    }
    Ok(server.raft.trigger().purge_log(applied.index).await?)
}
