//! A new key for everything that is written from now on.
//!
//! The leader does it, and holds off changes of members meanwhile: so it knows of every node that must have the key, and
//! of none too few. Nobody uses a key before all have it.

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
use crate::handle::forward::peer;
use crate::handle::{Inner, Store};
use crate::raft::types::{Peer, Vote};

/// Time limit for a node to learn a key, or to change to it.
const ANSWER: Duration = Duration::from_secs(3);

/// Why the store goes on with the key that it has.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum KeyRotationError {
    /// Nodes that cannot take a key now, and why. Asking again changes nothing until somebody has seen to them.
    #[error(
        "the key is not changed: every node has to take the new one, and {0}; start that node, or remove it with `torii global members remove NAME`, then rotate again"
    )]
    Missing(String),
    /// No leader did it; see [`Error`].
    #[error(transparent)]
    Store(#[from] Error),
}

/// Order to a node about its keys.
enum Order {
    /// Learn this key, but go on with the one in use.
    Learn(StoreKeys),
    /// Encrypt with this key from now on.
    Use(u64),
}

impl Order {
    fn call(&self) -> PeerRpc {
        match self {
            Self::Learn(keys) => PeerRpc::LearnKeys(keys.to_text()),
            Self::Use(number) => PeerRpc::PreferKey(*number),
        }
    }

    /// Carries out the order here, as a peer does it.
    fn follow(&self, own: &StoreKeys) -> Result<(), String> {
        match self {
            Self::Learn(keys) => own.take_over(&keys.to_text()),
            Self::Use(number) => own.use_from_now_on(*number),
        }
    }
}

/// Vote of the leader, and the members. A rotation is for one reign.
#[derive(Clone, Debug, PartialEq)]
struct Reign {
    vote: Vote,
    nodes: BTreeMap<u64, Peer>,
}

/// The key that was handed out by a rotation that did not come to its end: the next one takes it, and makes no other. One
/// for other members, or in place of another key, is a new one: somebody may know the old one who should not.
#[derive(Debug, Default)]
pub(super) struct PendingKeyRotation(Mutex<Option<(Occasion, StoreKeys)>>);

/// The key in use, and the members.
type Occasion = (u64, Vec<u64>);

impl PendingKeyRotation {
    fn key(&self, occasion: Occasion) -> StoreKeys {
        let mut begun = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match &*begun {
            Some((then, key)) if *then == occasion => key.clone(),
            _ => begun.insert((occasion, StoreKeys::generate())).1.clone(),
        }
    }
}

impl Store {
    /// Makes a key, gives it to every node, and then has every node encrypt with it. What is on the disks goes over to it
    /// as snapshots and log are replaced. The old keys stay known: older backups may need them. Any node can be asked.
    ///
    /// # Errors
    /// See [`KeyRotationError`]. No key was made then; or all nodes know the new one, some use it already, and the next rotation
    /// goes on with it.
    pub async fn rotate_keys(&self) -> Result<u64, KeyRotationError> {
        let inner = &self.inner;
        let deadline = tokio::time::Instant::now() + inner.patience;
        let leader = inner.leader(deadline).await?;
        if leader.id == inner.node {
            return self.rotate().await;
        }
        let peer = peer(&leader);
        let answer = inner.peers.call(leader.id, &peer, PeerRpc::RotateKeys);
        let answer = timeout_at(deadline, answer)
            .await
            .map_err(|_| Error::Unknown(format!("{} did not answer in time", leader.name)))?;
        match answer.and_then(|answer| decode(&peer, &answer)) {
            Ok(rotated) => rotated,
            Err(error @ (RpcError::NotSent { .. } | RpcError::Refused { .. })) => {
                Err(inner.stopped_or_retry(&error.to_string()).into())
            }
            Err(error @ RpcError::Lost { .. }) => Err(Error::Unknown(error.to_string()).into()),
        }
    }

    /// The numbers of the keys that this node knows; the first is in use.
    pub fn keys(&self) -> Vec<u64> {
        self.inner.keys.numbers()
    }

