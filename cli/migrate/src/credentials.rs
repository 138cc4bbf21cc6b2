//! Imports signing keys and revocation lists so that the tokens of both products keep their state.
//!
//! Kuma and Torii both name their first keys with serial 1. Kuma's key gets that name, because Kuma
//! zones look it up by name. Torii's key stays valid under another name.

use std::collections::BTreeSet;

use torii_auth::TokenFamily;
use torii_auth::keys::{KeySecretRole, REPLACED_SUFFIX};
use torii_resource::{Mode, ResourceKey};

use super::imported::{ImportedResource, secret, secret_data};
use super::options::StoredResources;

/// Adds the stored IDs to a revocation list. For a signing key that replaces a different one, returns
/// the secret that keeps the stored key.
pub(super) fn merge(
    imported: &mut ImportedResource,
    stored: &StoredResources,
    mode: &Mode,
) -> Result<Option<ImportedResource>, String> {
    let key = imported.key().clone();
    let (Some((family, role)), Some(existing)) =
        (TokenFamily::from_resource_key(&key), stored.get(&key))
    else {
        return Ok(None);
    };
    let old = secret_data(existing);
    let new = secret_data(&imported.document);
    match role {
        _ if old == new => Ok(None),
        KeySecretRole::Revocations => {
            let both = [old, new].join(&b',');
            let both = String::from_utf8_lossy(&both);
            let ids: BTreeSet<_> = both.split(',').map(str::trim).collect();
            let ids: Vec<_> = ids.into_iter().filter(|id| !id.is_empty()).collect();
            *imported = ImportedResource::new(secret(&key, ids.join(",").as_bytes()), mode)?;
            Ok(None)
        }
        KeySecretRole::Signing(serial) => {
            let prefix = family.signing_key(serial).name + REPLACED_SUFFIX;
            let mut kept = ResourceKey::new(key.kind.as_str(), &key.mesh, &prefix);
            for number in 2_u64.. {
                if !stored.contains_key(&kept) {
                    break;
                }
                kept.name = format!("{prefix}-{number}");
            }
            ImportedResource::new(secret(&kept, &old), mode).map(Some)
        }
        KeySecretRole::Public(_) => Ok(None),
    }
}
