//! Records of the tokens that this control plane has issued. The tokens themselves are never
//! stored.
//!
//! The records let the audit log show who issued which token, and let an operator revoke a token
//! without having it. A record is a resource of a kind that is not in the registry. It is
//! replicated, backed up and audited like any other resource, but only this module exposes it.

use bytes::Bytes;
use jiff::Timestamp;
use torii_api_types::rollout::RolloutPhase;
pub use torii_api_types::tokens::TokenRecord;
use torii_audit::note;
use torii_auth::{KeyRing, TokenFamily, TokenKind};
use torii_resource::ResourceKey;
use torii_rollout::{Record as _, Rollout};
use torii_runtime::clock;
use torii_store::{
    Change, Error as StoreError, KeyPrecondition, Op, Outcome, Proposal, Store, View,
};

/// Resource kind of the records.
const KIND: &str = "Token";
/// Maximum number of records. Those that expire first are evicted first.
const MAX_RECORDS: usize = 10_000;
/// Maximum number of records deleted per issued token. Greater than one, so that a backlog shrinks.
const MAX_DELETES_PER_ISSUE: usize = 64;

/// Returns the change that stores this record. The resource name describes the token because
/// the audit log shows only names.
pub fn to_change(record: &TokenRecord) -> Change {
    let TokenRecord {
        id,
        kind,
        name,
        mesh,
        permissions,
        expires,
        ..
    } = record;
    let subject = match (name.as_str(), mesh.as_str()) {
        ("", mesh) => format!("any of mesh {mesh}"),
        (name, "") => name.to_owned(),
        (name, mesh) => format!("{mesh}/{name}"),
    };
    let permissions = if permissions.is_empty() {
        String::new()
    } else {
        format!(" ({})", permissions.join(", "))
    };
    let name = format!("{id} of {kind} {subject}{permissions} until {expires:.0}");
    Change {
        key: ResourceKey::new(KIND, "", &name),
        expect: KeyPrecondition::Any,
        op: Op::Put {
            labels: [].into(),
            // Serializing strings and a timestamp cannot fail.
            spec: serde_json::to_vec(record).unwrap_or_default().into(),
            created: None,
        },
    }
}

/// Stores the record of a new token, and deletes records that are no longer needed.
pub(crate) async fn commit(
    store: &Store,
    keys: &KeyRing,
    record: &TokenRecord,
    now: Timestamp,
) -> Result<(), StoreError> {
    let mut changes = garbage_collect(&store.view(), keys, now.min(clock::earliest()));
    let change = to_change(record);
    let key = change.key.clone();
    changes.push(change);
    let proposal = Proposal {
        changes,
        by: record.by.clone(),
        ..Proposal::default()
    };
    store.propose(proposal).await?;
    note::change(&key, Outcome::Created);
    Ok(())
}

/// Returns the keys of all records. A backup lacks the records created after it, but those tokens
/// stay valid after a restore.
pub fn record_keys(view: &View) -> impl Iterator<Item = ResourceKey> {
    view.list(KIND).map(|record| record.key.clone())
}

/// Returns the unexpired tokens, including revoked ones, and those that may have an unexpired
/// successor. They are sorted by expiry.
pub fn unexpired_tokens(view: &View, keys: &KeyRing, now: Timestamp) -> Vec<TokenRecord> {
    let mut tokens: Vec<TokenRecord> = view
        .list(KIND)
        .filter_map(|record| decode(&record.spec))
        .filter(|token| !token.has_ended(keys, now))
        .map(|token| TokenRecord {
            revoked: keys.is_revoked(&token.family(), &token.id),
            ..token
        })
        .collect();
    tokens.sort_by(|a, b| (a.expires, &a.id).cmp(&(b.expires, &b.id)));
    tokens
}

/// Returns the token of each rollout that can still complete or be retried. A rollout outlives its author's
/// token and that token's record, so these must stay revocable.
pub(crate) fn rollout_tokens(view: &View) -> Vec<TokenRecord> {
    let rollouts = Rollout::list(view).filter(|rollout| {
        rollout.status.phase != RolloutPhase::Completed && !rollout.author.token_id.is_empty()
    });
    let tokens = rollouts.map(|rollout| TokenRecord {
        id: rollout.author.token_id,
        kind: TokenKind::User.to_string(),
        name: rollout.status.author,
        expires: Timestamp::MAX,
        ..TokenRecord::default()
    });
    tokens.collect()
}

