//! Serialized forms of openraft's types, on disk and between peers.
//!
//! openraft is built without serde, so a new release of it cannot change a format. The encoding is
//! positional: never reorder fields or variants.

use std::collections::{BTreeMap, BTreeSet};

use openraft::EntryPayload;
use openraft::raft::{
    AppendEntriesRequest, AppendError, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::raft::types::{
    AppendResult, Entry, LogId, NO_NODE, Payload, Peer, RaftMembership, SnapshotMeta,
    StoredMembership, Types, Vote, log_id,
};

/// An openraft type that has a serialized form.
pub(crate) trait Storable: Sized {
    /// The serialized form.
    type Form: Serialize + DeserializeOwned;

    /// Converts the value to its serialized form.
    fn to_form(&self) -> Self::Form;

    /// Converts the serialized form back.
    ///
    /// # Errors
    /// Returns the reason if the form describes no valid value.
    fn from_form(form: Self::Form) -> Result<Self, String>;
}

/// Makes a [`Storable`] serializable. For a field, use `#[serde(with = "stored")]` instead.
#[derive(Debug)]
pub(crate) struct Stored<T>(pub(crate) T);

/// Serializes a field in its serialized form.
pub(crate) fn serialize<T: Storable, S: Serializer>(value: &T, to: S) -> Result<S::Ok, S::Error> {
    value.to_form().serialize(to)
}

/// Deserializes a field from its serialized form.
pub(crate) fn deserialize<'de, T: Storable, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    T::from_form(T::Form::deserialize(from)?).map_err(D::Error::custom)
}

impl<'de, T: Storable> Deserialize<'de> for Stored<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        deserialize(from).map(Self)
    }
}

impl<T: Storable> Serialize for Stored<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        serialize(&self.0, to)
    }
}

impl<T: Storable> Storable for Option<T> {
    type Form = Option<T::Form>;

    fn to_form(&self) -> Self::Form {
        self.as_ref().map(T::to_form)
    }

    fn from_form(form: Self::Form) -> Result<Self, String> {
        form.map(T::from_form).transpose()
    }
}

impl Storable for Vote {
    /// Term, candidate, and whether the candidate was elected.
    type Form = (u64, u64, bool);

    fn to_form(&self) -> Self::Form {
        (self.leader_id.term, self.leader_id.node_id, self.committed)
    }

    fn from_form((term, node, committed): Self::Form) -> Result<Self, String> {
        Ok(Self {
            committed,
            ..Self::new(term, node)
        })
    }
}

impl Storable for LogId {
    /// Term, leader and index.
    type Form = (u64, u64, u64);

    fn to_form(&self) -> Self::Form {
        (self.leader_id.term, self.leader_id.node_id, self.index)
    }

    fn from_form((term, leader, index): Self::Form) -> Result<Self, String> {
        Ok(log_id(term, leader, index))
    }
}

impl Storable for RaftMembership {
    /// Voter sets and all nodes.
    type Form = (Vec<BTreeSet<u64>>, BTreeMap<u64, Peer>);

    fn to_form(&self) -> Self::Form {
        let nodes = self.nodes().map(|(id, peer)| (*id, peer.clone()));
        (self.get_joint_config().clone(), nodes.collect())
    }

    fn from_form((voters, nodes): Self::Form) -> Result<Self, String> {
        if voters.is_empty() && nodes.is_empty() {
            return Ok(Self::default());
        }
        Self::new(voters, nodes).map_err(|error| error.to_string())
    }
}

impl Storable for StoredMembership {
    type Form = (Stored<Option<LogId>>, Stored<RaftMembership>);

    fn to_form(&self) -> Self::Form {
        (Stored(*self.log_id()), Stored(self.membership().clone()))
    }

    fn from_form((log_id, membership): Self::Form) -> Result<Self, String> {
        Ok(Self::new(log_id.0, membership.0))
    }
}

impl Storable for SnapshotMeta {
    type Form = (Stored<Option<LogId>>, Stored<StoredMembership>);

    fn to_form(&self) -> Self::Form {
        (
            Stored(self.last_log_id),
            Stored(self.last_membership.clone()),
        )
    }

    fn from_form((last, membership): Self::Form) -> Result<Self, String> {
        Ok(Self {
            last_log_id: last.0,
            last_membership: membership.0,
        })
    }
}

/// Serialized payload of a log entry.
#[derive(Serialize, Deserialize)]
pub(crate) enum PayloadForm {
    Blank,
    Normal(Payload),
    Membership(Stored<RaftMembership>),
}

impl Storable for Entry {
    type Form = (Stored<LogId>, PayloadForm);

    fn to_form(&self) -> Self::Form {
        let payload = match &self.payload {
            EntryPayload::Blank => PayloadForm::Blank,
            EntryPayload::Normal(payload) => PayloadForm::Normal(payload.clone()),
            EntryPayload::Membership(members) => PayloadForm::Membership(Stored(members.clone())),
        };
        (Stored(self.log_id), payload)
    }

    fn from_form((Stored(log_id), payload): Self::Form) -> Result<Self, String> {
        let payload = match payload {
            PayloadForm::Blank => EntryPayload::Blank,
            PayloadForm::Normal(payload) => EntryPayload::Normal(payload),
            PayloadForm::Membership(members) => EntryPayload::Membership(members.0),
        };
        Ok(Self { log_id, payload })
    }
}

