//! Token signing keys and revocation lists, loaded from the control plane's secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::kinds::Secret;
use torii_resource::{Resource, ResourceKey};

use crate::keys::{KeyError, KeySecretRole, PublicKey, REPLACED_SUFFIX, SigningKey, TokenFamily};
use crate::token::ZoneKey;

/// A signing key is missing. The message is Kuma's and is printed by its clients (recorded from
/// Kuma 2.13.9).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "there is no signing key with KID {kid}. {secret} is not found. If signing key was rotated, regenerate the token"
)]
pub struct NoSigningKey {
    kid: u64,
    secret: String,
}

impl NoSigningKey {
    pub(crate) fn new(family: &TokenFamily, kid: u64) -> Self {
        let key = match family {
            // Name the secret as it is called on the global control plane.
            TokenFamily::GlobalUser => TokenFamily::User.signing_key(kid),
            _ => family.signing_key(kid),
        };
        let secret = match family {
            TokenFamily::User | TokenFamily::GlobalUser | TokenFamily::Zone => {
                format!("GlobalSecret of name \"{}\"", key.name)
            }
            TokenFamily::Dataplane { mesh } => {
                format!("Secret of name \"{}\" in mesh \"{mesh}\"", key.name)
            }
        };
        Self { kid, secret }
    }
}

/// A secret that is named like a key but does not contain one. Other keys are unaffected.
#[derive(Debug, thiserror::Error)]
#[error(
    "{resource}: {reason}; replace it with the output of `torii generate signing-key`, or delete it"
)]
pub struct InvalidKeySecret {
    /// The invalid secret.
    pub resource: ResourceKey,
    /// Why its data is invalid.
    pub reason: String,
}

#[derive(Debug, Default)]
struct FamilyKeys {
    /// Keyed by serial. The flag is true if the secret has the canonical name for that serial.
    public_keys: BTreeMap<u64, (PublicKey, bool)>,
    signing_keys: BTreeMap<u64, (Arc<SigningKey>, bool)>,
    /// Keys that share their serial with an imported key.
    replaced_keys: Vec<ReplacedKey>,
    revoked_ids: BTreeSet<String>,
    problems: Vec<InvalidKeySecret>,
}

#[derive(Debug)]
struct ReplacedKey {
    serial: u64,
    public: PublicKey,
    private: Option<Arc<SigningKey>>,
}

/// All keys and revocation lists, grouped by token family. Clones share the keys.
#[derive(Clone, Debug, Default)]
pub struct KeyRing {
    families: BTreeMap<TokenFamily, Arc<FamilyKeys>>,
    zone_key: Option<ZoneKey>,
    saved_revocations: Arc<BTreeSet<String>>,
}

