//! Asks every zone who is connected with the tokens of a signing key.

use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use torii_api::{SigningKeyUsage, SigningKeyUsers};
use torii_api_types::status::ReportedZone;
use torii_resource::ResourceKey;
use torii_status_proto::status::v1::SigningKeyQuery;
use torii_status_proto::status::v1::query::Subject;

use super::ZoneQueryRouter;
use super::select_zone::new_query;

/// How long to wait for each answer of a zone. A hung zone must not block the removal of a key.
const TIMEOUT: Duration = Duration::from_secs(5);

impl SigningKeyUsers for ZoneQueryRouter {
    fn find<'a>(&'a self, key: &'a ResourceKey) -> BoxFuture<'a, SigningKeyUsage> {
        Box::pin(self.users_of_keys(std::slice::from_ref(key)))
    }
}

impl ZoneQueryRouter {
    /// Returns the users of any of the signing keys in the secrets `keys`.
    pub(crate) async fn users_of_keys(&self, keys: &[ResourceKey]) -> SigningKeyUsage {
        let zones = self.zones();
        let answers = join_all(zones.iter().map(|zone| self.users_in_zone(zone, keys))).await;
        let mut usage = SigningKeyUsage::default();
        for (zone, users) in zones.iter().zip(answers) {
            match users {
                Some(users) => usage.users.extend(users),
                None => usage.unknown_zones.push(format!("zone {}", zone.name)),
            }
        }
        usage
    }

    /// Returns the users of the keys in one zone, or `None` if the zone does not tell.
    async fn users_in_zone(
        &self,
        zone: &ReportedZone,
        keys: &[ResourceKey],
    ) -> Option<Vec<String>> {
        let mut users = Vec::new();
        for key in keys {
            users.extend(self.key_users(zone, key).await?);
        }
        Some(users)
    }

    /// Returns the users of a key in one zone, or `None` if the zone does not tell.
    async fn key_users(&self, zone: &ReportedZone, key: &ResourceKey) -> Option<Vec<String>> {
        let query = new_query(Subject::KeyUsers(SigningKeyQuery {
            kind: key.kind.as_str().to_owned(),
            mesh: key.mesh.clone(),
            name: key.name.clone(),
        }));
        let result = tokio::time::timeout(TIMEOUT, self.query_zone(zone, query)).await;
        serde_json::from_slice(&result.ok()?.ok()?.body).ok()
    }
}
