//! One rule of a role, as one binding gives it.

use std::sync::Arc;

use torii_resource::kinds::access_role::{AccessRule, AccessScope, AccessVerb};
use torii_resource::kinds::{AccessRole, AccessRoleBinding};
use torii_resource::{Access, JsonKind as _, ResourceKey, hostname, served_hostnames, tags};

use super::qualifier::{self, covers};
use super::target::{ALL, KindSet, NO_KIND, Target, kind_set};

/// A rule in the form in which it is evaluated.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Rule {
    spec: AccessRule,
    scope: AccessScope,
    /// The kinds that each action applies to, including the actions that others imply.
    kinds: [KindSet; AccessVerb::ALL.len()],
}

impl Rule {
    pub(super) fn new(spec: AccessRule) -> Self {
        let is_listed = |name: &str| {
            spec.types
                .iter()
                .any(|listed| listed == name || listed == ALL)
        };
        let listed = kind_set(|kind| is_listed(kind.descriptor.name));
        let of_class = |access| kind_set(|kind| kind.descriptor.access == access);
        let open = of_class(Access::Open);
        let secret = of_class(Access::Admin);
        let (readable, writable) = if spec.types.is_empty() {
            (open, open | secret)
        } else {
            (listed, listed)
        };
        let mut kinds = [0; AccessVerb::ALL.len()];
        let mut add = |verb: AccessVerb, set: KindSet| kinds[verb as usize] |= set;
        for &verb in &spec.access {
            match verb {
                AccessVerb::Read => {
                    add(verb, readable);
                    add(AccessVerb::Use, readable & secret);
                }
                AccessVerb::Create | AccessVerb::Update | AccessVerb::Delete => {
                    add(verb, writable);
                    // Kong Mesh's roles have no read access, because everyone has it there.
                    add(AccessVerb::Read, writable & open);
                    if verb == AccessVerb::Update {
                        add(AccessVerb::Use, writable & secret);
                    }
                }
                AccessVerb::Use => add(verb, writable & secret),
                // Only an admin may issue this token, because it gets signing keys.
                AccessVerb::GenerateZoneCpToken => {}
                _ => add(verb, NO_KIND),
            }
        }
        Self {
            scope: spec.scope(),
            spec,
            kinds,
        }
    }
}

/// A rule that a binding gives to its subjects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// Name of the AccessRoleBinding.
    pub binding: Arc<str>,
    /// Name of the AccessRole.
    pub role: Arc<str>,
    /// The limits that the binding adds.
    pub scope: Arc<AccessScope>,
    pub(super) rule: Arc<Rule>,
}

impl Grant {
    /// Returns the rule as its role has it.
    pub fn rule(&self) -> &AccessRule {
        &self.rule.spec
    }

    /// Returns the keys of the binding and the role. Shipped ones are not stored.
    pub fn sources(&self) -> [ResourceKey; 2] {
        [
            ResourceKey::new(AccessRoleBinding::DESCRIPTOR.name, "", &self.binding),
            ResourceKey::new(AccessRole::DESCRIPTOR.name, "", &self.role),
        ]
    }

    fn scopes(&self) -> [&AccessScope; 2] {
        [&self.rule.scope, &self.scope]
    }

    pub(super) fn kinds(&self, verb: AccessVerb) -> KindSet {
        self.rule.kinds[verb as usize]
    }

    /// Returns whether the grant allows everything.
    pub(super) fn is_admin(&self) -> bool {
        self.kinds(AccessVerb::Administer) != 0 && self.is_unlimited()
    }

    /// Returns whether only the kind of a target matters.
    pub(super) fn is_unlimited(&self) -> bool {
        self.rule().when.is_empty()
            && self
                .scopes()
                .iter()
                .all(|scope| **scope == AccessScope::default())
    }

    pub(super) fn limits_hostnames(&self) -> bool {
        self.scopes()
            .iter()
            .any(|scope| !scope.hostnames.is_empty())
    }

    /// Returns whether a condition names the service of a dataplane token. Such a token gets that
    /// service's keys, even if its issuer may not use them.
    pub(super) fn names_token_service(&self) -> bool {
        let tokens = self
            .rule()
            .when
            .iter()
            .filter_map(|qualifier| qualifier.dp_token.as_ref());
        let mut required = tokens.flat_map(|token| &token.tags);
        required.any(|tag| tag.name == tags::SERVICE)
    }

    /// Returns a pattern that covers every mesh to which the grant applies.
    pub(super) fn mesh(&self) -> &str {
        let mut limits = self.scopes().into_iter().flat_map(meshes);
        limits.find(|mesh| *mesh != ALL).map_or(ALL, String::as_str)
    }

    /// Returns whether the grant lists names.
    pub fn limits_names(&self) -> bool {
        self.scopes().iter().any(|scope| !scope.names.is_empty())
    }