impl Storable for AppendEntriesRequest<Types> {
    /// The leader's vote, the previous entry, the last committed entry, and the entries.
    type Form = (
        Stored<Vote>,
        Stored<Option<LogId>>,
        Stored<Option<LogId>>,
        Vec<<Entry as Storable>::Form>,
    );

    fn to_form(&self) -> Self::Form {
        (
            Stored(self.vote),
            Stored(self.prev_log_id),
            Stored(self.leader_commit),
            self.entries.iter().map(Entry::to_form).collect(),
        )
    }

    fn from_form((vote, previous, commit, entries): Self::Form) -> Result<Self, String> {
        let entries = entries.into_iter().map(Entry::from_form);
        Ok(Self {
            vote: vote.0,
            prev_log_id: previous.0,
            leader_commit: commit.0,
            entries: entries.collect::<Result<_, _>>()?,
        })
    }
}

/// Serialized response to an append.
#[derive(Serialize, Deserialize)]
pub(crate) enum AppendResultForm {
    Matched(Stored<Option<LogId>>),
    Conflict(Stored<LogId>),
    HigherVote(Stored<Vote>),
}

impl Storable for AppendResult {
    type Form = AppendResultForm;

    fn to_form(&self) -> Self::Form {
        match *self {
            Ok(last) => AppendResultForm::Matched(Stored(last)),
            // The hint only speeds up the search for the last matching entry.
            Err(AppendError::Conflict { log_id, hint: _ }) => {
                AppendResultForm::Conflict(Stored(log_id))
            }
            Err(AppendError::HigherVote(vote)) => AppendResultForm::HigherVote(Stored(vote)),
        }
    }

    fn from_form(form: Self::Form) -> Result<Self, String> {
        Ok(match form {
            AppendResultForm::Matched(last) => Ok(last.0),
            AppendResultForm::Conflict(id) => Err(AppendError::Conflict {
                log_id: id.0,
                hint: None,
            }),
            AppendResultForm::HigherVote(vote) => Err(AppendError::HigherVote(vote.0)),
        })
    }
}

impl Storable for VoteRequest<Types> {
    /// The requested vote, the candidate's last entry, and whether the leader asked it to campaign.
    type Form = (Stored<Vote>, Stored<Option<LogId>>, bool);

    fn to_form(&self) -> Self::Form {
        let last = Stored(self.last_log_id);
        (
            Stored(self.vote),
            last,
            self.leadership_transfer_from.is_some(),
        )
    }

    /// The form does not name the leader that asked, so the receiver must replace [`NO_NODE`].
    fn from_form((vote, last, is_transfer): Self::Form) -> Result<Self, String> {
        let previous_term = vote.0.leader_id.term.saturating_sub(1);
        Ok(Self {
            vote: vote.0,
            last_log_id: last.0,
            leadership_transfer_from: is_transfer
                .then(|| Vote::new_committed(previous_term, NO_NODE)),
        })
    }
}

impl Storable for VoteResponse<Types> {
    /// The voter's vote, its last entry, and whether it granted the request.
    type Form = (Stored<Vote>, Stored<Option<LogId>>, bool);

    fn to_form(&self) -> Self::Form {
        let last = Stored(self.last_log_id);
        (Stored(self.vote), last, self.vote_granted)
    }

    fn from_form((vote, last, granted): Self::Form) -> Result<Self, String> {
        Ok(Self::new(vote.0, last.0, granted))
    }
}

impl Storable for TransferLeaderRequest<Types> {
    /// The leader's vote, its successor, and its last entry.
    type Form = (Stored<Vote>, u64, Stored<Option<LogId>>);

    fn to_form(&self) -> Self::Form {
        let last = Stored(self.last_log_id().copied());
        (Stored(*self.from_leader()), *self.to_node_id(), last)
    }

    fn from_form((vote, to, last): Self::Form) -> Result<Self, String> {
        Ok(Self::new(vote.0, to, last.0))
    }
}

#[cfg(test)]
mod tests {
    use crate::raft::types::EncryptedCommand;

    use super::*;

    fn assert_bytes<T: Storable + PartialEq + std::fmt::Debug>(value: T, bytes: &[u8]) {
        assert_eq!(postcard::to_vec(&value.to_form()).unwrap(), bytes);
        assert_eq!(postcard::from_bytes::<Stored<T>>(bytes).unwrap().0, value);
    }

    #[test]
    fn layout_on_disk_does_not_change() {
        assert_bytes(Vote::new_committed(3, 7), &[3, 7, 1]);
        let entry = |payload| Entry {
            log_id: log_id(3, 7, 9),
            payload,
        };
        assert_bytes(entry(EntryPayload::Blank), &[3, 7, 9, 0]);
        let commands = Payload::new(vec![EncryptedCommand::from_bytes("x".into())]);
        assert_bytes(
            entry(EntryPayload::Normal(commands)),
            &[3, 7, 9, 1, 1, 1, b'x'],
        );
        let peer = Peer {
            name: "a".into(),
            address: "b".into(),
        };
        assert_bytes(
            entry(EntryPayload::Membership(BTreeMap::from([(7, peer)]).into())),
            &[3, 7, 9, 2, 1, 1, 7, 1, 7, 1, b'a', 1, b'b'],
        );
        assert_bytes(SnapshotMeta::default(), &[0, 0, 0, 0]);
    }
}
