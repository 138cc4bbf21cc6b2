//! The global control plane's copy of the proxy tokens that were revoked in a zone.
//!
//! A zone that restarts from a backup gets the copy with its initial sync, before it serves a proxy.
//! The copy only grows, and applies only in that zone.

use std::collections::BTreeSet;

use torii_auth::TokenFamily;
use torii_proto::kuma::system::v1alpha1::Config as ConfigSpec;
use torii_resource::kinds::{Config, Mesh, Secret, ZONE_REVOCATIONS_CONFIG_PREFIX};
use torii_resource::{Kind as _, Mode, Resource, ResourceKey};
use torii_store::{Change, View};

use crate::resources::system_change;

/// Maximum size of one zone's copy, which holds about 7,000 IDs.
const MAX_BYTES: usize = 256 << 10;

/// A zone has revoked more tokens than its copy can hold.
#[derive(Debug, thiserror::Error)]
#[error(
    "the zone's revocations exceed 256 KiB; revoke further tokens at the global control plane, by their IDs"
)]
pub struct TooManyRevocations;

fn name(zone: &str) -> String {
    format!("{ZONE_REVOCATIONS_CONFIG_PREFIX}{zone}")
}

fn parse(list: &str) -> impl Iterator<Item = String> {
    list.split(',')
        .map(str::trim)
        .filter(|id| !id.is_empty())
        .map(str::to_owned)
}

/// Returns whether `key` is that of any zone's copy.
pub fn is_copy(key: &ResourceKey) -> bool {
    key.kind.as_str() == Config::DESCRIPTOR.name
        && key.name.starts_with(ZONE_REVOCATIONS_CONFIG_PREFIX)
}

/// Returns the keys of all copies.
pub fn copy_keys(view: &View) -> impl Iterator<Item = ResourceKey> {
    view.list(Config::DESCRIPTOR.name)
        .map(|config| config.key.clone())
        .filter(is_copy)
}

/// Returns the token IDs in the copy of `zone`.
pub(crate) fn saved(view: &View, zone: &str) -> BTreeSet<String> {
    let spec = view
        .get(&ResourceKey::of::<Config>("", &name(zone)))
        .and_then(|stored| stored.decode::<Config>().ok())
        .unwrap_or_default();
    parse(&spec.config).collect()
}

/// Returns the token IDs that are on the lists in the store of `zone`, but not yet in its copy.
pub fn unsaved(view: &View, zone: &str) -> Vec<String> {
    let mode = Mode::Zone(zone.to_owned());
    let meshes = view
        .list(Mesh::DESCRIPTOR.name)
        .map(|mesh| TokenFamily::Dataplane {
            mesh: mesh.key.name.clone(),
        });
    let mut revoked = BTreeSet::new();
    for family in meshes.chain([TokenFamily::Zone]) {
        if let Some(list) = view.get(&family.revocations_for_mode(&mode))
            && let Ok(secret) = list.decode::<Secret>()
        {
            revoked.extend(parse(&String::from_utf8_lossy(
                &secret.data.unwrap_or_default(),
            )));
        }
    }
    revoked.difference(&saved(view, zone)).cloned().collect()
}

/// Returns the change that adds comma-separated `ids` to the copy of `zone`, unless it has them.
///
/// # Errors
/// Fails if the copy would exceed 256 KiB.
pub fn add(view: &View, zone: &str, ids: &str) -> Result<Option<Change>, TooManyRevocations> {
    if ids.len() > MAX_BYTES {
        return Err(TooManyRevocations);
    }
    let mut all = saved(view, zone);
    let count = all.len();
    all.extend(parse(ids));
    if all.len() == count {
        return Ok(None);
    }
    let config = all.into_iter().collect::<Vec<_>>().join(",");
    if config.len() > MAX_BYTES {
        return Err(TooManyRevocations);
    }
    let copy = Resource::new::<Config>("", &name(zone), &ConfigSpec { config });
    let stored = view.get(&copy.key).map(|stored| &**stored);
    Ok(system_change::copy(copy, stored))
}

#[cfg(test)]
mod tests {
    use torii_auth::token::ZoneKey;
    use torii_store::{Proposal, Store, StoreConfig};

    use super::*;
    use crate::TokenKeys;

    #[tokio::test]
    async fn copy_only_grows_and_applies_only_in_its_zone() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("a", dir.path()), None)
            .await
            .unwrap();
        let keys_of = |zone: &str| TokenKeys::for_zone(&store, &ZoneKey::new(zone, "ca"));
        let running = keys_of("east");
        for ids in ["a,b", "c"] {
            let proposal = Proposal {
                changes: vec![add(&store.view(), "east", ids).unwrap().unwrap()],
                ..Proposal::default()
            };
            store.propose(proposal).await.unwrap();
        }
        for (keys, expected) in [
            (running, true),
            (keys_of("east"), true),
            (keys_of("west"), false),
            (TokenKeys::new(&store), false),
        ] {
            assert_eq!(keys.load().is_revoked(&TokenFamily::Zone, "a"), expected);
        }
        assert!(add(&store.view(), "east", "b").unwrap().is_none());
        assert!(add(&store.view(), "east", &"d".repeat(MAX_BYTES)).is_err());
        store.shutdown().await;
    }
}
