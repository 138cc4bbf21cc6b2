//! What one caller may do. [`Permissions::decide`] makes every decision about a target.

use std::sync::Arc;

use torii_resource::kinds::access_role::AccessVerb;
use torii_resource::{Access, Resource, served_hostnames};

use super::grant::Grant;
use super::target::{KindSet, Target, kind_set};
use super::{Identity, PermissionDenied};

/// The grants of a caller at one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permissions {
    pub(super) identity: Identity,
    /// The grants of each of the caller's bindings.
    bindings: Vec<Arc<[Grant]>>,
    is_in_admin_group: bool,
    /// A grant that allows everything.
    admin: Option<Grant>,
    /// The kinds of which the caller may read every resource.
    readable: KindSet,
}

impl Permissions {
    pub(super) fn new(identity: &Identity, bindings: Vec<Arc<[Grant]>>) -> Self {
        let grants = bindings.iter().flat_map(|grants| grants.iter());
        let unlimited = grants.clone().filter(|grant| grant.is_unlimited());
        Self {
            identity: identity.clone(),
            is_in_admin_group: identity.is_in_admin_group(),
            admin: grants.clone().find(|grant| grant.is_admin()).cloned(),
            readable: unlimited.fold(0, |kinds, grant| kinds | grant.kinds(AccessVerb::Read)),
            bindings,
        }
    }

    /// Returns the rules that bindings give to the caller.
    pub fn grants(&self) -> impl Iterator<Item = &Grant> + Clone {
        self.bindings.iter().flat_map(|grants| grants.iter())
    }

    /// Returns whether the caller may do everything.
    pub fn is_admin(&self) -> bool {
        self.is_in_admin_group || self.admin.is_some()
    }

    /// Returns whether the caller may do `verb` to `target`, and passes the grants that allow it to
    /// `used`. Each hostname of the target may be allowed by another grant.
    pub fn decide<'a>(
        &'a self,
        verb: AccessVerb,
        target: &Target<'_>,
        mut used: impl FnMut(&'a Grant),
    ) -> bool {
        if target.is_internal() {
            return false;
        }
        if self.is_in_admin_group {
            return true;
        }
        if let Some(admin) = &self.admin {
            used(admin);
            return true;
        }
        if target.is_signing_key() || verb == AccessVerb::Administer {
            return false;
        }
        let mut matching = self.grants().filter(|grant| grant.matches(verb, target));
        if !served_hostnames::applies_to(target.kind_name()) {
            let grant = matching.find(|grant| !grant.limits_hostnames() || grant.names_owner());
            return grant.map(used).is_some();
        }
        let mut limited = Vec::new();
        for grant in matching {
            if !grant.limits_hostnames() {
                used(grant);
                return true;
            }
            limited.push(grant);
        }
        !limited.is_empty()
            && target.hostnames().iter().all(|hostname| {
                let grant = limited.iter().find(|grant| grant.allows_hostname(hostname));
                grant.map(|grant| used(grant)).is_some()
            })
    }

    /// Returns whether the caller may do `verb` to `target`.
    pub fn allows(&self, verb: AccessVerb, target: &Target<'_>) -> bool {
        self.decide(verb, target, |_| {})
    }

    /// Checks that the caller may do `verb` to `target`.
    ///
    /// # Errors
    /// The error describes the target, so it must come from the request and not from the store.
    pub fn require(
        &self,
        verb: AccessVerb,
        target: &Target<'_>,
        action: &str,
    ) -> Result<(), PermissionDenied> {
        if self.allows(verb, target) {
            return Ok(());
        }
        Err(self.missing_rule(&verb.to_string(), target, action))
    }

