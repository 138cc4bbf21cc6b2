//! AccessRole and AccessRoleBinding: what users may do through the REST API (decision 029).
//!
//! The fields are those of Kong Mesh, with additions. Unknown fields are errors, because a limit
//! that is ignored would grant more than its author meant.

mod validate;

use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, Scope, SyncFlags};
use crate::targetref::TargetKind;
use crate::validation::check_spec;
use crate::violation::Violations;

/// Name of the shipped role that reads everything except secrets.
pub const VIEWER_ROLE: &str = "viewer";
/// Name of the shipped role that writes routes.
pub const ROUTE_EDITOR_ROLE: &str = "route-editor";
/// Name of the shipped role that may do everything.
pub const ADMIN_ROLE: &str = "admin";
/// Name of the shipped binding, which gives [`VIEWER_ROLE`] to every user.
pub const DEFAULT_BINDING: &str = "default";
/// The group that contains every user with a valid token.
pub const AUTHENTICATED_GROUP: &str = "mesh-system:authenticated";

/// Returns whether a kind is AccessRole or AccessRoleBinding.
pub fn is_kind(kind: &str) -> bool {
    kind == AccessRole::DESCRIPTOR.name || kind == AccessRoleBinding::DESCRIPTOR.name
}

/// Describes a kind that only the global control plane can write, so that no zone can grant anything.
const fn descriptor(
    name: &'static str,
    plural: &'static str,
    aliases: &'static [&'static str],
) -> Descriptor {
    Descriptor {
        aliases,
        scope: Scope::Global,
        hashed: false,
        namespaced: false,
        ..Descriptor::json(name, plural, &[], SyncFlags::GLOBAL_TO_ZONE)
    }
}

/// A named set of permissions. It has no effect until an AccessRoleBinding gives it to someone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AccessRole {
    /// A request is allowed if any rule allows it.
    pub rules: Vec<AccessRule>,
}

impl JsonKind for AccessRole {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = true;
    const DESCRIPTOR: Descriptor = descriptor("AccessRole", "accessroles", &["access-roles"]);

    fn validate(spec: &Self, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| validate::role(spec, checker))
    }

    fn warnings(spec: &Self) -> Violations {
        check_spec(|checker| validate::warn_role(spec, checker))
    }
}

/// Allows actions on the resources that meet all of its limits. An empty field does not limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AccessRule {
    /// The actions. At least one.
    pub access: Vec<AccessVerb>,
    /// Kinds, such as `HTTPRoute`, or `*`. `READ` applies to secrets only if this is not empty.
    pub types: Vec<String>,
    /// Names of resources, without their namespace. A name may end with `*`.
    pub names: Vec<String>,
    /// The name of a mesh, or `*` for any. Gateway API objects are in no mesh.
    pub mesh: String,
    /// Namespaces of Gateway API objects, and of policies and services in Kubernetes format.
    pub namespaces: Vec<String>,
    /// The zones in which the resources are written.
    pub zones: Vec<String>,
    /// The hostnames that routes and listeners may have. A hostname may start with `*.`.
    pub hostnames: Vec<String>,
    /// Conditions on the content of a policy or dataplane token, any of which may hold.
    pub when: Vec<AccessQualifier>,
}

/// An action that a rule allows.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum AccessVerb {
    /// Get, list and watch resources, with their history, status and traffic counters.
    Read,
    /// Create resources. Includes `READ`, except of secrets.
    Create,
    /// Replace resources. Includes `READ`, except of secrets.
    Update,
    /// Delete resources. Includes `READ`, except of secrets.
    Delete,
    /// Refer to a secret from another resource. `READ` or `UPDATE` of the secret includes it.
    Use,
    /// Read the Envoy configuration of proxies, and explain any request.
    ViewConfigDump,
    /// Read the Envoy statistics of proxies.
    ViewStats,
    /// Read the Envoy cluster state of proxies.
    ViewClusters,
    /// Read the audit log and the list of tokens.
    ViewAuditLog,
    /// Issue dataplane tokens.
    GenerateDataplaneToken,
    /// Issue user tokens that allow no more than the caller's own.
    GenerateUserToken,
    /// Issue zone tokens with the scopes `ingress` and `egress`.
    GenerateZoneToken,
    /// Accepted for the roles of Kong Mesh. A zone token with the scope `cp` requires `ADMINISTER`.
    GenerateZoneCpToken,
    /// Everything, including backups, cluster membership, signing keys and revocation.
    Administer,
}

