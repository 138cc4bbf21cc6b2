//! Leader-side handling of proposals and ReadIndex requests, both local and forwarded. Never
//! forwards again, so a request takes at most one hop.

use std::time::Duration;

use openraft::ReadPolicy;
use openraft::errors::{ClientWriteError, RaftError};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::disk::monitor::DiskMonitor;
use crate::error::Error;
use crate::raft::types::{EncryptedCommand, Payload, Raft};
use crate::state::command::Committed;

mod group_commit;

pub(crate) use crate::cluster::leader::group_commit::ProposalBatcher;

/// Result of asking a node to propose a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ProposeResult {
    /// Committed at this log index, with the state machine's result.
    Done {
        index: u64,
        result: Result<Committed, Error>,
    },
    /// Definitely not proposed: the node is not the leader or was unreachable.
    NotLeader(String),
    /// The node's store stopped before proposing the command.
    Stopped(String),
    /// The command may have been committed, or may still be.
    Unknown(String),
    /// Not proposed because the leader's disk is full or stalled.
    DiskFull(String),
}

/// Number of entries that a node must apply before a read is linearizable, or an error message.
pub(crate) type ReadIndex = Result<u64, String>;

/// Proposes `commands` as one log entry if this node is the leader. Returns one result per command,
/// in order.
async fn propose(
    raft: &Raft,
    disk: &DiskMonitor,
    commands: Vec<EncryptedCommand>,
    time_limit: Duration,
) -> Vec<ProposeResult> {
    let count = commands.len();
    let for_all = |proposed: ProposeResult| vec![proposed; count];
    if let Err(reason) = disk.check() {
        return for_all(ProposeResult::DiskFull(reason));
    }
    let payload = Payload::new(commands);
    let Ok(result) = timeout(time_limit, Box::pin(raft.client_write(payload))).await else {
        return for_all(commit_timed_out(time_limit));
    };
    for_all(match result {
        Ok(response) if response.data.0.len() == count => {
            let index = response.log_id.index;
            return response
                .data
                .0
                .into_iter()
                .map(|result| ProposeResult::Done { index, result })
                .collect();
        }
        Ok(_) => ProposeResult::Unknown("the state machine returned no result".into()),
        // An entry that reached the log fails with `LogEntryDiscarded` instead.
        Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => ProposeResult::NotLeader(
            "the contacted node is not the leader, or has lost its quorum".into(),
        ),
        Err(error) => ProposeResult::Unknown(error.to_string()),
    })
}

fn commit_timed_out(time_limit: Duration) -> ProposeResult {
    ProposeResult::Unknown(format!(
        "not committed within {time_limit:?}; the cluster may have lost its quorum"
    ))
}

/// Confirms leadership with a quorum and returns the read index.
pub(crate) async fn read_index(raft: &Raft) -> ReadIndex {
    match Box::pin(raft.get_read_linearizer(ReadPolicy::ReadIndex)).await {
        Ok(linearizer) => Ok(linearizer.read_log_id().index() + 1),
        Err(error) => Err(error.to_string()),
    }
}
