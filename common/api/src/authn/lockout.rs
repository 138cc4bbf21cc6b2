//! Prevents admin lockout.
//!
//! A write to the user token signing keys or revocation list is rejected if it would invalidate the
//! caller's token or leave no key to issue new ones. The caller could not undo such a write.

use jiff::Timestamp;
use torii_auth::{Identity, KeyRing, Principal, TokenError, TokenFamily};
use torii_resource::kinds::GlobalSecret;
use torii_resource::{Kind as _, Resource, ResourceKey, Stamp};
use torii_store::{Change, View};

use crate::resources::projected_state::ProjectedState;
use crate::resources::system_change::assert_unchanged;

/// Returns whether a resource is a user token key or revocation list.
pub(crate) fn affects_user_auth(key: &ResourceKey) -> bool {
    TokenFamily::from_resource_key(key).is_some_and(|(family, _)| family.is_user())
}

/// Checks that a write does not lock out `writer`.
///
/// Returns preconditions for the user token keys and revocation lists that the write leaves
/// unchanged, so that two concurrent writers cannot lock each other out.
///
/// # Errors
/// Returns why the write would cause a lockout, and how to make the change safely.
pub(crate) fn check(
    view: &View,
    after: &ProjectedState<'_>,
    writer: &Principal,
    now: Timestamp,
) -> Result<Vec<Change>, String> {
    let secrets = after.list_in(GlobalSecret::DESCRIPTOR.name, "");
    let user_secrets: Vec<Resource> = secrets
        .into_iter()
        .filter(|(key, _)| affects_user_auth(key))
        .map(|(key, spec)| Resource {
            key: key.clone(),
            labels: [].into(),
            spec: spec.to_vec().into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        })
        .collect();
    let keys = KeyRing::from_resources(&user_secrets);
    let is_modified = |key: &ResourceKey| {
        let stored = view.get(key).map(|stored| &*stored.spec);
        after.get(key) != stored
    };
    if let Some(problem) = keys
        .problems()
        .find(|problem| is_modified(&problem.resource))
    {
        return Err(format!("invalid key: {}", problem.reason));
    }
    if keys.signing_key(&TokenFamily::User).is_err() {
        return Err(format!(
            "no user token signing key would remain: {ROTATION_HINT}"
        ));
    }
    if matches!(writer.identity(), Identity::User { .. }) {
        writer
            .revalidate(&keys, now)
            .map_err(|error| lockout_message(&error))?;
    }
    let unchanged = user_secrets.iter().filter_map(|secret| {
        let stored = view.get(&secret.key)?;
        (stored.spec == secret.spec).then(|| assert_unchanged(stored))
    });
    Ok(unchanged.collect())
}

const ROTATION_HINT: &str = "add a key with the next serial number, issue a new token with `torii generate user-token`, switch to it (`--token-file`), and then remove the old key";

fn lockout_message(error: &TokenError) -> String {
    match error {
        TokenError::Revoked { id, .. } => format!(
            "this would revoke your own token ({id}): have another admin revoke it, or use a different token"
        ),
        _ => format!(
            "this would invalidate your own token and all others signed with the same key. To import from Kuma, use `torii migrate`, which keeps the tokens of both keys valid. To rotate keys, {ROTATION_HINT}"
        ),
    }
}