    /// Rotates the keys as [`Store::rotate_keys`] does, at the leader.
    pub(super) async fn rotate(&self) -> Result<u64, KeyRotationError> {
        let _alone = self.alone().await?;
        let reign = self.reign().await?;
        let in_use = self.in_use();
        // Whoever can note again which key is in use can take a new one.
        self.tell_all(&reign, &Order::Use(in_use)).await?;
        let nodes = reign.nodes.keys().copied().collect();
        let fresh = self.inner.begun.key((in_use, nodes));
        let number = fresh.numbers().first().copied().unwrap_or_default();
        self.tell_all(&reign, &Order::Learn(fresh)).await?;
        // Another leader could have taken in a node that does not have the key. One that comes after this has it.
        if self.reign().await? != reign {
            return Err(self.inner.stopped_or_retry("another node leads now").into());
        }
        self.tell_all(&reign, &Order::Use(number)).await?;
        Ok(number)
    }

    /// Gives a node that is to become a member all keys: it gets entries next, which it has to read.
    pub(super) async fn give_keys(&self, member: &Member) -> Result<(), Error> {
        let keys = self.inner.keys.clone();
        let nodes = BTreeMap::from([(member.id, Peer::from(member))]);
        for order in [Order::Learn(keys), Order::Use(self.in_use())] {
            if let Some(reason) = self.not_done(&nodes, &order).await {
                return Err(self.inner.stopped_or_retry(&format!(
                    "{reason}, and needs the keys of the store before it can be a member"
                )));
            }
        }
        Ok(())
    }

    /// Number of the key in use. There is always one.
    fn in_use(&self) -> u64 {
        self.keys().first().copied().unwrap_or_default()
    }

    /// Reads the reign of this node; asks a majority first whether it still leads.
    async fn reign(&self) -> Result<Reign, Error> {
        let confirmed = timeout(self.inner.patience, leader::read_index(&self.inner.raft)).await;
        let failed = |reason: &str| self.inner.stopped_or_retry(reason);
        confirmed
            .map_err(|_| failed("a majority of nodes may be missing"))?
            .map_err(|reason| failed(&reason))?;
        let reign = self.inner.raft.with_raft_state(|state| {
            let membership = state.membership_state.effective().membership();
            let nodes = membership.nodes().map(|(id, peer)| (*id, peer.clone()));
            Reign {
                vote: *state.vote_ref(),
                nodes: nodes.collect(),
            }
        });
        reign
            .await
            .map_err(|fatal| Error::Stopped(fatal.to_string()))
    }

    async fn tell_all(&self, reign: &Reign, order: &Order) -> Result<(), KeyRotationError> {
        match self.not_done(&reign.nodes, order).await {
            None => Ok(()),
            Some(reason) => Err(KeyRotationError::Missing(reason)),
        }
    }

    /// Gives the nodes an order, and returns which have not done it, and why; `None`: all have. This node does it last, and
    /// only if all others have: until then the next rotation is a continuation of this one.
    async fn not_done(&self, nodes: &BTreeMap<u64, Peer>, order: &Order) -> Option<String> {
        let Inner {
            node, peers, keys, ..
        } = &*self.inner;
        let others = || nodes.iter().filter(|(id, _)| *id != node);
        let done: BTreeMap<u64, Result<(), String>> =
            peers.ask(others(), &order.call(), ANSWER, |_| false).await;
        let reasons = others().filter_map(|(id, peer)| match done.get(id) {
            Some(Ok(())) => None,
            Some(Err(reason)) => Some(format!("{}: {reason}", peer.name)),
            None => Some(format!("{} does not answer", peer.name)),
        });
        let mut reasons: Vec<String> = reasons.collect();
        if reasons.is_empty()
            && let Some(this) = nodes.get(node)
            && let Err(reason) = order.follow(keys)
        {
            reasons.push(format!("{}: {reason}", this.name));
        }
        (!reasons.is_empty()).then(|| reasons.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_was_handed_out_in_vain_is_taken_again_for_the_same_members_only() {
        let begun = PendingKeyRotation::default();
        let key = |in_use, nodes: &[u64]| begun.key((in_use, nodes.to_vec())).numbers();
        let first = key(1, &[1, 2, 3]);
        assert_eq!(key(1, &[1, 2, 3]), first);
        let without_one = key(1, &[1, 2]);
        assert_ne!(without_one, first);
        assert_eq!(key(1, &[1, 2]), without_one);
        assert_ne!(
            key(2, &[1, 2]),
            without_one,
            "another rotation was finished"
        );
    }
}
