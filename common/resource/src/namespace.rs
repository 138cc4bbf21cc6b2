//! What a resource may do in an application namespace, which is any namespace but the control
//! plane's (decision 027).
//!
//! A resource gets labels from its namespace, including the role of a policy (targetref §1.3). The
//! role confines a policy to the proxies that its namespace may configure. The selector of a service
//! is confined to its namespace too.
//!
//! A write that breaks a rule is rejected. Stored resources may predate a rule or come from another
//! control plane, so [`check_stored`] applies the rules again.

mod list;
mod log_files;
pub(crate) mod rules;

use std::collections::BTreeMap;
use std::fmt;

use crate::json_kind::{self, JsonKind as _};
use crate::kind::Scope;
use crate::kinds::mesh_multi_zone_service::MeshMultiZoneServiceSpec;
use crate::kinds::mesh_service::MeshServiceSpec;
use crate::kinds::{MeshMultiZoneService, MeshService};
use crate::labels::{ENV_KUBERNETES, Labels, ORIGIN_GLOBAL};
use crate::meta::{Resource, ResourceKey, label};
use crate::registry;
use crate::registry::KindEntry;
use crate::targetref::PolicyRole;
use crate::validation::{check_root, check_spec};
use crate::violation::Violations;

pub use list::{NAMESPACES_LABEL, NamespaceList};
pub use log_files::log_files;
pub use rules::check_proxy_tags;

/// What an object of a namespaced kind may do in an application namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NamespaceAccess {
    /// It is rejected there. This is the default of protobuf kinds.
    Denied,
    /// It is accepted, but claims addresses or hostnames that all namespaces share, or only
    /// controllers write it. Tenants must not be allowed to write it.
    Unconfined,
    /// It affects only the proxies of its namespace, and the traffic to its services.
    Confined,
}

/// A stored resource that its namespace may not write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForbiddenResource {
    /// A policy, which [applies](crate::targetref::TargetRefPolicy::role) only in its own namespace
    /// and zone.
    Confined(Violations),
    /// Any other resource. The caller must ignore it.
    Ignored(Violations),
}

impl fmt::Display for ForbiddenResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (effect, violations) = match self {
            Self::Confined(violations) => ("applies only to that namespace's proxies", violations),
            Self::Ignored(violations) => ("is ignored", violations),
        };
        write!(
            f,
            "is not allowed in its namespace, so it {effect}: {violations}"
        )
    }
}

/// Checks a stored resource against the rules of its namespace.
///
/// # Errors
/// Returns the violations, and how the resource is kept from affecting other namespaces.
pub fn check_stored(resource: &Resource) -> Result<(), ForbiddenResource> {
    let Some(namespace) = resource.label(label::NAMESPACE) else {
        return Ok(());
    };
    let Some(kind) = registry::by_name(resource.key.kind.as_str()) else {
        return Ok(());
    };
    if !kind.is_target_ref_policy() {
        if kind.descriptor.namespaced
            && let Some(namespace) = application_namespace(resource)
        {
            let violations = rules::check_resource(kind, &namespace, &resource.spec);
            if !violations.is_empty() {
                return Err(ForbiddenResource::Ignored(violations));
            }
        }
        return Ok(());
    }
    let claimed = PolicyRole::from_label(resource.label(label::POLICY_ROLE));
    if claimed == PolicyRole::System {
        return Ok(());
    }
    let fields = json_kind::parse(&resource.spec).unwrap_or_default();
    let role = rules::policy_role(kind, namespace, &fields).map_err(ForbiddenResource::Confined)?;
    if claimed == PolicyRole::Producer && role != claimed {
        let reason = format_args!(
            "a producer can name only the services and routes of namespace {namespace}: apply the policy again"
        );
        let violations = check_spec(|checker| checker.reject("to", reason));
        return Err(ForbiddenResource::Confined(violations));
    }
    Ok(())
}

/// Returns the fields of one of Kuma's resources that have an operator which reads the proxy, such as
/// `%ENVIRONMENT(NAME)%`. Only an administrator may write those. Gateway API has no operators.
pub fn proxy_operators(resource: &Resource) -> Violations {
    if resource.key.mesh.is_empty() {
        return Violations::new();
    }
    check_root(
        |checker| match crate::format::universal::to_json(resource) {
            Ok(document) => rules::check_operators(&document, checker),
            Err(error) => checker.reject("spec", error),
        },
    )
}

