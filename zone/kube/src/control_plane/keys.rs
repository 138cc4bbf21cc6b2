//! Tracks the zone's dataplane token signing keys, so that tokens are reissued before an old key is
//! deleted.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use torii_auth::TokenFamily;
use torii_auth::keys::KeySecretRole;
use torii_resource::kinds::Secret;
use torii_resource::{Kind as _, ResourceKey};
use torii_runtime::Backoff;

use super::{ControlPlaneClient, ControlPlaneError};

/// Maximum delay between a key's creation time and its first use, allowing for the commit and for
/// clock skew.
const KEY_ACTIVATION_MARGIN: SignedDuration = SignedDuration::from_mins(1);

/// Identifies a signing key. The creation time distinguishes it from a key with the same serial in
/// an earlier mesh of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProxyKey {
    serial: u64,
    created: Timestamp,
}

impl ProxyKey {
    /// Parses the [`Display`](fmt::Display) format.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (serial, created) = text.split_once('@')?;
        Some(Self {
            serial: serial.parse().ok()?,
            created: created.parse().ok()?,
        })
    }
}

impl fmt::Display for ProxyKey {
    /// Formats the key as `serial@created`, without spaces.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.serial, self.created)
    }
}

/// The newest signing key of each mesh. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProxyKeys(Option<Arc<BTreeMap<String, ProxyKey>>>);

impl ProxyKeys {
    /// Returns the newest key of a mesh. A token issued afterward is signed with this key or a
    /// later one, so no clock comparison is needed.
    pub(crate) fn newest(&self, mesh: &str) -> Option<ProxyKey> {
        self.0.as_ref()?.get(mesh).copied()
    }

    /// Returns `true` if `key`, the newest key before a token was issued, is still the newest. Also
    /// `true` until the keys are loaded.
    pub(crate) fn is_newest(&self, mesh: &str, key: Option<ProxyKey>) -> bool {
        self.0.is_none() || self.newest(mesh) == key
    }

    /// Returns `true` if the newest key was already in use at `time`, or the keys are not loaded
    /// yet. A key created within `KEY_ACTIVATION_MARGIN` before `time` counts as changed, because
    /// reissuing a token is cheap.
    pub(crate) fn is_unchanged_since(&self, mesh: &str, time: Timestamp) -> bool {
        let is_older = |key: ProxyKey| time.duration_since(key.created) > KEY_ACTIVATION_MARGIN;
        self.0.is_none() || self.newest(mesh).is_some_and(is_older)
    }

    /// Finds the newest signing key of each mesh in the zone's Secrets.
    pub(crate) fn from_secrets(secrets: &[Value]) -> Self {
        let mut newest: BTreeMap<String, ProxyKey> = BTreeMap::new();
        for secret in secrets {
            let text = |field: &str| secret[field].as_str().unwrap_or_default();
            let key = ResourceKey::of::<Secret>(text("mesh"), text("name"));
            let (
                Some((TokenFamily::Dataplane { mesh }, KeySecretRole::Signing(serial))),
                Ok(created),
            ) = (
                TokenFamily::from_resource_key(&key),
                text("creationTime").parse(),
            )
            else {
                continue;
            };
            let key = ProxyKey { serial, created };
            let current = newest.entry(mesh).or_insert(key);
            *current = key.max(*current);
        }
        Self(Some(Arc::new(newest)))
    }
}

impl ControlPlaneClient {
    /// Passes the zone's keys to `on_change`, initially and after each change, until it returns
    /// `false`.
    pub(crate) async fn watch_keys<F, T>(self, mut on_change: T)
    where
        F: Future<Output = bool> + Send,
        T: FnMut(ProxyKeys) -> F + Send,
    {
        let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
        let mut last_keys = ProxyKeys::default();
        loop {
            let listed = async {
                let (secrets, revision) = self.list(&Secret::DESCRIPTOR).await?;
                Ok::<_, ControlPlaneError>((ProxyKeys::from_secrets(&secrets), revision))
            };
            let changed = match listed.await {
                Ok((keys, revision)) => {
                    if keys != last_keys {
                        last_keys = keys.clone();
                        if !on_change(keys).await {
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
                    tracing::debug!(%error, "failed to watch signing keys in the zone; retrying");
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
    fn token_is_current_only_if_signed_with_newest_mesh_key() {
        let key = |name: &str, day: u8| {
            let created = format!("2026-12-{day:02}T12:00:00.7Z");
            json!({ "type": "Secret", "mesh": "shop", "name": name, "creationTime": created })
        };
        let at = |day: u8| format!("2026-12-{day:02}T12:00:00Z").parse().unwrap();
        let keys = ProxyKeys::from_secrets(&[
            key("dataplane-token-signing-key-shop-1000001", 9),
            key("dataplane-token-signing-key-shop-1000000", 5),
            // The global control plane's public key and unrelated Secrets are ignored.
            key("dataplane-token-signing-public-key-shop-1", 20),
            key("site", 20),
        ]);
        assert!(keys.is_unchanged_since("shop", at(10)));
        assert!(
            !keys.is_unchanged_since("shop", at(9)),
            "the token predates the key"
        );
        assert!(
            !keys.is_unchanged_since("other", at(10)),
            "the mesh has no keys"
        );

        let new = ProxyKey::parse("1000001@2026-12-09T12:00:00.7Z");
        assert!(new.is_some() && keys.is_newest("shop", new));
        let old = ProxyKey::parse("1000000@2026-12-05T12:00:00.7Z");
        assert!(!keys.is_newest("shop", old) && !keys.is_newest("other", old));

        let not_loaded = ProxyKeys::default();
        assert!(not_loaded.is_unchanged_since("shop", at(9)) && not_loaded.is_newest("shop", old));
    }
}
