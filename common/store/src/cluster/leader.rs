//! Proposals and the read index at a node that may be the leader, for others and for itself. Never forwards: one hop at most.

use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::error::{ClientWriteError, RaftError};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::env::DiskReserve;
use crate::error::Error;
use crate::raft::types::{Payload, Raft, Sealed};
use crate::state::command::Committed;

mod group_commit;

pub(crate) use crate::cluster::leader::group_commit::ProposalBatcher;

/// Result for a command that a node was asked to propose.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Proposed {
    /// Committed at this log index, with what the state machine said.
    Done {
        index: u64,
        answer: Result<Committed, Error>,
    },
    /// Certainly not proposed: the node does not lead, or was not reached.
    NotLeader(String),
    /// The node's store has stopped before it proposed anything.
    Stopped(String),
    /// Outcome unknown: the command may or may not be committed, now or later.
    Unknown(String),
    /// The leader has no room for it. Nothing was proposed.
    Full(String),
}

/// Number of entries that a state must have applied to be linearizable, or why the node cannot say.
pub(crate) type ReadIndex = Result<u64, String>;

/// Proposes commands as one entry of the log if this node leads. One outcome a command, in order.
async fn propose(
    raft: &Raft,
    reserve: &DiskReserve,
    commands: Vec<Sealed>,
    patience: Duration,
) -> Vec<Proposed> {
    let count = commands.len();
    let all = |proposed: Proposed| vec![proposed; count];
    if let Err(reason) = reserve.check() {
        return all(Proposed::Full(reason));
    }
    let (payload, logged) = Payload::new(commands).observed();
    let Ok(result) = timeout(patience, Box::pin(raft.client_write(payload))).await else {
        return all(uncommitted(patience));
    };
    // "Not the leader" can also mean: was the leader, the entry is in logs, another leader takes over. Only an entry
    // that never reached this node's log is certainly gone.
    let logged = logged.load(Ordering::Acquire);
    all(match result {
        Ok(response) if response.data.0.len() == count => {
            let index = response.log_id.index;
            let answers = response.data.0.into_iter();
            return answers
                .map(|answer| Proposed::Done { index, answer })
                .collect();
        }
        Ok(_) => Proposed::Unknown("the state machine gave no answer".into()),
        Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) if !logged => {
            Proposed::NotLeader("the node that was asked does not lead".into())
        }
        Err(RaftError::Fatal(fatal)) if !logged => Proposed::Stopped(fatal.to_string()),
        Err(error) => Proposed::Unknown(error.to_string()),
    })
}

fn uncommitted(patience: Duration) -> Proposed {
    Proposed::Unknown(format!(
        "not committed within {patience:?}; a majority may be missing"
    ))
}

/// Confirms that this node leads, and says up to where a reader has to wait.
pub(crate) async fn read_index(raft: &Raft) -> ReadIndex {
    #[cfg(feature = "mutants")]
    if crate::sim::mutants::is(crate::sim::mutants::Mutant::ReadWithoutLeadership) {
        let applied = raft.metrics().borrow().last_applied;
        return Ok(applied.map_or(0, |id| id.index + 1));
    }
    match Box::pin(raft.get_read_log_id()).await {
        Ok((log_id, _)) => Ok(log_id.map_or(0, |id| id.index + 1)),
        Err(error) => Err(error.to_string()),
    }
}
