//! The keys and revocation lists of a control plane, read from its secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::kinds::Secret;
use torii_resource::{Resource, ResourceKey};

use crate::keys::{KeyError, KeySecretRole, PublicKey, SigningKey, TokenFamily};

/// Missing signing key; the words are Kuma's, which its clients print (recorded 2.13.9).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "there is no signing key with KID {kid}. {holder} is not found. If signing key was rotated, regenerate the token"
)]
pub struct NoSigningKey {
    kid: u64,
    holder: String,
}

impl NoSigningKey {
    pub(crate) fn new(family: &TokenFamily, kid: u64) -> Self {
        let key = family.signing_key(kid);
        let holder = match family {
            TokenFamily::User | TokenFamily::Zone => {
                format!("GlobalSecret of name \"{}\"", key.name)
            }
            TokenFamily::Dataplane { mesh } => {
                format!("Secret of name \"{}\" in mesh \"{mesh}\"", key.name)
            }
        };
        Self { kid, holder }
    }
}

/// A secret that should be a key and is not. The others work all the same.
#[derive(Debug, thiserror::Error)]
#[error("{resource}: {reason}; replace it with `torii generate signing-key`'s output or delete it")]
pub struct BadKey {
    /// The secret.
    pub resource: ResourceKey,
    /// Fault of its data.
    pub reason: String,
}

#[derive(Debug, Default)]
struct FamilyKeys {
    /// By serial. The flag: the secret's name is the canonical one for the serial.
    verify: BTreeMap<u64, (PublicKey, bool)>,
    sign: BTreeMap<u64, (Arc<SigningKey>, bool)>,
    revoked: BTreeSet<String>,
    problems: Vec<BadKey>,
}

/// Every key and revocation list, by family. Immutable; a clone shares the keys.
#[derive(Clone, Debug, Default)]
pub struct KeyRing {
    families: BTreeMap<TokenFamily, Arc<FamilyKeys>>,
}

impl KeyRing {
    /// Reads all keys among these resources; others are passed over. Bad ones go to [`problems`](Self::problems).
    pub fn from_resources<'a>(resources: impl IntoIterator<Item = &'a Resource>) -> Self {
        let mut families: BTreeMap<TokenFamily, FamilyKeys> = BTreeMap::new();
        for resource in resources {
            let Some((family, role)) = TokenFamily::of_resource(&resource.key) else {
                continue;
            };
            let keys = families.entry(family.clone()).or_default();
            if let Err(reason) = keys.take(&family, &role, resource) {
                keys.problems.push(BadKey {
                    resource: resource.key.clone(),
                    reason,
                });
            }
        }
        let shared = families
            .into_iter()
            .map(|(family, keys)| (family, Arc::new(keys)));
        Self {
            families: shared.collect(),
        }
    }

    /// Replaces all that is known of one family by what these resources say of it. The other families' keys, which are
    /// slow to read, stay.
    pub fn replace<'a>(
        &mut self,
        family: &TokenFamily,
        resources: impl IntoIterator<Item = &'a Resource>,
    ) {
        let mut read = Self::from_resources(resources);
        match read.families.remove(family) {
            Some(keys) => self.families.insert(family.clone(), keys),
            None => self.families.remove(family),
        };
    }

    /// Secrets that should be keys and are not.
    pub fn problems(&self) -> impl Iterator<Item = &BadKey> {
        self.families.values().flat_map(|keys| &keys.problems)
    }

    /// The key to sign with: the highest serial.
    ///
    /// # Errors
    /// When there is none, as for zone tokens in a zone that follows a global.
    pub fn signing_key(
        &self,
        family: &TokenFamily,
    ) -> Result<(u64, Arc<SigningKey>), NoSigningKey> {
        self.families
            .get(family)
            .and_then(|keys| keys.sign.last_key_value())
            .map(|(serial, (key, _))| (*serial, Arc::clone(key)))
            .ok_or_else(|| NoSigningKey::new(family, 1))
    }

    /// The key that verifies tokens with this serial.
    pub fn public_key(&self, family: &TokenFamily, serial: u64) -> Option<&PublicKey> {
        let (key, _) = self.families.get(family)?.verify.get(&serial)?;
        Some(key)
    }

    /// The meshes that have a key of this serial for their data planes.
    pub(crate) fn meshes_with(&self, serial: u64) -> impl Iterator<Item = &str> {
        self.families
            .iter()
            .filter_map(move |(family, keys)| match family {
                TokenFamily::Dataplane { mesh } if keys.verify.contains_key(&serial) => {
                    Some(mesh.as_str())
                }
                _ => None,
            })
    }

    /// Whether a token id is on the family's revocation list.
    pub fn is_revoked(&self, family: &TokenFamily, token_id: &str) -> bool {
        self.families
            .get(family)
            .is_some_and(|keys| keys.revoked.contains(token_id))
    }
}

impl FamilyKeys {
    fn take(
        &mut self,
        family: &TokenFamily,
        role: &KeySecretRole,
        resource: &Resource,
    ) -> Result<(), String> {
        let secret = resource
            .decode::<Secret>()
            .map_err(|_| "its spec is not a secret".to_owned())?;
        let data = secret.data.unwrap_or_default();
        let text = |error: KeyError| error.to_string();
        match role {
            KeySecretRole::Revocations => {
                let list =
                    std::str::from_utf8(&data).map_err(|_| "its data is not text".to_owned())?;
                self.revoked.extend(
                    list.split(',')
                        .map(str::trim)
                        .filter(|id| !id.is_empty())
                        .map(str::to_owned),
                );
            }
            KeySecretRole::Public(serial) => {
                let canonical = family
                    .public_key(*serial)
                    .is_some_and(|key| key == resource.key);
                let key = PublicKey::from_bytes(&data).map_err(text)?;
                insert(&mut self.verify, *serial, key, canonical);
            }
            KeySecretRole::Signing(serial) => {
                let canonical = family.signing_key(*serial) == resource.key;
                let key = SigningKey::from_bytes(&data).map_err(text)?;
                let public = key.public().map_err(text)?;
                insert(&mut self.verify, *serial, public, canonical);
                insert(&mut self.sign, *serial, Arc::new(key), canonical);
            }
        }
        Ok(())
    }
}

/// Two names may have one serial (`…-2` and `…-0002`): the canonical one wins, whatever the order.
fn insert<K>(keys: &mut BTreeMap<u64, (K, bool)>, serial: u64, key: K, canonical: bool) {
    if canonical || !keys.contains_key(&serial) {
        keys.insert(serial, (key, canonical));
    }
}

#[cfg(test)]
mod tests;
