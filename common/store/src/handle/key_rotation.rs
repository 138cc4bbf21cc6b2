//! Rotates the encryption key used for new data.
//!
//! The leader runs the rotation and blocks membership changes meanwhile, so it knows every node
//! that needs the key. No node uses a key until all nodes have it.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{timeout, timeout_at};

use crate::cluster::leader;
use crate::cluster::members::Member;
use crate::cluster::peer::client::decode;
use crate::cluster::peer::rpc::{PeerRpc, RpcError};
use crate::disk::encryption::StoreKeys;
use crate::error::Error;
use crate::handle::forward::to_peer;
use crate::handle::{Inner, Store};
use crate::raft::types::{Peer, Vote};

/// Timeout for a node to add or activate a key.
const KEY_RPC_TIMEOUT: Duration = Duration::from_secs(3);

/// Failure to rotate the encryption key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum KeyRotationError {
    /// Lists the nodes that cannot accept a key, with the cause. Retrying does not help until an
    /// operator fixes or removes them.
    #[error(
        "failed to rotate the key because every node must receive the new one: {0}; start that node or remove it with `torii global members remove NAME`, then rotate again"
    )]
    NodesUnavailable(String),
    /// No leader could run the rotation. See [`Error`].
    #[error(transparent)]
    Store(#[from] Error),
}

/// Key operation that the leader requests from a node.
enum KeyOp {
    /// Add these keys, but keep using the active key.
    Add(StoreKeys),
    /// Encrypt with this key from now on.
    Activate(u64),
}

impl KeyOp {
    fn to_rpc(&self) -> PeerRpc {
        match self {
            Self::Add(keys) => PeerRpc::AddKeys(keys.to_text()),
            Self::Activate(id) => PeerRpc::ActivateKey(*id),
        }
    }

    /// Applies the operation to the local keys, as a peer would.
    fn apply(&self, local: &StoreKeys) -> Result<(), String> {
        match self {
            Self::Add(keys) => local.import_and_persist(&keys.to_text()),
            Self::Activate(id) => local.activate_and_persist(*id),
        }
    }
}

/// The leader's vote and the members. A rotation is valid only while both are unchanged.
#[derive(Clone, Debug, PartialEq)]
struct Leadership {
    vote: Vote,
    nodes: BTreeMap<u64, Peer>,
}

/// Key distributed by an unfinished rotation, which the next rotation reuses.
///
/// If the members or the active key have changed, a new key is generated instead, because a party
/// that should no longer have access may know the pending one.
#[derive(Debug, Default)]
pub(super) struct PendingKeyRotation(Mutex<Option<(RotationContext, StoreKeys)>>);

/// Active key ID and member IDs.
type RotationContext = (u64, Vec<u64>);

impl PendingKeyRotation {
    fn get_or_generate(&self, context: RotationContext) -> StoreKeys {
        let mut pending = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match &*pending {
            Some((pending_context, key)) if *pending_context == context => key.clone(),
            _ => pending.insert((context, StoreKeys::generate())).1.clone(),
        }
    }
}

impl Store {
    /// Generates a key, distributes it to all nodes, and then activates it on all nodes. Returns
    /// the new key's ID. May be called on any node.
    ///
    /// Data on disk is re-encrypted as snapshots and log entries are replaced. Old keys are
    /// retained because older backups may need them.
    ///
    /// # Errors
    /// See [`KeyRotationError`]. Either no key was generated, or all nodes have the new key, some
    /// may already use it, and the next rotation resumes with it.
    pub async fn rotate_keys(&self) -> Result<u64, KeyRotationError> {
        let inner = &self.inner;
        let deadline = tokio::time::Instant::now() + inner.request_timeout;
        let leader = inner.wait_for_leader(deadline).await?;
        if leader.id == inner.local_id {
            return self.rotate_keys_as_leader().await;
        }
        let peer = to_peer(&leader);
        let response = inner.peers.call(leader.id, &peer, PeerRpc::RotateKeys);
        let response = timeout_at(deadline, response)
            .await
            .map_err(|_| Error::Unknown(format!("timed out waiting for {}", leader.name)))?;
        match response.and_then(|response| decode(&peer, &response)) {
            Ok(rotated) => rotated,
            Err(error @ (RpcError::NotSent { .. } | RpcError::Rejected { .. })) => {
                Err(inner.stopped_or_retry(&error.to_string()).into())
            }
            Err(error @ RpcError::NoResponse { .. }) => {
                Err(Error::Unknown(error.to_string()).into())
            }
        }
    }

    /// Returns the IDs of this node's keys, with the active key first.
    pub fn key_ids(&self) -> Vec<u64> {
        self.inner.keys.ids()
    }

