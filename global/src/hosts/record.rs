//! What the store has about hosts. The kinds are not in the registry, so the records are in backups and the audit
//! log, but not in any other API.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use torii_api::ProjectedState;
use torii_api::tokens::token_records::TokenRecord;
use torii_auth::TokenKind;
use torii_resource::ResourceKey;
use torii_store::{Change, KeyPrecondition, Op, View};

const HOST_KIND: &str = "Host";

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Host {
    pub(super) address: IpAddr,
    pub(super) holds_store: bool,
    /// `None` while the host is being removed.
    pub(super) zone_token_id: Option<String>,
    pub(super) admin_token_id: Option<String>,
}

impl Host {
    pub(super) fn load(view: &View, name: &str) -> Option<Self> {
        serde_json::from_slice(&view.get(&key(name))?.spec).ok()
    }

    pub(super) fn all(view: &View) -> impl Iterator<Item = (&str, Self)> {
        view.list(HOST_KIND).filter_map(|record| {
            let host = serde_json::from_slice(&record.spec).ok()?;
            Some((record.key.name.as_str(), host))
        })
    }

    /// Returns the change that stores it, unless its record is no longer that of `view`.
    pub(super) fn save(&self, view: &View, name: &str) -> Change {
        let key = key(name);
        Change {
            expect: view.get(&key).map_or(KeyPrecondition::Absent, |stored| {
                KeyPrecondition::Modified(stored.modified.revision)
            }),
            // Serializing strings cannot fail.
            ..put(key, serde_json::to_vec(self).unwrap_or_default())
        }
    }

    pub(super) fn tokens(self) -> Vec<TokenRecord> {
        let mut tokens = Vec::new();
        for (kind, id) in [
            (TokenKind::Zone, self.zone_token_id),
            (TokenKind::User, self.admin_token_id),
        ] {
            tokens.extend(id.map(|id| TokenRecord {
                id,
                kind: kind.to_string(),
                ..TokenRecord::default()
            }));
        }
        tokens
    }
}

pub(crate) fn names(view: &View) -> Vec<String> {
    Host::all(view).map(|(name, _)| name.to_owned()).collect()
}

/// Returns the names and addresses of the hosts that hold the store.
pub(crate) fn store_addresses(view: &View) -> Vec<(String, IpAddr)> {
    let hosts = Host::all(view).filter(|(_, host)| host.holds_store);
    hosts
        .map(|(name, host)| (name.to_owned(), host.address))
        .collect()
}

/// Returns whether a zone is that of a host whose tokens are valid.
pub(crate) fn has_tokens(state: &ProjectedState<'_>, zone: &str) -> bool {
    let record = state.stored(&key(zone));
    let host = record.and_then(|record| serde_json::from_slice::<Host>(&record.spec).ok());
    host.is_some_and(|host| host.zone_token_id.is_some())
}

/// Returns the keys of the records, which a restore leaves alone, as it does the tokens and the CA.
pub(crate) fn record_keys(view: &View) -> impl Iterator<Item = ResourceKey> {
    let hosts = view.list(HOST_KIND).map(|record| record.key.clone());
    hosts.chain([ca_key()])
}

/// Returns the certificate (PEM) of the cluster CA, which a new host needs to restore a backup for the others.
pub(crate) fn ca_certificate(view: &View) -> Option<String> {
    serde_json::from_slice(&view.get(&ca_key())?.spec).ok()
}

pub(super) fn save_ca_certificate(pem: &str) -> Change {
    // As PEM, status would list it a second time. Serializing a string cannot fail.
    put(ca_key(), serde_json::to_vec(pem).unwrap_or_default())
}

pub(super) fn delete(name: &str) -> Change {
    Change {
        key: key(name),
        expect: KeyPrecondition::Any,
        op: Op::Delete,
    }
}

fn key(name: &str) -> ResourceKey {
    ResourceKey::new(HOST_KIND, "", name)
}

fn ca_key() -> ResourceKey {
    ResourceKey::new("ClusterCertificate", "", "ca")
}

fn put(key: ResourceKey, spec: Vec<u8>) -> Change {
    Change {
        key,
        expect: KeyPrecondition::Any,
        op: Op::Put {
            labels: [].into(),
            spec: spec.into(),
            created: None,
        },
    }
}
