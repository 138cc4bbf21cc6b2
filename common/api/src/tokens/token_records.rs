//! Tokens that this control plane has made: a record of each, never the token itself. With it the audit says who made which
//! token, and a token can be revoked without being at hand.
//!
//! A record is a resource of a kind that the registry does not know: it is replicated, in backups and in the audit like all
//! others, and no way out but this one shows it.

use bytes::Bytes;
use jiff::Timestamp;
pub use torii_api_types::tokens::TokenRecord;
use torii_auth::{KeyRing, TokenFamily};
use torii_resource::ResourceKey;
use torii_store::{Change, KeyPrecondition, Op, View};

/// Kind of the records.
const KIND: &str = "Token";
/// Records that are kept; what ends first goes first.
const KEPT: usize = 10_000;
/// Records of ended tokens that go with one new one: more than one, so that they become fewer.
const SWEPT: usize = 64;

/// Adds the record. Its name is what the audit shows of it.
pub fn recorded(record: &TokenRecord) -> Change {
    let TokenRecord {
        id,
        kind,
        name,
        mesh,
        rights,
        expires,
        ..
    } = record;
    let of = match (name.as_str(), mesh.as_str()) {
        ("", mesh) => format!("any of mesh {mesh}"),
        (name, "") => name.to_owned(),
        (name, mesh) => format!("{mesh}/{name}"),
    };
    let rights = if rights.is_empty() {
        String::new()
    } else {
        format!(" ({})", rights.join(", "))
    };
    let name = format!("{id} of {kind} {of}{rights} until {expires:.0}");
    Change {
        key: ResourceKey::new(KIND, "", &name),
        expect: KeyPrecondition::Any,
        op: Op::Put {
            labels: [].into(),
            // Texts and a time: cannot fail.
            spec: serde_json::to_vec(record).unwrap_or_default().into(),
            created: None,
        },
    }
}

/// The records themselves. A restored backup has none of those that were made since, and tokens outlive it.
pub fn records(view: &View) -> impl Iterator<Item = ResourceKey> {
    view.list(KIND).map(|record| record.key.clone())
}

/// The tokens that are good now or revoked, those that end first at the front.
pub fn tokens(view: &View, keys: &KeyRing, now: Timestamp) -> Vec<TokenRecord> {
    let mut tokens: Vec<TokenRecord> = view
        .list(KIND)
        .filter_map(|record| read(&record.spec))
        .filter(|token| token.expires > now)
        .map(|token| TokenRecord {
            revoked: keys.is_revoked(&token.family(), &token.id),
            ..token
        })
        .collect();
    tokens.sort_by(|one, other| (one.expires, &one.id).cmp(&(other.expires, &other.id)));
    tokens
}

/// Removes records of tokens that have ended, and of those that end first when there are too many: proxies' before those of people
/// and zones, for there may be thousands of pods a day, each with a token.
pub(crate) fn swept(view: &View, now: Timestamp) -> Vec<Change> {
    let order = |record: &Bytes| {
        let token = read(record).filter(|token| token.expires > now);
        token.map(|token| {
            let is_proxys = matches!(token.family(), TokenFamily::Dataplane { .. });
            (!is_proxys, token.expires)
        })
    };
    let mut records: Vec<_> = view
        .list(KIND)
        .map(|record| (order(&record.spec), &record.key))
        .collect();
    records.sort_unstable();
    let over = (records.len() + 1).saturating_sub(KEPT);
    records
        .into_iter()
        .enumerate()
        .take_while(|(index, (good, _))| *index < over || good.is_none())
        .take(SWEPT)
        .map(|(_, (_, key))| Change {
            key: key.clone(),
            expect: KeyPrecondition::Any,
            op: Op::Delete,
        })
        .collect()
}

fn read(spec: &Bytes) -> Option<TokenRecord> {
    serde_json::from_slice(spec).ok()
}

#[cfg(test)]
mod tests {
    use torii_store::{Proposal, Store, StoreConfig};

    use super::*;

    #[tokio::test]
    async fn tokens_of_thousands_of_pods_do_not_push_out_what_is_known_of_people_and_zones() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("a", folder.path()), None).await;
        let store = store.unwrap();
        let now = Timestamp::UNIX_EPOCH;
        let token = |kind: &str, number: usize, expires: i64| TokenRecord {
            id: number.to_string(),
            kind: kind.to_owned(),
            name: "a".to_owned(),
            mesh: "default".to_owned(),
            rights: Vec::new(),
            expires: Timestamp::from_second(expires).unwrap(),
            key: None,
            by: String::new(),
            revoked: false,
        };
        let pods = (2..KEPT).map(|number| token("dataplane", number, 1_000));
        let changes = pods.chain([token("user", 0, 10), token("zone", 1, 10)]);
        let changes = changes.map(|token| recorded(&token)).collect();
        let proposal = Proposal {
            changes,
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
        let [one] = &swept(&store.view(), now)[..] else {
            panic!("there is one too many with the next")
        };
        assert!(one.key.name.contains("dataplane"), "{}", one.key);
        store.shutdown().await;
    }
}