impl KeyRing {
    /// Loads all keys in `resources` and ignores other resources. Invalid keys are reported by
    /// [`problems`](Self::problems).
    pub fn from_resources<'a>(resources: impl IntoIterator<Item = &'a Resource>) -> Self {
        let mut families: BTreeMap<TokenFamily, FamilyKeys> = BTreeMap::new();
        for resource in resources {
            let Some((family, role)) = TokenFamily::from_resource_key(&resource.key) else {
                continue;
            };
            let keys = families.entry(family.clone()).or_default();
            if let Err(reason) = keys.load(&family, &role, resource) {
                keys.problems.push(InvalidKeySecret {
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
            ..Self::default()
        }
    }

    /// Makes this the ring of a zone, which renews the tokens of its proxies with `key`.
    pub fn set_zone_key(&mut self, key: ZoneKey) {
        self.zone_key = Some(key);
    }

    /// Sets the IDs of the proxy tokens that this zone has revoked, as the global control plane has
    /// saved them. After a restore, the zone's own lists can lack some.
    pub fn set_saved_revocations(&mut self, ids: BTreeSet<String>) {
        self.saved_revocations = Arc::new(ids);
    }

    /// Returns the key of the zone, or `None` at the global control plane.
    pub fn zone_key(&self) -> Option<&ZoneKey> {
        self.zone_key.as_ref()
    }

    /// Returns the unverified token that this zone has renewed, if `token` is such a successor.
    pub(crate) fn original_of(&self, token: &str, family: &TokenFamily) -> Option<String> {
        if family.is_user() {
            return None;
        }
        self.zone_key()?.open(token)
    }

    /// Reloads one family from `resources`. Other families are left untouched because parsing keys
    /// is slow.
    pub fn replace<'a>(
        &mut self,
        family: &TokenFamily,
        resources: impl IntoIterator<Item = &'a Resource>,
    ) {
        let mut loaded = Self::from_resources(resources);
        match loaded.families.remove(family) {
            Some(keys) => self.families.insert(family.clone(), keys),
            None => self.families.remove(family),
        };
    }

    /// Returns the secrets that could not be parsed as keys.
    pub fn problems(&self) -> impl Iterator<Item = &InvalidKeySecret> {
        self.families.values().flat_map(|keys| &keys.problems)
    }

    /// Returns the signing key with the highest serial, and that serial.
    ///
    /// # Errors
    /// Fails if the family has no private key. For example, a zone connected to a global control
    /// plane has none for zone tokens.
    pub fn signing_key(
        &self,
        family: &TokenFamily,
    ) -> Result<(u64, Arc<SigningKey>), NoSigningKey> {
        self.families
            .get(family)
            .and_then(|keys| keys.signing_keys.last_key_value())
            .map(|(serial, (key, _))| (*serial, Arc::clone(key)))
            .ok_or_else(|| NoSigningKey::new(family, 1))
    }

    /// Returns the private key that has this serial and belongs to `public`.
    pub(crate) fn matching_signing_key(
        &self,
        family: &TokenFamily,
        serial: u64,
        public: &PublicKey,
    ) -> Result<&SigningKey, NoSigningKey> {
        let found = self.families.get(family).and_then(|keys| {
            let mut replaced = keys.replaced_keys.iter();
            match replaced.find(|key| key.public.is_same_key(public)) {
                Some(replaced) => replaced.private.as_deref(),
                None => keys.signing_keys.get(&serial).map(|(key, _)| &**key),
            }
        });
        found.ok_or_else(|| NoSigningKey::new(family, serial))
    }

    /// Returns the keys that verify tokens with this serial: the current one, then those that it
    /// has replaced.
    pub(crate) fn verification_keys(
        &self,
        family: &TokenFamily,
        serial: u64,
    ) -> impl Iterator<Item = &PublicKey> {
        let keys = self.families.get(family).into_iter();
        let replaced = keys
            .flat_map(|keys| &keys.replaced_keys)
            .filter(move |key| key.serial == serial);
        self.public_key(family, serial)
            .into_iter()
            .chain(replaced.map(|key| &key.public))
    }

    /// Returns the public key with the given serial.
    pub fn public_key(&self, family: &TokenFamily, serial: u64) -> Option<&PublicKey> {
        let (key, _) = self.families.get(family)?.public_keys.get(&serial)?;
        Some(key)
    }

    /// Returns the meshes that have a dataplane token key with the given serial.
    pub(crate) fn meshes_with_serial(&self, serial: u64) -> impl Iterator<Item = &str> {
        self.families
            .iter()
            .filter_map(move |(family, keys)| match family {
                TokenFamily::Dataplane { mesh } if keys.public_keys.contains_key(&serial) => {
                    Some(mesh.as_str())
                }
                _ => None,
            })
    }

    /// Returns whether a token ID is on the family's revocation list. A zone's own list also applies
    /// to users of the global control plane, so that they can be locked out while it is down.
    pub fn is_revoked(&self, family: &TokenFamily, token_id: &str) -> bool {
        if !family.is_user() && self.saved_revocations.contains(token_id) {
            return true;
        }
        let is_listed = |family| {
            let keys = self.families.get(family);
            keys.is_some_and(|keys| keys.revoked_ids.contains(token_id))
        };
        is_listed(family) || *family == TokenFamily::GlobalUser && is_listed(&TokenFamily::User)
    }
}

impl FamilyKeys {
    fn load(
        &mut self,
        family: &TokenFamily,
        role: &KeySecretRole,
        resource: &Resource,
    ) -> Result<(), String> {
        let secret = resource
            .decode::<Secret>()
            .map_err(|_| "spec is not a valid Secret".to_owned())?;
        let data = secret.data.unwrap_or_default();
        let to_message = |error: KeyError| error.to_string();
        // A mesh's name may contain the suffix too.
        let is_replaced = |serial: &u64| {
            let mut names = [
                Some(family.signing_key(*serial)),
                family.public_key(*serial),
            ]
            .into_iter()
            .flatten();
            names.any(|key| resource.key.name.starts_with(&(key.name + REPLACED_SUFFIX)))
        };
        match role {
            KeySecretRole::Revocations => {
                let list =
                    std::str::from_utf8(&data).map_err(|_| "data is not valid UTF-8".to_owned())?;
                self.revoked_ids.extend(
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
                let key = PublicKey::from_bytes(&data).map_err(to_message)?;
                if is_replaced(serial) {
                    self.replaced_keys.push(ReplacedKey {
                        serial: *serial,
                        public: key.clone(),
                        private: None,
                    });
                }
                insert_preferring_canonical(&mut self.public_keys, *serial, key, canonical);
            }
            KeySecretRole::Signing(serial) => {
                let canonical = family.signing_key(*serial) == resource.key;
                let key = Arc::new(SigningKey::from_bytes(&data).map_err(to_message)?);
                let public = key.public().map_err(to_message)?;
                if is_replaced(serial) {
                    self.replaced_keys.push(ReplacedKey {
                        serial: *serial,
                        public: public.clone(),
                        private: Some(Arc::clone(&key)),
                    });
                }
                insert_preferring_canonical(&mut self.public_keys, *serial, public, canonical);
                insert_preferring_canonical(&mut self.signing_keys, *serial, key, canonical);
            }
        }
        Ok(())
    }
}

/// Inserts a key. If two names map to the same serial (`…-2` and `…-0002`), the canonical name wins
/// regardless of order.
fn insert_preferring_canonical<K>(
    keys: &mut BTreeMap<u64, (K, bool)>,
    serial: u64,
    key: K,
    canonical: bool,
) {
    if canonical || !keys.contains_key(&serial) {
        keys.insert(serial, (key, canonical));
    }
}

#[cfg(test)]
mod tests;