    /// Returns whether the grant says whose resources it is for by more than their content. Only then
    /// does one with hostnames apply to kinds that have none.
    pub(super) fn names_owner(&self) -> bool {
        self.limits_names()
            || self
                .scopes()
                .iter()
                .any(|scope| !scope.namespaces.is_empty())
    }

    /// Returns a namespace in which this grant allows `policies` on the future `routes` of `other`, although
    /// it does not cover their hostnames.
    pub(super) fn divides_namespace<'a>(
        &'a self,
        other: &'a Self,
        policies: KindSet,
        routes: KindSet,
    ) -> Option<&'a str> {
        let scopes = || self.scopes().into_iter().chain(other.scopes());
        let is_team = |grant: &Self| {
            grant
                .scopes()
                .iter()
                .flat_map(|scope| &scope.namespaces)
                .any(|namespace| namespace != "*")
        };
        let is_shared =
            |name: &&String| scopes().all(|scope| is_within(&scope.namespaces, Some(name), covers));
        let shared = scopes()
            .flat_map(|scope| &scope.namespaces)
            .find(is_shared)?;
        let mut hostnames = other
            .scopes()
            .into_iter()
            .flat_map(|scope| &scope.hostnames);
        let is_divided = self.kinds(AccessVerb::Create) & policies != 0
            && other.kinds(AccessVerb::Create) & routes != 0
            && is_team(self)
            && is_team(other)
            && !self.limits_names()
            && hostnames.any(|name| other.allows_hostname(name) && !self.allows_hostname(name));
        is_divided.then_some(shared)
    }

    pub(super) fn allows_hostname(&self, name: &str) -> bool {
        self.scopes()
            .iter()
            .all(|scope| is_within(&scope.hostnames, Some(name), hostname::covers))
    }

    /// Returns whether the grant applies to a target, apart from its hostnames and `when`.
    pub(super) fn matches_metadata(&self, verb: AccessVerb, target: &Target<'_>) -> bool {
        self.kinds(verb) & target.kinds != 0
            && self.scopes().iter().all(|scope| {
                is_within(&scope.namespaces, target.namespace, covers)
                    && is_within(meshes(scope), target.mesh, covers)
                    && is_within(&scope.zones, target.zone, covers)
                    && is_within(&scope.names, target.name, covers)
            })
    }

    /// Returns whether the grant applies to a target, apart from its hostnames. To decide a request,
    /// use [`Permissions::decide`](super::Permissions::decide).
    pub fn matches(&self, verb: AccessVerb, target: &Target<'_>) -> bool {
        self.matches_metadata(verb, target) && qualifier::is_met(&self.rule().when, target)
    }

    /// Returns the kinds for which this grant allows `verb` wherever `other` does. It may miss some.
    pub(super) fn covered_kinds(&self, verb: AccessVerb, other: &Self) -> KindSet {
        let includes = |list: fn(&AccessScope) -> &[String], covers: fn(&str, &str) -> bool| {
            self.scopes().into_iter().map(list).all(|granted| {
                granted.is_empty()
                    || other.scopes().into_iter().map(list).any(|others| {
                        !others.is_empty()
                            && others
                                .iter()
                                .all(|value| is_within(granted, Some(value), covers))
                    })
            })
        };
        let own_when = &self.rule().when;
        let other_when = &other.rule().when;
        let is_wider = includes(|scope| &scope.names, covers)
            && includes(meshes, covers)
            && includes(|scope| &scope.namespaces, covers)
            && includes(|scope| &scope.zones, covers)
            && (own_when.is_empty()
                || !other_when.is_empty() && other_when.iter().all(|qualifier| own_when.contains(qualifier)))
            // Here, names extend the rule from the caller's own name to others.
            && (verb != AccessVerb::GenerateUserToken || self.limits_names() || !other.limits_names());
        if !is_wider {
            return 0;
        }
        let with_hostnames = kind_set(|kind| served_hostnames::applies_to(kind.descriptor.name));
        let applies_without = |grant: &Self| !grant.limits_hostnames() || grant.names_owner();
        let mut kinds = 0;
        if includes(|scope| &scope.hostnames, hostname::covers) {
            kinds |= with_hostnames;
        }
        if applies_without(self) || !applies_without(other) {
            kinds |= !with_hostnames;
        }
        kinds & self.kinds(verb)
    }
}

fn meshes(scope: &AccessScope) -> &[String] {
    if scope.mesh.is_empty() {
        &[]
    } else {
        std::slice::from_ref(&scope.mesh)
    }
}

fn is_within(limit: &[String], value: Option<&str>, covers: fn(&str, &str) -> bool) -> bool {
    limit.is_empty()
        || value.is_some_and(|value| limit.iter().any(|pattern| covers(pattern, value)))
}
