//! The roles and bindings of one revision, indexed by subject.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_resource::JsonKind as _;
use torii_resource::ResourceKey;
use torii_resource::edge;
use torii_resource::kinds::access_role::{
    ADMIN_ROLE, AccessRule, AccessScope, AccessSubject, AccessVerb, DEFAULT_BINDING,
    ROUTE_EDITOR_ROLE, SubjectType, VIEWER_ROLE,
};
use torii_resource::kinds::{AccessRole, AccessRoleBinding};

use super::grant::{Grant, Rule};
use super::permissions::Permissions;
use super::target::kind_set;
use super::{ADMIN, AUTHENTICATED, Identity};

/// Returns the kinds that the shipped role `route-editor` writes, sorted. A policy for a gateway also
/// needs the right to update that gateway.
fn route_editor_kinds() -> Vec<&'static str> {
    let mut kinds = vec![
        "GRPCRoute",
        "HTTPRoute",
        "MeshGatewayRoute",
        "MeshHTTPRoute",
        "MeshTCPRoute",
        "TCPRoute",
        "TLSRoute",
        "UDPRoute",
    ];
    kinds.extend(edge::route_editor_kinds());
    kinds.sort_unstable();
    kinds
}

/// Returns the roles that exist unless a stored role has the same name.
fn shipped_roles() -> [(&'static str, AccessRule); 3] {
    use AccessVerb::{Create, Delete, Read, Update, ViewClusters, ViewConfigDump, ViewStats};
    let rule = |access: &[AccessVerb], types: &[&str]| AccessRule {
        access: access.to_vec(),
        types: types.iter().map(|&name| name.to_owned()).collect(),
        ..AccessRule::default()
    };
    [
        (
            VIEWER_ROLE,
            rule(&[Read, ViewConfigDump, ViewStats, ViewClusters], &[]),
        ),
        (
            ROUTE_EDITOR_ROLE,
            rule(&[Read, Create, Update, Delete], &route_editor_kinds()),
        ),
        (ADMIN_ROLE, rule(&AccessVerb::ALL, &["*"])),
    ]
}

/// Returns the binding that exists unless a stored binding is named `default`.
fn shipped_binding() -> AccessRoleBinding {
    AccessRoleBinding {
        subjects: vec![AccessSubject {
            r#type: SubjectType::Group,
            name: AUTHENTICATED.to_owned(),
        }],
        roles: vec![VIEWER_ROLE.to_owned()],
        scope: AccessScope::default(),
    }
}

#[derive(Debug)]
struct Binding {
    grants: Arc<[Grant]>,
    has_subjects: bool,
    missing_roles: Vec<String>,
}

/// The grants of each binding of a user or group.
type BySubject = BTreeMap<String, Vec<Arc<[Grant]>>>;

/// Who may do what. Build it once for each change of the roles or bindings.
#[derive(Debug)]
pub struct AccessPolicy {
    roles: BTreeMap<Arc<str>, Vec<Arc<Rule>>>,
    bindings: BTreeMap<Arc<str>, Binding>,
    users: BySubject,
    groups: BySubject,
}

impl AccessPolicy {
    /// Compiles the keys and specs of the stored roles and bindings, together with the shipped ones.
    /// One that does not decode, as when a newer version wrote it, grants nothing.
    pub fn new<'a>(stored: impl IntoIterator<Item = (&'a ResourceKey, &'a [u8])>) -> Self {
        let compile = |rules: Vec<AccessRule>| -> Vec<_> {
            rules
                .into_iter()
                .map(|rule| Arc::new(Rule::new(rule)))
                .collect()
        };
        let shipped = shipped_roles().map(|(name, rule)| (Arc::from(name), compile(vec![rule])));
        let mut roles = BTreeMap::from(shipped);
        let mut bindings = BTreeMap::from([(DEFAULT_BINDING, shipped_binding())]);
        for (key, spec) in stored {
            if key.kind.as_str() == AccessRole::DESCRIPTOR.name {
                let role = AccessRole::decode(spec).unwrap_or_default();
                roles.insert(key.name.as_str().into(), compile(role.rules));
            } else {
                bindings.insert(
                    &key.name,
                    AccessRoleBinding::decode(spec).unwrap_or_default(),
                );
            }
        }
        let mut policy = Self {
            roles,
            bindings: BTreeMap::new(),
            users: BySubject::new(),
            groups: BySubject::new(),
        };
        for (name, binding) in bindings {
            policy.add_binding(name.into(), binding);
        }
        policy
    }

    fn add_binding(&mut self, name: Arc<str>, spec: AccessRoleBinding) {
        let scope = Arc::new(spec.scope);
        let grants: Arc<[Grant]> = spec
            .roles
            .iter()
            .flat_map(|role| self.grants_of_role(role, &name, &scope))
            .collect();
        let mut missing_roles = spec.roles;
        missing_roles.retain(|role| !self.roles.contains_key(role.as_str()));
        let has_subjects = !spec.subjects.is_empty();
        if !grants.is_empty() {
            for subject in spec.subjects {
                let index = match subject.r#type {
                    SubjectType::User => &mut self.users,
                    SubjectType::Group => &mut self.groups,
                };
                index
                    .entry(subject.name)
                    .or_default()
                    .push(Arc::clone(&grants));
            }
        }
        let binding = Binding {
            grants,
            has_subjects,
            missing_roles,
        };
        self.bindings.insert(name, binding);
    }

    fn grants_of_role(
        &self,
        role: &str,
        binding: &Arc<str>,
        scope: &Arc<AccessScope>,
    ) -> Vec<Grant> {
        let Some((role, rules)) = self.roles.get_key_value(role) else {
            return Vec::new();
        };
        let grant = |rule: &Arc<Rule>| Grant {
            binding: Arc::clone(binding),
            role: Arc::clone(role),
            scope: Arc::clone(scope),
            rule: Arc::clone(rule),
        };
        rules.iter().map(grant).collect()
    }

    /// Returns what a caller may do, in time proportional to the caller's own bindings.
    pub fn permissions(&self, identity: &Identity) -> Permissions {
        let Identity::User { name, groups } = identity else {
            return Permissions::new(identity, Vec::new());
        };
        let by_group = groups.iter().filter_map(|group| self.groups.get(group));
        let bindings = self.users.get(name).into_iter().chain(by_group).flatten();
        Permissions::new(identity, bindings.cloned().collect())
    }

    /// Returns what a binding grants, or what a role would if a binding did not limit it.
    pub fn granted_by(&self, key: &ResourceKey) -> Vec<Grant> {
        if key.kind.as_str() == AccessRole::DESCRIPTOR.name {
            return self.grants_of_role(&key.name, &Arc::from(""), &Arc::default());
        }
        let binding = self.bindings.get(key.name.as_str());
        binding
            .map(|binding| binding.grants.to_vec())
            .unwrap_or_default()
    }

    /// Returns a namespace that a role or binding helps to divide by hostnames, and the two bindings that share it.
    /// An edge policy can name any route of its namespace, so hostnames would not separate those teams.
    pub fn divided_namespace(&self, key: &ResourceKey) -> Option<(&str, [&str; 2])> {
        let policies = kind_set(|kind| edge::policy_kind(kind.descriptor.name).is_some());
        let routes = kind_set(|kind| kind.descriptor.name.ends_with("Route"));
        let grants = || {
            self.bindings
                .values()
                .flat_map(|binding| binding.grants.iter())
        };
        let is_role = key.kind.as_str() == AccessRole::DESCRIPTOR.name;
        for grant in grants()
            .filter(|grant| **(if is_role { &grant.role } else { &grant.binding }) == *key.name)
        {
            for other in grants().filter(|other| other.binding != grant.binding) {
                let found = grant
                    .divides_namespace(other, policies, routes)
                    .or_else(|| other.divides_namespace(grant, policies, routes));
                if let Some(namespace) = found {
                    return Some((namespace, [&grant.binding, &other.binding]));
                }
            }
        }
        None
    }

    /// Returns the roles that a binding names and that do not exist.
    pub fn missing_roles(&self, binding: &str) -> &[String] {
        self.bindings
            .get(binding)
            .map_or(&[], |binding| &binding.missing_roles)
    }

    /// Returns whether the members of a group get anything from it.
    pub fn grants_to_group(&self, group: &str) -> bool {
        group == ADMIN || self.groups.contains_key(group)
    }

    /// Returns a grant that makes someone an admin.
    pub fn any_admin(&self) -> Option<&Grant> {
        let bindings = self
            .bindings
            .values()
            .filter(|binding| binding.has_subjects);
        bindings
            .flat_map(|binding| binding.grants.iter())
            .find(|grant| grant.is_admin())
    }
}
