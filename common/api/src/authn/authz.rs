//! Maps API operations to the permissions that they require. The permission table and the decision
//! function are in `torii_auth::rbac`.

mod cache;
pub(crate) mod reports;
pub(crate) mod tokens;
pub(crate) mod write;

use torii_auth::{AccessVerb, Permissions, Target};
use torii_resource::redact::RedactionMode;
use torii_resource::{Descriptor, Resource, ResourceKey};

use crate::server::problem::Problem;
pub(crate) use cache::{AccessPolicyCache, KINDS};

/// Checks that the caller may read at least some resources of a kind.
pub(crate) fn check_list(permissions: &Permissions, kind: &Descriptor) -> Result<(), Problem> {
    if permissions.allows_some(AccessVerb::Read, kind.name) {
        return Ok(());
    }
    let mut target = Target::all(kind.name);
    (target.name, target.mesh) = (None, None);
    let action = format!("read resources of type {}", kind.name);
    Err(permissions.missing_rule("READ", &target, &action).into())
}

/// Checks that the caller may read `stored`, or learn that nothing has this key. The error is the
/// same in both cases.
pub(crate) fn check_get(
    permissions: &Permissions,
    key: &ResourceKey,
    stored: Option<&Resource>,
) -> Result<(), Problem> {
    let target = Target::key(key);
    let is_allowed = match stored {
        Some(stored) => permissions.can_read(stored),
        None => permissions.can_see_absence(&target),
    };
    if is_allowed {
        return Ok(());
    }
    Err(permissions
        .missing_rule("READ", &target, &format!("read {key}"))
        .into())
}

/// Returns the caller's redaction mode. Inline private keys are visible only to callers who may
/// read every Secret.
pub(crate) fn redaction_mode(permissions: &Permissions) -> RedactionMode {
    if permissions.allows(AccessVerb::Read, &Target::all("Secret")) {
        RedactionMode::Shown
    } else {
        RedactionMode::Masked
    }
}
