//! Keys with which a zone signs the tokens of its proxies: who has a token of an older one needs another before that key is deleted.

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

/// Time by which a key may come into force later than it says that it was made: it has to be stored, and clocks differ.
const SLACK: SignedDuration = SignedDuration::from_mins(1);

/// A key. Its serial alone would not tell it from that of a mesh that had the same name before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProxyKey {
    serial: u64,
    created: Timestamp,
}

impl ProxyKey {
    /// Reads what [`Display`](fmt::Display) writes.
    pub(crate) fn read(word: &str) -> Option<Self> {
        let (serial, created) = word.split_once('@')?;
        Some(Self {
            serial: serial.parse().ok()?,
            created: created.parse().ok()?,
        })
    }
}

impl fmt::Display for ProxyKey {
    /// Writes one word.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.serial, self.created)
    }
}

/// The newest keys, by mesh. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProxyKeys(Option<Arc<BTreeMap<String, ProxyKey>>>);

impl ProxyKeys {
    /// The newest key of a mesh. A token that is asked for afterwards is of this one, or of one that is told later: no clock is needed for that.
    pub(crate) fn newest(&self, mesh: &str) -> Option<ProxyKey> {
        self.0.as_ref()?.get(mesh).copied()
    }

    /// Whether a token is signed with the newest key, if `key` was the newest before it was asked for. While nobody knows the keys it is.
    pub(crate) fn still_sign_with(&self, mesh: &str, key: Option<ProxyKey>) -> bool {
        self.0.is_none() || self.newest(mesh) == key
    }

    /// The same of a token of which one only knows that it was made after some time. In doubt it is not: another token costs little.
    pub(crate) fn have_signed_since(&self, mesh: &str, time: Timestamp) -> bool {
        let is_older = |key: ProxyKey| time.duration_since(key.created) > SLACK;
        self.0.is_none() || self.newest(mesh).is_some_and(is_older)
    }

    /// From the zone's Secrets. PURE.
    pub(crate) fn among(secrets: &[Value]) -> Self {
        let mut newest: BTreeMap<String, ProxyKey> = BTreeMap::new();
        for secret in secrets {
            let text = |field: &str| secret[field].as_str().unwrap_or_default();
            let key = ResourceKey::of::<Secret>(text("mesh"), text("name"));
            let (
                Some((TokenFamily::Dataplane { mesh }, KeySecretRole::Signing(serial))),
                Ok(created),
            ) = (TokenFamily::of_resource(&key), text("creationTime").parse())
            else {
                continue;
            };
            let key = ProxyKey { serial, created };
            let known = newest.entry(mesh).or_insert(key);
            *known = key.max(*known);
        }
        Self(Some(Arc::new(newest)))
    }
}

impl ControlPlaneClient {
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
                Ok::<_, ControlPlaneError>((ProxyKeys::among(&secrets), revision))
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
        assert!(keys.have_signed_since("shop", at(10)));
        assert!(!keys.have_signed_since("shop", at(9)), "a moment before");
        assert!(
            !keys.have_signed_since("other", at(10)),
            "its keys are gone"
        );

        let new = ProxyKey::read("1000001@2026-12-09T12:00:00.7Z");
        assert!(new.is_some() && keys.still_sign_with("shop", new));
        let old = ProxyKey::read("1000000@2026-12-05T12:00:00.7Z");
        assert!(!keys.still_sign_with("shop", old) && !keys.still_sign_with("other", old));

        let untold = ProxyKeys::default();
        assert!(untold.have_signed_since("shop", at(9)) && untold.still_sign_with("shop", old));
    }
}
