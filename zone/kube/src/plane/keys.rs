//! Keys with which a zone signs the tokens of its proxies: who has a token of an older one needs another before that key is deleted.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;
use torii_auth::Family;
use torii_auth::keys::Role;
use torii_resource::kinds::Secret;
use torii_resource::{Kind as _, ResourceKey};
use torii_runtime::Backoff;

use super::{Plane, PlaneError};

/// Ages of the newest keys, by mesh. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProxyKeys(Option<Arc<BTreeMap<String, Timestamp>>>);

impl ProxyKeys {
    /// Whether a token of this mesh that was made then is signed with the newest key. While nobody knows the keys it is.
    pub(crate) fn have_signed(&self, mesh: &str, made: Timestamp) -> bool {
        let is_younger = |key: &Timestamp| made.as_second() >= key.as_second();
        self.0
            .as_ref()
            .is_none_or(|keys| keys.get(mesh).is_some_and(is_younger))
    }

    /// From the zone's Secrets. PURE.
    pub(crate) fn among(secrets: &[Value]) -> Self {
        let mut newest: BTreeMap<String, (u64, Timestamp)> = BTreeMap::new();
        for secret in secrets {
            let text = |field: &str| secret[field].as_str().unwrap_or_default();
            let key = ResourceKey::of::<Secret>(text("mesh"), text("name"));
            let (Some((Family::Dataplane { mesh }, Role::Signing(serial))), Ok(created)) =
                (Family::of_resource(&key), text("creationTime").parse())
            else {
                continue;
            };
            let known = newest.entry(mesh).or_insert((serial, created));
            *known = (*known).max((serial, created));
        }
        let ages = newest.into_iter().map(|(mesh, (_, since))| (mesh, since));
        Self(Some(Arc::new(ages.collect())))
    }
}

impl Plane {
    /// Tells the keys of a zone, and again when they are others, until `tell` says that nobody listens any more.
    pub(crate) async fn follow_keys<F, T>(self, mut tell: T)
    where
        F: Future<Output = bool> + Send,
        T: FnMut(ProxyKeys) -> F + Send,
    {
        let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
        let mut told = ProxyKeys::default();
        loop {
            let listed = async {
                let (secrets, revision) = self.list(&Secret::DESCRIPTOR).await?;
                Ok::<_, PlaneError>((ProxyKeys::among(&secrets), revision))
            };
            let changed = match listed.await {
                Ok((keys, revision)) => {
                    if keys != told {
                        told = keys.clone();
                        if !tell(keys).await {
                            return;
                        }
                    }
                    self.changes(&[Secret::DESCRIPTOR.name], revision).await
                }
                Err(error) => Err(error),
            };
            match changed {
                Ok(_) => backoff.reset(),
                Err(error) => {
                    tracing::debug!(%error, "the zone does not tell its keys: asking again");
                    backoff.wait().await;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tokens_are_as_good_as_the_newest_key_of_their_mesh() {
        let key = |name: &str, day: u8| {
            let created = format!("2026-12-{day:02}T12:00:00.7Z");
            json!({ "type": "Secret", "mesh": "shop", "name": name, "creationTime": created })
        };
        let at = |day: u8| format!("2026-12-{day:02}T12:00:00Z").parse().unwrap();
        let keys = ProxyKeys::among(&[
            key("dataplane-token-signing-key-shop-1000001", 9),
            key("dataplane-token-signing-key-shop-1000000", 5),
            // The global's own, and anything else.
            key("dataplane-token-signing-public-key-shop-1", 20),
            key("site", 20),
        ]);
        assert!(keys.have_signed("shop", at(9)) && !keys.have_signed("shop", at(8)));
        assert!(!keys.have_signed("other", at(9)), "its keys are gone");
        assert!(
            ProxyKeys::default().have_signed("other", at(9)),
            "nobody has told yet"
        );
    }
}
