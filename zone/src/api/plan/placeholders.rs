//! Replaces credentials in the plan of a user who may not read them.
//!
//! Otherwise a plan would confirm a guess: a change to the value that a proxy already has changes nothing.
//! Private keys stay, because they cannot be guessed and must match their certificates.

use std::sync::Arc;

use torii_resource::edge::credentials;
use torii_resource::gateway_api::OpaqueSecret;
use torii_resource::{JsonKind as _, Resource};
use torii_store::{Batch, View};

use crate::engine::Candidate;

/// Replaces the credentials of `view` in the candidate, and those that `batch` would store.
pub(super) fn substitute(candidate: &mut Candidate, view: &View, batch: Option<&mut Batch>) {
    let kind = OpaqueSecret::DESCRIPTOR.name;
    candidate.replace(view.list(kind).map(|secret| placeholder(secret, "stored")));
    let Some(batch) = batch else { return };
    for change in &mut batch.changes {
        if change.key.kind.as_str() == kind
            && let Some(secret) = &mut change.after
        {
            *secret = placeholder(secret, "planned");
        }
    }
}

/// Returns an OpaqueSecret whose values differ from those of any other entry, Secret or `version`.
fn placeholder(secret: &Resource, version: &str) -> Arc<Resource> {
    let mut spec: OpaqueSecret = serde_json::from_slice(&secret.spec).unwrap_or_default();
    for (name, value) in &mut spec.data {
        *value = credentials::placeholder(value, &format!("{version} {} {name}", secret.key));
    }
    Arc::new(Resource {
        spec: serde_json::to_vec(&spec).unwrap_or_default().into(),
        ..secret.clone()
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use torii_resource::{ResourceKey, Stamp};

    use super::*;

    fn replaced(letter: &str, count: usize, version: &str) -> OpaqueSecret {
        let spec = json!({"data": {
            "key": letter.repeat(count),
            "same-key": letter.repeat(count),
            "users": format!("{letter}:$2y$05${}", letter.repeat(53)),
            "jwks": json!({"keys": [{"kty": "oct", "k": letter.repeat(count)}]}).to_string(),
        }});
        let secret = Resource {
            key: ResourceKey::new("OpaqueSecret", "", "keys.shop"),
            labels: [].into(),
            spec: spec.to_string().into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        serde_json::from_slice(&placeholder(&secret, version).spec).unwrap()
    }

    #[test]
    fn placeholders_are_usable_and_independent_of_values() {
        let data = replaced("x", 48, "stored").data;
        assert_eq!(data, replaced("y", 96, "stored").data);
        assert_ne!(data, replaced("x", 48, "planned").data);
        credentials::api_keys(&data).unwrap();
        credentials::password_file(&data["users"]).unwrap();
        credentials::key_set(&data["jwks"], true).unwrap();
    }
}
