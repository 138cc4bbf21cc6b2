//! Rights that operations of the API need; whether a caller has one is `torii_auth`'s one table.

use torii_auth::{Action, Identity};
use torii_resource::redact::RedactionMode;
use torii_resource::{Access, Descriptor};

use crate::server::problem::Problem;

/// Refuses a caller who may not: 401 for nobody, 403 for others.
pub(crate) fn check(identity: &Identity, action: Action) -> Result<(), Problem> {
    torii_auth::check(identity, action).map_err(Problem::from)
}

/// Refuses a caller who may not read resources of a kind.
pub(crate) fn read(identity: &Identity, kind: &Descriptor) -> Result<(), Problem> {
    check(identity, Action::ReadResource(kind.access)).map_err(|problem| named(problem, kind))
}

/// Refuses a caller who may not write resources of a kind.
pub(crate) fn write(identity: &Identity, kind: &Descriptor) -> Result<(), Problem> {
    check(identity, Action::WriteResource(kind.access)).map_err(|problem| named(problem, kind))
}

/// Private keys in resources that everybody reads are shown to those who may read Secrets.
pub(crate) fn private_keys(identity: &Identity) -> RedactionMode {
    match torii_auth::check(identity, Action::ReadResource(Access::Admin)) {
        Ok(()) => RedactionMode::Shown,
        Err(_) => RedactionMode::Masked,
    }
}

fn named(problem: Problem, kind: &Descriptor) -> Problem {
    Problem {
        detail: format!("{} (type {:?})", problem.detail, kind.name),
        ..problem
    }
}
