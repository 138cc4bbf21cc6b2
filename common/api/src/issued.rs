//! Tokens that this control plane has made: a record of each, never the token itself. With it the audit says who made which
//! token, and a token can be revoked without being at hand.
//!
//! A record is a resource of a kind that the registry does not know: it is replicated, in backups and in the audit like all
//! others, and no way out but this one shows it.

use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use torii_auth::{Family, KeyRing, TokenKind, token};
use torii_resource::ResourceKey;
use torii_store::{Change, Expect, Op, View};

/// Kind of the records.
const KIND: &str = "Token";
/// Records that are kept; what ends first goes first.
const KEPT: usize = 10_000;
/// Records of ended tokens that go with one new one: more than one, so that they become fewer.
const SWEPT: usize = 64;

/// A token that was made here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Token {
    /// Id of the token (`jti`), by which it is revoked.
    pub id: String,
    /// Kind of the token: `user`, `zone`, `dataplane`.
    pub kind: String,
    /// Name of the user, zone or Dataplane; empty: of any Dataplane.
    pub name: String,
    /// Mesh of the Dataplane.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub mesh: String,
    /// Groups of the user, scopes of the zone, tags of the Dataplane.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rights: Vec<String>,
    /// Expiry.
    pub expires: Timestamp,
    /// Serial of the key that has signed it; `None`: not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<u64>,
    /// Caller that asked for it; empty: the control plane itself.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub by: String,
    /// Whether it is on the revocation list. In answers only.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub revoked: bool,
}

impl Token {
    /// The record of a token of the operator that a control plane makes itself, when it starts or for whoever has its
    /// machine; `by` says for whom. `None`: it is not a token.
    pub fn of_admin(made: &str, by: &str) -> Option<Self> {
        Some(Self {
            id: token::id(made)?,
            kind: TokenKind::User.to_string(),
            name: torii_auth::rights::ADMIN.to_owned(),
            mesh: String::new(),
            rights: vec![torii_auth::rights::ADMIN.to_owned()],
            expires: token::expiry(made)?,
            key: token::serial(made),
            by: by.to_owned(),
            revoked: false,
        })
    }

    /// Whether the key that has signed it was deleted: nobody can use it then.
    pub fn has_lost_its_key(&self, keys: &KeyRing) -> bool {
        let is_gone = |serial| keys.public_key(&self.family(), serial).is_none();
        self.key.is_some_and(is_gone)
    }

    /// Family of keys that have signed it.
    pub(crate) fn family(&self) -> Family {
        match self.kind.as_str() {
            "zone" => Family::Zone,
            "dataplane" => Family::Dataplane {
                mesh: self.mesh.clone(),
            },
            _ => Family::User,
        }
    }

    /// Adds the record. Its name is what the audit shows of it.
    pub fn recorded(&self) -> Change {
        let Self {
            id,
            kind,
            name,
            mesh,
            rights,
            expires,
            ..
        } = self;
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
            expect: Expect::Any,
            op: Op::Put {
                labels: [].into(),
                // Texts and a time: cannot fail.
                spec: serde_json::to_vec(self).unwrap_or_default().into(),
                created: None,
            },
        }
    }
}

/// The records themselves. A restored backup has none of those that were made since, and tokens outlive it.
pub fn records(view: &View) -> impl Iterator<Item = ResourceKey> {
    view.list(KIND).map(|record| record.key.clone())
}

/// The tokens that are good now or revoked, those that end first at the front.
pub fn tokens(view: &View, keys: &KeyRing, now: Timestamp) -> Vec<Token> {
    let mut tokens: Vec<Token> = view
        .list(KIND)
        .filter_map(|record| read(&record.spec))
        .filter(|token| token.expires > now)
        .map(|token| Token {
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
            let is_proxys = matches!(token.family(), Family::Dataplane { .. });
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
            expect: Expect::Any,
            op: Op::Delete,
        })
        .collect()
}

fn read(spec: &Bytes) -> Option<Token> {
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
        let token = |kind: &str, number: usize, expires: i64| Token {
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
        let changes = changes.map(|token| token.recorded()).collect();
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
