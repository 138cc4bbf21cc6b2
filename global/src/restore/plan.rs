//! Predicts what a restore changes, and whose tokens it invalidates.
//!
//! The client compares the backup with the current state, which it downloads anyway in order to
//! save it. Nothing is staged, so a dry run writes nothing and cannot disturb another restore.

use std::collections::{BTreeMap, BTreeSet};

use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use serde::Serialize;
use torii_api::tokens::{grace_period, zone_revocations};
use torii_api::{AuthenticatedRequest, Problem};
use torii_api_types::maintenance::{RestoreImpact, RestoreImpactRequest};
use torii_auth::TokenFamily;
use torii_auth::keys::KeySecretRole;
use torii_auth::rbac::Action;
use torii_resource::meta::label;
use torii_resource::{Resource, ResourceKey, registry};
use torii_store::Outcome;
use torii_vip::VipLeases;

use super::credentials::credential_keys;
use super::merge_current;
use torii_cluster::ca_rotation::ca_resource_keys;

use crate::cluster::cluster_id_among;
use crate::zone_query::ZoneQueryRouter;

/// The differences between the current state and the state after a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RestorePlan {
    /// ID of the cluster that is restored into.
    pub cluster_id: String,
    /// ID of the cluster that the backup is from.
    pub backup_cluster_id: String,
    /// Whether those IDs differ.
    pub other_cluster: bool,
    /// The changed resources, ordered by key. Omits the control plane's internal records, and the
    /// resources of zones, which the zones send again.
    pub changes: Vec<PlannedChange>,
    /// The secrets with the zone and dataplane token signing keys that the restore removes.
    pub removed_keys: Vec<ResourceKey>,
    /// Whether the current signing keys and mesh CAs stay.
    pub keeps_keys: bool,
    /// The signing keys and mesh CAs that have changed since a backup of this cluster. Includes a
    /// Mesh that has switched to another CA.
    pub differing_keys: Vec<ResourceKey>,
}

/// The change to one resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PlannedChange {
    /// The resource.
    pub resource: ResourceKey,
    /// `created`, `updated` or `deleted`.
    pub outcome: &'static str,
}

impl RestorePlan {
    /// Compares all `current` resources with those of a `backup`. For `keys_from_backup`, see
    /// [`RestoreCommitRequest`](super::RestoreCommitRequest).
    pub fn new(current: &[Resource], backup: &[Resource], keys_from_backup: bool) -> Self {
        let restored = merge_current(true, backup.to_vec(), &current.iter().collect::<Vec<_>>());
        let before = listed_by_key(current);
        let after = listed_by_key(&restored);
        let keys: BTreeSet<&ResourceKey> = before.keys().chain(after.keys()).copied().collect();
        let mut changes: Vec<_> = keys
            .into_iter()
            .filter_map(|key| {
                let outcome = match (before.get(key), after.get(key)) {
                    (None, _) => Outcome::Created,
                    (_, None) => Outcome::Deleted,
                    (Some(old), Some(new)) if old.labels == new.labels && old.spec == new.spec => {
                        return None;
                    }
                    _ => Outcome::Updated,
                };
                Some(PlannedChange {
                    resource: key.clone(),
                    outcome: outcome.as_str(),
                })
            })
            .collect();
        let mut credentials = credential_keys(
            &current.iter().cloned().collect(),
            &backup.iter().cloned().collect(),
        );
        let differing_keys = changes
            .iter()
            .map(|change| change.resource.clone())
            .filter(|key| credentials.contains(key))
            .collect();
        if keys_from_backup {
            credentials.clear();
        }
        changes.retain(|change| !credentials.contains(&change.resource));
        // An import renames a key without invalidating its tokens, so names are not compared.
        let kept: BTreeSet<_> = backup.iter().filter_map(signing_key).collect();
        let removed = current
            .iter()
            .filter(|secret| !credentials.contains(&secret.key))
            .filter(|secret| signing_key(secret).is_some_and(|key| !kept.contains(&key)));
        let [cluster_id, backup_cluster_id] =
            [current, backup].map(|resources| cluster_id_among(resources).unwrap_or_default());
        Self {
            keeps_keys: !keys_from_backup && cluster_id == backup_cluster_id,
            differing_keys,
            other_cluster: cluster_id != backup_cluster_id,
            cluster_id,
            backup_cluster_id,
            changes,
            removed_keys: removed.map(|secret| secret.key.clone()).collect(),
        }
    }
}

