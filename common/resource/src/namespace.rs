//! The labels that a resource gets from its Kubernetes namespace, including the role of a policy
//! (targetref §1.3). The role confines a policy to the proxies that its namespace may configure.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::kind::{KindEntry, Scope};
use crate::labels::{ENV_KUBERNETES, ORIGIN_GLOBAL};
use crate::meta::{Resource, label};
use crate::registry;
use crate::violation::Violations;

const SYSTEM: &str = "system";
const PRODUCER: &str = "producer";
const CONSUMER: &str = "consumer";
const WORKLOAD_OWNER: &str = "workload-owner";

/// Kinds that affect the whole mesh and have no role to confine them (targetref §1.1).
const SYSTEM_ONLY_KINDS: [&str; 5] = [
    "HostnameGenerator",
    "MeshExternalService",
    "MeshIdentity",
    "MeshOpenTelemetryBackend",
    "MeshTrust",
];

/// Kinds that only a system policy may attach to a gateway or route (targetref §2.2).
const GATEWAY_KINDS: [&str; 9] = [
    "MeshFaultInjection",
    "MeshHTTPRoute",
    "MeshMetric",
    "MeshProxyPatch",
    "MeshRateLimit",
    "MeshRetry",
    "MeshTCPRoute",
    "MeshTimeout",
    "MeshTrace",
];

/// The parts of a policy that decide its role.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct RoleSpec {
    target_ref: Option<RoleTarget>,
    from: Option<Vec<IgnoredAny>>,
    to: Option<Vec<RoleItem>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct RoleItem {
    target_ref: RoleTarget,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct RoleTarget {
    kind: String,
    name: Option<String>,
    namespace: Option<String>,
}

impl RoleTarget {
    /// Returns whether the target is a service or route that `namespace` owns.
    fn is_owned_by(&self, namespace: &str) -> bool {
        let other = self.namespace.as_deref().unwrap_or_default();
        matches!(self.kind.as_str(), "MeshService" | "MeshHTTPRoute")
            && self.name.as_ref().is_some_and(|name| !name.is_empty())
            && (other.is_empty() || other == namespace)
    }
}

impl RoleSpec {
    /// Validation reports a malformed spec.
    fn parse(spec: &[u8]) -> Self {
        serde_json::from_slice(spec).unwrap_or_default()
    }
}

/// Returns the role of a policy in an application namespace, or why it can have none.
fn application_role(spec: RoleSpec, namespace: &str) -> Result<&'static str, &'static str> {
    let (from, to) = (spec.from.unwrap_or_default(), spec.to.unwrap_or_default());
    if to.is_empty() {
        return Ok(WORKLOAD_OWNER);
    }
    if !from.is_empty() {
        return Err("it's not allowed to mix 'to' and 'from' arrays in the same policy");
    }
    let owned = to.iter().filter(|to| to.target_ref.is_owned_by(namespace));
    match owned.count() {
        0 => Ok(CONSUMER),
        count if count == to.len() => Ok(PRODUCER),
        _ => Err("it's not allowed to mix producer and consumer items in the same policy"),
    }
}

/// Returns whether a resource is a producer policy, which applies in all zones. Checks the spec as
/// well as the label, because the resource may come from a zone that did not validate it.
pub fn is_producer_policy(resource: &Resource) -> bool {
    resource.label(label::POLICY_ROLE) == Some(PRODUCER)
        && registry::by_name(resource.key.kind.as_str())
            .is_some_and(KindEntry::is_target_ref_policy)
        && resource.label(label::NAMESPACE).is_some_and(|namespace| {
            application_role(RoleSpec::parse(&resource.spec), namespace) == Ok(PRODUCER)
        })
}

/// Sets the labels of a Kubernetes object `name` with a JSON spec. `namespace` is `None` for the
/// system namespace. Values that the author supplied are overwritten.
pub(crate) fn set_labels(
    kind: &KindEntry,
    (name, namespace): (&str, Option<&str>),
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
            labels.insert(label::POLICY_ROLE.to_owned(), SYSTEM.to_owned());
        }
        return;
    };
    if SYSTEM_ONLY_KINDS.contains(&descriptor.name) {
        let kind = descriptor.name;
        let reason = format!("a {kind} can only be created in the control plane's namespace");
        violations.add("metadata.namespace", reason);
    }
    if !descriptor.is_json() || descriptor.scope != Scope::Mesh {
        return;
    }
    let mut set = |key: &str, value: &str| labels.insert(key.to_owned(), value.to_owned());
    set(label::DISPLAY_NAME, name);
    set(label::NAMESPACE, namespace);
    set(label::ENV, ENV_KUBERNETES);
    if kind.is_target_ref_policy() {
        let spec = RoleSpec::parse(spec);
        let target = spec.target_ref.as_ref().map(|target| target.kind.as_str());
        if GATEWAY_KINDS.contains(&descriptor.name)
            && matches!(target, Some("MeshGateway" | "MeshHTTPRoute"))
        {
            let reason = "value is not supported outside the control plane's namespace";
            violations.add("spec.targetRef.kind", reason);
        }
        match application_role(spec, namespace) {
            Ok(role) => drop(set(label::POLICY_ROLE, role)),
            Err(reason) => violations.add("spec", reason),
        }
    }
}

#[cfg(test)]
mod tests;
