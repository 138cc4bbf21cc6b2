//! Queries and responses of `/torii/access`: what a user may do.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// Asks about another user than the caller, which requires read access to all roles and bindings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct AccessSubjectQuery {
    /// Name of the user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Groups of the user, separated by commas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups: Option<String>,
}

/// Response to `GET /torii/access`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct UserAccess {
    /// Name of the user.
    pub name: String,
    /// Groups of the user.
    pub groups: Vec<String>,
    /// The groups that no binding gives anything to.
    pub unbound_groups: Vec<String>,
    /// Whether the user may do everything.
    pub admin: bool,
    /// Whether the user may read the audit log.
    pub reads_audit_log: bool,
    /// The kinds of which the user may read at least some resources.
    pub readable_kinds: Vec<String>,
    /// The kinds of which the user may create, update or delete at least some resources.
    pub writable_kinds: Vec<String>,
    /// The rules that bindings give to the user.
    pub rules: Vec<BoundRule>,
}

/// A rule of a role, as a binding gives it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct BoundRule {
    /// Name of the AccessRoleBinding.
    pub binding: String,
    /// Name of the AccessRole.
    pub role: String,
    /// The actions, such as `READ`.
    pub access: Vec<String>,
    /// The kinds. Empty if the rule lists none.
    pub types: Vec<String>,
    /// The limits of the rule and the binding, such as `namespaces=blog`. All must hold.
    pub limits: Vec<String>,
}

/// Query of `GET /torii/access/check`. An omitted attribute stands for all of its values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct AccessCheckQuery {
    /// The action, such as `UPDATE`.
    #[param(example = "READ")]
    pub access: String,
    /// The kind. Required for `READ`, `CREATE`, `UPDATE`, `DELETE` and `USE`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[param(example = "HTTPRoute")]
    pub kind: Option<String>,
    /// The mesh.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mesh: Option<String>,
    /// The name. Without `hostnames`, a stored resource that the caller may read is evaluated as it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The zone. Defaults to that of this control plane.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The hostnames of a route or listener, separated by commas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostnames: Option<String>,
}

/// Response to `GET /torii/access/check`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct AccessDecision {
    /// Whether a rule allows the action. A write can still be denied for the secrets that it uses.
    pub allowed: bool,
    /// The bindings that allow it, or the rule that is missing.
    pub reason: String,
}