impl AccessVerb {
    /// All actions.
    pub const ALL: [Self; 14] = [
        Self::Read,
        Self::Create,
        Self::Update,
        Self::Delete,
        Self::Use,
        Self::ViewConfigDump,
        Self::ViewStats,
        Self::ViewClusters,
        Self::ViewAuditLog,
        Self::GenerateDataplaneToken,
        Self::GenerateUserToken,
        Self::GenerateZoneToken,
        Self::GenerateZoneCpToken,
        Self::Administer,
    ];

    /// Returns whether the action applies to resources, which a rule selects by `types`.
    pub fn is_for_resources(self) -> bool {
        self <= Self::Use
    }

    /// Parses a name in either case, with `-` or `_` between its words.
    pub fn parse(name: &str) -> Option<Self> {
        let name = name.replace('-', "_").to_ascii_uppercase();
        serde_json::from_value(name.into()).ok()
    }
}

impl fmt::Display for AccessVerb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Conditions that must all hold. In a tag value, a final `*` matches any text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct AccessQualifier {
    /// The top-level target of a targetRef policy.
    pub target_ref: Option<TargetCondition>,
    /// The target of a `to` item. Every item of a policy must meet some qualifier.
    pub to: Option<ItemCondition>,
    /// The target of a `from` item. Every item of a policy must meet some qualifier.
    pub from: Option<ItemCondition>,
    /// Every source of a source/destination policy.
    pub sources: Option<SelectorCondition>,
    /// Every destination of a source/destination policy.
    pub destinations: Option<SelectorCondition>,
    /// Every selector of a resource that selects proxies.
    pub selectors: Option<SelectorCondition>,
    /// The tags of a dataplane token.
    pub dp_token: Option<TokenCondition>,
}

/// A condition on a reference.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TargetCondition {
    /// The kind that it must have.
    pub kind: TargetKind,
    /// The name that it must have. Defaults to any.
    #[serde(default)]
    pub name: String,
    /// The namespace that it must name. With a `name`, defaults to none, and otherwise to any.
    #[serde(default)]
    pub namespace: String,
    /// Tags that it must have.
    #[serde(default)]
    pub tags: BTreeMap<String, String>,
    /// Labels that it must have.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
}

/// A condition on a `to` or `from` item.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ItemCondition {
    /// The target of the item.
    pub target_ref: TargetCondition,
}

/// A condition on a selector.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SelectorCondition {
    /// Tags that it must have.
    pub r#match: BTreeMap<String, String>,
}

/// A condition on a dataplane token.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenCondition {
    /// Tags to which the token must be limited.
    pub tags: Vec<TokenTag>,
}

/// A tag of a dataplane token.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenTag {
    /// The name of the tag.
    pub name: String,
    /// Its only value.
    pub value: String,
}

/// Gives roles to users and groups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AccessRoleBinding {
    /// Who gets the roles.
    pub subjects: Vec<AccessSubject>,
    /// Names of AccessRoles. `viewer`, `route-editor` and `admin` always exist.
    pub roles: Vec<String>,
    /// Limits that are added to every rule of the roles.
    pub scope: AccessScope,
}

impl JsonKind for AccessRoleBinding {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = true;
    const DESCRIPTOR: Descriptor = descriptor(
        "AccessRoleBinding",
        "accessrolebindings",
        &["access-role-bindings"],
    );

    fn validate(spec: &Self, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| validate::binding(spec, checker))
    }

    fn warnings(spec: &Self) -> Violations {
        check_spec(|checker| validate::warn_binding(spec, checker))
    }
}

/// A user or a group.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AccessSubject {
    /// What the name refers to.
    pub r#type: SubjectType,
    /// The name, as in the user's token.
    pub name: String,
}

/// The type of a subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum SubjectType {
    /// One user.
    User,
    /// Every user in a group.
    Group,
}

/// Limits on the resources that a rule applies to. Each field is like that of a rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AccessScope {
    /// Names of resources, without their namespace. A name may end with `*`.
    pub names: Vec<String>,
    /// The name of a mesh, or `*` for any.
    pub mesh: String,
    /// Names of namespaces.
    pub namespaces: Vec<String>,
    /// The zones in which the resources are written.
    pub zones: Vec<String>,
    /// The hostnames that routes and listeners may have. A hostname may start with `*.`.
    pub hostnames: Vec<String>,
}

impl AccessRule {
    /// Returns the limits that a binding can also set.
    pub fn scope(&self) -> AccessScope {
        AccessScope {
            names: self.names.clone(),
            mesh: self.mesh.clone(),
            namespaces: self.namespaces.clone(),
            zones: self.zones.clone(),
            hostnames: self.hostnames.clone(),
        }
    }
}