/// Returns whether a resource is a producer policy, which applies in all zones. Checks the spec as
/// well as the label, because the resource may come from a zone that did not validate it.
pub fn is_producer_policy(resource: &Resource) -> bool {
    let kind = registry::by_name(resource.key.kind.as_str());
    PolicyRole::from_label(resource.label(label::POLICY_ROLE)) == PolicyRole::Producer
        && kind.is_some_and(|kind| {
            let fields = json_kind::parse(&resource.spec).unwrap_or_default();
            kind.is_target_ref_policy() && PolicyRole::of(resource, &fields) == PolicyRole::Producer
        })
}

/// Returns the namespace of a resource that was written outside the control plane's namespace. Only
/// such a resource has its namespace in its name.
fn application_namespace(resource: &Resource) -> Option<String> {
    let namespace = resource.label(label::NAMESPACE)?;
    if resource.name_in_zone() == resource.display_name() {
        return None;
    }
    Some(namespace.to_owned())
}

/// Returns the namespace to which a resource is confined. The Universal format lets an author set any
/// label, so this requires the name and all labels that the namespace would have given it.
pub fn confining_namespace<'a>(
    kind: &KindEntry,
    key: &'a ResourceKey,
    labels: &Labels,
    spec: &[u8],
) -> Option<&'a str> {
    let (name, namespace) = key.name.rsplit_once('.')?;
    if !kind.is_safe_for_tenants() || labels.get(label::NAMESPACE) != Some(namespace) {
        return None;
    }
    let given = BTreeMap::from(labels);
    let mut expected = given.clone();
    let mut violations = Violations::new();
    set_labels(
        kind,
        name,
        Some(namespace),
        spec,
        &mut expected,
        &mut violations,
    );
    (violations.is_empty() && expected == given).then_some(namespace)
}

/// Decodes a MeshService. One in an application namespace selects only the Dataplanes there.
///
/// # Errors
/// Returns the path of the first field that does not have the right type.
pub fn decode_mesh_service(resource: &Resource) -> Result<MeshServiceSpec, Violations> {
    let mut spec = MeshService::decode(&resource.spec)?;
    spec.selector.namespace = application_namespace(resource);
    Ok(spec)
}

/// Decodes a MeshMultiZoneService. One in an application namespace selects only the MeshServices of
/// that namespace, in all zones.
///
/// # Errors
/// Returns the path of the first field that does not have the right type.
pub fn decode_multi_zone_service(
    resource: &Resource,
) -> Result<MeshMultiZoneServiceSpec, Violations> {
    let mut spec = MeshMultiZoneService::decode(&resource.spec)?;
    spec.selector.namespace = application_namespace(resource);
    Ok(spec)
}

/// Checks the Kubernetes object `name` against its namespace, and sets its labels. `namespace` is
/// `None` for the system namespace. Values that the author supplied are overwritten.
pub(crate) fn set_labels(
    kind: &KindEntry,
    name: &str,
    namespace: Option<&str>,
    spec: &[u8],
    labels: &mut BTreeMap<String, String>,
    violations: &mut Violations,
) {
    let descriptor = &kind.descriptor;
    let Some(namespace) = namespace else {
        // A copy of another zone's policy keeps the role that it has there.
        let is_copy = labels.get(label::ORIGIN).map(String::as_str) == Some(ORIGIN_GLOBAL)
            && labels.contains_key(label::ZONE);
        if kind.is_target_ref_policy() && labels.contains_key(label::NAMESPACE) && !is_copy {
            let role = PolicyRole::System.as_label();
            labels.insert(label::POLICY_ROLE.to_owned(), role.to_owned());
        }
        return;
    };
    violations.extend(rules::check_resource(kind, namespace, spec));
    if descriptor.scope != Scope::Mesh {
        return;
    }
    let mut set = |key: &str, value: &str| labels.insert(key.to_owned(), value.to_owned());
    set(label::DISPLAY_NAME, name);
    set(label::NAMESPACE, namespace);
    set(label::ENV, ENV_KUBERNETES);
    if kind.is_target_ref_policy() {
        // Validation reports a malformed spec.
        let fields = json_kind::parse(spec).unwrap_or_default();
        match rules::policy_role(kind, namespace, &fields) {
            Ok(role) => drop(set(label::POLICY_ROLE, role.as_label())),
            Err(found) => violations.extend(found),
        }
    }
}

#[cfg(test)]
mod tests;
