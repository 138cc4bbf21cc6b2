//! PURE: nobody takes his own way in away. A write of users' signing keys or of their revocation list is refused when the
//! writer's token would not be good afterwards, or no new one could be made: he could not even undo it.

use jiff::Timestamp;
use torii_auth::{Identity, KeyRing, Principal, TokenError, TokenFamily};
use torii_resource::kinds::GlobalSecret;
use torii_resource::{Kind as _, Resource, ResourceKey, Stamp};
use torii_store::{Change, View};

use crate::resources::projected_state::ProjectedState;
use crate::resources::system_change::as_it_is;

/// Whether a resource decides who gets in.
pub(crate) fn concerns(key: &ResourceKey) -> bool {
    matches!(TokenFamily::of_resource(key), Some((TokenFamily::User, _)))
}

/// Conditions for the commit: the users' keys and revocation lists that the write leaves alone must still be as they are now,
/// so that two writers do not take each other's way in away.
///
/// `writer` is who would do it.
///
/// # Errors
/// Why the writer, or anybody, could not get in afterwards, and how to do it right.
pub(crate) fn kept(
    view: &View,
    after: &ProjectedState<'_>,
    writer: &Principal,
    now: Timestamp,
) -> Result<Vec<Change>, String> {
    let secrets = after.list_in(GlobalSecret::DESCRIPTOR.name, "");
    let users: Vec<Resource> = secrets
        .into_iter()
        .filter(|(key, _)| concerns(key))
        .map(|(key, spec)| Resource {
            key: key.clone(),
            labels: [].into(),
            spec: spec.to_vec().into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        })
        .collect();
    let keys = KeyRing::from_resources(&users);
    let written = |key: &ResourceKey| {
        let stored = view.get(key).map(|stored| &*stored.spec);
        after.get(key) != stored
    };
    if let Some(bad) = keys.problems().find(|bad| written(&bad.resource)) {
        return Err(format!("it would not be a key: {}", bad.reason));
    }
    if keys.signing_key(&TokenFamily::User).is_err() {
        return Err(format!(
            "no key would be left to sign users' tokens with: {ROTATE}"
        ));
    }
    if matches!(writer.identity(), Identity::User { .. }) {
        writer.holds(&keys, now).map_err(|error| explain(&error))?;
    }
    let unchanged = users.iter().filter_map(|user| {
        let stored = view.get(&user.key)?;
        (stored.spec == user.spec).then(|| as_it_is(stored))
    });
    Ok(unchanged.collect())
}

const ROTATE: &str = "first add a key with the next number, make a new token with `torii generate user-token` and use it \
                      (`--token-file`), then take the old key away";

fn explain(error: &TokenError) -> String {
    match error {
        TokenError::Revoked { id, .. } => format!(
            "your own token ({id}) would be refused afterwards: let another admin revoke it, or do it with a new one"
        ),
        _ => format!(
            "your own token, and every other of the same key, would be refused afterwards. In an import, leave this document \
             out or give it the next number. To change keys, {ROTATE}"
        ),
    }
}