/// Returns the resources that a plan lists. As in staging, the last one with a key counts.
fn listed_by_key(resources: &[Resource]) -> BTreeMap<&ResourceKey, &Resource> {
    // Of what a restore preserves, only these have registered kinds.
    let preserved = ca_resource_keys();
    let listed = resources.iter().filter(|resource| {
        registry::by_name(resource.key.kind.as_str()).is_some()
            && resource.label(label::ORIGIN) != Some("zone")
            && !VipLeases::is_vip_key(&resource.key)
            && !zone_revocations::is_copy(&resource.key)
            && resource.key != grace_period::key()
            && !preserved.contains(&resource.key)
    });
    listed.map(|resource| (&resource.key, resource)).collect()
}

/// Returns the family, serial and encoding of a key that signs the tokens of zones or proxies.
fn signing_key(secret: &Resource) -> Option<(TokenFamily, u64, &[u8])> {
    match TokenFamily::from_resource_key(&secret.key)? {
        (family, KeySecretRole::Signing(serial)) if !family.is_user() => {
            Some((family, serial, &secret.spec))
        }
        _ => None,
    }
}

/// Lists the connected zones, and the zones and proxies that a restore would lock out.
#[utoipa::path(
    post, path = "/torii/restore-impact", operation_id = "getRestoreImpact", tag = "Maintenance",
    request_body = RestoreImpactRequest,
    responses((status = 200, description = "The zones and proxies.", body = RestoreImpact)),
)]
pub(super) async fn impact(
    Extension(queries): Extension<ZoneQueryRouter>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ManageStore)?;
    let RestoreImpactRequest { removed_keys } = serde_json::from_slice(&request.body)
        .map_err(|error| Problem::bad_request(error.to_string()))?;
    let view = queries.store.linearizable().await?;
    // Only stored keys are looked up, which bounds the number of queries.
    let keys: Vec<ResourceKey> = removed_keys
        .into_iter()
        .collect::<BTreeSet<_>>()
        .into_iter()
        .filter(|key| {
            view.get(key)
                .is_some_and(|secret| signing_key(secret).is_some())
        })
        .collect();
    let usage = queries.users_of_keys(&keys).await;
    let members = queries.store.members().borrow().clone();
    let zones = queries.shared.all_zones(&view).into_iter();
    let connected = zones.filter(|zone| {
        let is_uncertain = || {
            queries
                .shared
                .check_all_peers_connected(&zone.name, &members)
                .is_err()
        };
        zone.connected.unwrap_or_else(is_uncertain)
    });
    let impact = RestoreImpact {
        connected_zones: connected.map(|zone| zone.name).collect(),
        rejected: usage.users,
        unknown_zones: usage.unknown_zones,
    };
    Ok(Json(impact).into_response())
}

#[cfg(test)]
mod tests {
    use torii_proto::kuma::system::v1alpha1 as proto;
    use torii_resource::kinds::GlobalSecret;

    use super::*;
    use torii_cluster::ca_state::CA_KEY;

    fn resource(kind: &str, name: &str, text: &str) -> Resource {
        let data = Some(text.as_bytes().to_vec());
        Resource {
            key: ResourceKey::new(kind, "", name),
            ..Resource::new::<GlobalSecret>("", "", &proto::Secret { data })
        }
    }

    #[test]
    fn plan_omits_what_restore_keeps() {
        let secret = |name, text| resource("GlobalSecret", name, text);
        let mut of_zone = resource("ZoneIngress", "east", "");
        of_zone.labels.insert(label::ORIGIN, "zone");
        let current = [
            secret(CA_KEY, "new"),
            secret("user-token-revocations", "a"),
            secret("zone-token-signing-key-1", "imported"),
            secret("zone-token-signing-key-1-replaced", "original"),
            resource("Config", "torii-address-240.1.2.3", ""),
            resource("Mesh", "added", ""),
            resource("Mesh", "same", ""),
            resource("Token", "record", ""),
            resource("Zone", "added", ""),
            of_zone,
        ];
        let backup = [
            secret(CA_KEY, "old"),
            secret("zone-token-signing-key-1", "original"),
            resource("Mesh", "removed", ""),
            resource("Mesh", "same", ""),
        ];
        let plan = RestorePlan::new(&current, &backup, true);
        let changes: Vec<_> = plan
            .changes
            .iter()
            .map(|change| (&*change.resource.name, change.outcome))
            .collect();
        let expected = [
            ("zone-token-signing-key-1", "updated"),
            ("zone-token-signing-key-1-replaced", "deleted"),
            ("added", "deleted"),
            ("removed", "created"),
        ];
        assert_eq!(changes, expected);
        assert_eq!(plan.removed_keys, [TokenFamily::Zone.signing_key(1)]);
    }
}