    /// Runs [`Store::rotate_keys`] on the leader.
    pub(super) async fn rotate_keys_as_leader(&self) -> Result<u64, KeyRotationError> {
        let _guard = self.lock_reconfig().await?;
        let leadership = self.confirm_leadership().await?;
        let active_key = self.active_key_id();
        // Dry run: a node that can persist the current active key can also accept a new one.
        self.apply_on_all(&leadership, &KeyOp::Activate(active_key))
            .await?;
        let nodes = leadership.nodes.keys().copied().collect();
        let new_key = self
            .inner
            .pending_rotation
            .get_or_generate((active_key, nodes));
        let id = new_key.ids().first().copied().unwrap_or_default();
        self.apply_on_all(&leadership, &KeyOp::Add(new_key)).await?;
        // Another leader could have added a node that lacks the key. Any later leader has the key.
        if self.confirm_leadership().await? != leadership {
            return Err(self.inner.stopped_or_retry("the leader changed").into());
        }
        self.apply_on_all(&leadership, &KeyOp::Activate(id)).await?;
        Ok(id)
    }

    /// Sends all keys to a joining node, which needs them to decrypt log entries.
    pub(super) async fn send_keys(&self, member: &Member) -> Result<(), Error> {
        let keys = self.inner.keys.clone();
        let nodes = BTreeMap::from([(member.id, Peer::from(member))]);
        for op in [KeyOp::Add(keys), KeyOp::Activate(self.active_key_id())] {
            if let Some(reason) = self.try_apply(&nodes, &op).await {
                return Err(self.inner.stopped_or_retry(&format!(
                    "{reason}; it must receive the store's encryption keys before it can join"
                )));
            }
        }
        Ok(())
    }

    /// Returns the ID of the active key, which always exists.
    fn active_key_id(&self) -> u64 {
        self.key_ids().first().copied().unwrap_or_default()
    }

    /// Confirms leadership with a quorum, then returns the current vote and members.
    async fn confirm_leadership(&self) -> Result<Leadership, Error> {
        let confirmed = timeout(
            self.inner.request_timeout,
            leader::read_index(&self.inner.raft),
        )
        .await;
        let failed = |reason: &str| self.inner.stopped_or_retry(reason);
        confirmed
            .map_err(|_| failed("the cluster may have lost its quorum"))?
            .map_err(|reason| failed(&reason))?;
        let leadership = self.inner.raft.with_raft_state(|state| {
            let membership = state.membership_state.effective().membership();
            let nodes = membership.nodes().map(|(id, peer)| (*id, peer.clone()));
            Leadership {
                vote: *state.vote_ref(),
                nodes: nodes.collect(),
            }
        });
        leadership
            .await
            .map_err(|fatal| Error::Stopped(fatal.to_string()))
    }

    async fn apply_on_all(
        &self,
        leadership: &Leadership,
        op: &KeyOp,
    ) -> Result<(), KeyRotationError> {
        match self.try_apply(&leadership.nodes, op).await {
            None => Ok(()),
            Some(reason) => Err(KeyRotationError::NodesUnavailable(reason)),
        }
    }

    /// Applies `op` on `nodes`. Returns a description of the failures, or `None` if all succeeded.
    ///
    /// This node goes last, and only if all others succeeded. Until then, the next rotation resumes
    /// this one.
    async fn try_apply(&self, nodes: &BTreeMap<u64, Peer>, op: &KeyOp) -> Option<String> {
        let Inner {
            local_id,
            peers,
            keys,
            ..
        } = &*self.inner;
        let others = || nodes.iter().filter(|(id, _)| *id != local_id);
        let results: BTreeMap<u64, Result<(), String>> = peers
            .broadcast(others(), &op.to_rpc(), KEY_RPC_TIMEOUT, |_| false)
            .await;
        let mut reasons: Vec<String> = others()
            .filter_map(|(id, peer)| match results.get(id) {
                Some(Ok(())) => None,
                Some(Err(reason)) => Some(format!("{}: {reason}", peer.name)),
                None => Some(format!("{} is not responding", peer.name)),
            })
            .collect();
        if reasons.is_empty()
            && let Some(local) = nodes.get(local_id)
            && let Err(reason) = op.apply(keys)
        {
            reasons.push(format!("{}: {reason}", local.name));
        }
        (!reasons.is_empty()).then(|| reasons.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pending_key_is_reused_only_for_same_members_and_active_key() {
        let pending = PendingKeyRotation::default();
        let key =
            |active_key, nodes: &[u64]| pending.get_or_generate((active_key, nodes.to_vec())).ids();
        let first = key(1, &[1, 2, 3]);
        assert_eq!(key(1, &[1, 2, 3]), first);
        let without_one = key(1, &[1, 2]);
        assert_ne!(without_one, first);
        assert_eq!(key(1, &[1, 2]), without_one);
        assert_ne!(key(2, &[1, 2]), without_one, "the active key has changed");
    }
}