/// Returns deletes for the records of ended tokens and, above the limit, of those that expire
/// first. Dataplane tokens are evicted before user and zone tokens, because thousands of pods per
/// day may each get a token. Those are not renewable, and go before the others.
fn garbage_collect(view: &View, keys: &KeyRing, now: Timestamp) -> Vec<Change> {
    let eviction_order = |record: &Bytes| {
        let token = decode(record).filter(|token| !token.has_ended(keys, now));
        token.map(|token| {
            let is_dataplane = matches!(token.family(), TokenFamily::Dataplane { .. });
            (
                !is_dataplane,
                is_dataplane && token.is_renewable(),
                token.expires,
            )
        })
    };
    let mut records: Vec<_> = view
        .list(KIND)
        .map(|record| (eviction_order(&record.spec), &record.key))
        .collect();
    records.sort_unstable();
    let excess = (records.len() + 1).saturating_sub(MAX_RECORDS);
    records
        .into_iter()
        .enumerate()
        .take_while(|(index, (unexpired, _))| *index < excess || unexpired.is_none())
        .take(MAX_DELETES_PER_ISSUE)
        .map(|(_, (_, key))| delete(key))
        .collect()
}

fn delete(key: &ResourceKey) -> Change {
    Change {
        key: key.clone(),
        expect: KeyPrecondition::Any,
        op: Op::Delete,
    }
}

fn decode(spec: &Bytes) -> Option<TokenRecord> {
    serde_json::from_slice(spec).ok()
}

#[cfg(test)]
mod tests {
    use torii_store::StoreConfig;

    use super::*;
    use crate::resources::system_change::create_secret;

    #[tokio::test]
    async fn record_outlives_expiry_only_while_successor_may_be_valid() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("a", dir.path()), None)
            .await
            .unwrap();
        let list = TokenFamily::Zone.revocations();
        let mut proposal = Proposal {
            changes: vec![create_secret(list, "revoked")],
            ..Proposal::default()
        };
        for (id, kind, no_renewal, key) in [
            ("renewable", "zone", false, None),
            ("revoked", "zone", false, None),
            ("key-deleted", "zone", false, Some(1)),
            ("pod", "dataplane", true, None),
            ("user", "user", false, None),
        ] {
            proposal.changes.push(to_change(&TokenRecord {
                id: id.to_owned(),
                kind: kind.to_owned(),
                no_renewal,
                key,
                ..TokenRecord::default()
            }));
        }
        store.propose(proposal).await.unwrap();
        let keys = crate::TokenKeys::new(&store).load();
        let listed = unexpired_tokens(&store.view(), &keys, Timestamp::MAX);
        let ids: Vec<&str> = listed.iter().map(|token| token.id.as_str()).collect();
        assert_eq!(ids, ["renewable"]);
        assert_eq!(
            garbage_collect(&store.view(), &keys, Timestamp::MAX).len(),
            4
        );
        store.shutdown().await;
    }

    #[tokio::test]
    async fn dataplane_tokens_are_evicted_before_user_and_zone_tokens() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("a", dir.path()), None)
            .await
            .unwrap();
        let now = Timestamp::UNIX_EPOCH;
        let token = |kind: &str, number: usize, expires: i64| TokenRecord {
            id: number.to_string(),
            kind: kind.to_owned(),
            name: "a".to_owned(),
            mesh: "default".to_owned(),
            expires: Timestamp::from_second(expires).unwrap(),
            ..TokenRecord::default()
        };
        let pods = (2..MAX_RECORDS).map(|number| token("dataplane", number, 1_000));
        let changes = pods
            .chain([token("user", 0, 10), token("zone", 1, 10)])
            .map(|token| to_change(&token))
            .collect();
        let proposal = Proposal {
            changes,
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
        let [evicted] = &garbage_collect(&store.view(), &KeyRing::default(), now)[..] else {
            panic!("expected exactly one record to be evicted")
        };
        assert!(evicted.key.name.contains("dataplane"), "{}", evicted.key);
        store.shutdown().await;
    }
}
