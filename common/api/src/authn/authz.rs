//! Maps API operations to the permissions that they require. The permission table is in
//! `torii_auth`.

use torii_auth::{Action, Identity};
use torii_resource::redact::RedactionMode;
use torii_resource::{Access, Descriptor};

use crate::server::problem::Problem;

/// Checks a permission. Fails with 401 for anonymous callers and 403 otherwise.
pub(crate) fn check(identity: &Identity, action: Action) -> Result<(), Problem> {
    torii_auth::check(identity, action).map_err(Problem::from)
}

/// Checks that the caller may read resources of a kind.
pub(crate) fn check_read(identity: &Identity, kind: &Descriptor) -> Result<(), Problem> {
    check(identity, Action::ReadResource(kind.access)).map_err(|problem| with_kind(problem, kind))
}

/// Checks that the caller may write resources of a kind.
pub(crate) fn check_write(identity: &Identity, kind: &Descriptor) -> Result<(), Problem> {
    check(identity, Action::WriteResource(kind.access)).map_err(|problem| with_kind(problem, kind))
}

/// Returns the caller's redaction mode. Inline private keys are visible only to callers who may
/// read Secrets.
pub(crate) fn redaction_mode(identity: &Identity) -> RedactionMode {
    match torii_auth::check(identity, Action::ReadResource(Access::Admin)) {
        Ok(()) => RedactionMode::Shown,
        Err(_) => RedactionMode::Masked,
    }
}

fn with_kind(problem: Problem, kind: &Descriptor) -> Problem {
    Problem {
        detail: format!("{} (type {:?})", problem.detail, kind.name),
        ..problem
    }
}