    /// Returns the error for a caller who lacks a rule with `access` for `target`.
    pub fn missing_rule(
        &self,
        access: &str,
        target: &Target<'_>,
        action: &str,
    ) -> PermissionDenied {
        let hint = if target.is_internal() {
            super::INTERNAL_HINT.to_owned()
        } else if target.is_signing_key()
            || AccessVerb::parse(access) == Some(AccessVerb::GenerateZoneCpToken)
        {
            super::ADMIN_HINT.to_owned()
        } else {
            format!(
                "requires a rule that allows access {access}{}",
                target.describe()
            )
        };
        self.denied(action, hint)
    }

    /// Returns the error for `action`, where `hint` says what the caller lacks.
    pub fn denied(&self, action: &str, hint: impl Into<String>) -> PermissionDenied {
        PermissionDenied {
            identity: self.identity.to_string(),
            action: action.to_owned(),
            hint: hint.into(),
            anonymous: self.identity == Identity::Anonymous,
        }
    }

    /// Returns whether the caller may read a resource.
    pub fn can_read(&self, resource: &Resource) -> bool {
        self.allows(AccessVerb::Read, &Target::read(resource))
    }

    /// Returns whether the caller may read every resource of a kind.
    pub fn can_read_all(&self, kind: &str) -> bool {
        let target = Target::all(kind);
        // Some Secrets are signing keys.
        let is_open = target
            .kind
            .is_some_and(|kind| kind.descriptor.access == Access::Open);
        !target.is_internal() && (self.is_admin() || is_open && self.readable & target.kinds != 0)
    }

    /// Returns whether the caller may read every resource other than secrets.
    pub fn can_read_everything(&self) -> bool {
        self.is_admin()
            || kind_set(|kind| kind.descriptor.access == Access::Open) & !self.readable == 0
    }

    /// Returns whether the caller may do `verb` to at least some resources of a kind.
    pub fn allows_some(&self, verb: AccessVerb, kind: &str) -> bool {
        let target = Target::all(kind);
        !target.is_internal()
            && (self.is_admin() || !target.is_signing_key() && self.has_any(verb, target.kinds))
    }

    pub(super) fn has_any(&self, verb: AccessVerb, kinds: KindSet) -> bool {
        self.grants().any(|grant| grant.kinds(verb) & kinds != 0)
    }

    /// Returns whether the caller may learn that no resource has the key of `target`: either they
    /// could read any resource with that key, or its name or namespace is theirs.
    pub fn can_see_absence(&self, target: &Target<'_>) -> bool {
        self.allows(AccessVerb::Read, target)
            || !target.is_signing_key()
                && self.grants().any(|grant| {
                    grant.names_owner() && grant.matches_metadata(AccessVerb::Read, target)
                })
    }

    /// Returns whether the caller may do everything that `other` allows, and passes the grants that
    /// show it to `used`.
    pub fn holds<'a>(&'a self, other: &Grant, mut used: impl FnMut(&'a Grant)) -> bool {
        if self.is_admin() || other.is_admin() {
            return self.decide(AccessVerb::Administer, &Target::other(), used);
        }
        // With a limit, this action allows nothing.
        let mut verbs = AccessVerb::ALL
            .into_iter()
            .filter(|verb| *verb != AccessVerb::Administer);
        verbs.all(|verb| {
            let mut missing = other.kinds(verb);
            // A rule for any service does not include the keys that one for a named service gives.
            let lacks_keys = verb == AccessVerb::GenerateDataplaneToken
                && other.names_token_service()
                && !Target::gateway_secrets(other.mesh())
                    .iter()
                    .all(|secrets| self.decide(AccessVerb::Use, secrets, &mut used));
            for grant in self.grants() {
                if grant.kinds(verb) & missing == 0 || lacks_keys && !grant.names_token_service() {
                    continue;
                }
                let covered = grant.covered_kinds(verb, other) & missing;
                if covered != 0 {
                    used(grant);
                    missing &= !covered;
                }
            }
            missing == 0
        })
    }

    /// Returns whether the caller may do everything that `other` may.
    pub fn includes(&self, other: &Self) -> bool {
        self == other
            || self.is_admin()
            || !other.is_admin() && other.grants().all(|grant| self.holds(grant, |_| {}))
    }
}
