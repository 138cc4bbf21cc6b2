//! Label rules for written resources, as in Kuma 2.13 (kds §4.8, control-plane-api §5.7): which
//! labels users may set, which the control plane computes, and which are immutable.
//!
//! Labels of resources received over KDS are accepted as they are.

mod selector;
mod values;

use std::collections::BTreeMap;
use std::str::FromStr;

use crate::gateway_api::budget::{BudgetResource, INVALID_LIMIT};
use crate::kind::{ComputedLabels, Descriptor, Mode, Scope};
use crate::kinds::{Dataplane, ExternalService, access_role};
use crate::meta::{ResourceKey, label};
use crate::namespace::{NAMESPACES_LABEL, NamespaceList};
use crate::registry::KindEntry;
use crate::violation::Violations;
use crate::{gateway_api, kind::Kind as _, name, tunnel, zone_scope};
pub use selector::{InvalidSelector, LabelRequirement, LabelSelector};
pub use values::{
    ENV_KUBERNETES, ENV_UNIVERSAL, Labels, MANAGED_BY_GENERATOR, MANAGED_BY_KUBERNETES,
    ORIGIN_GLOBAL, ORIGIN_ZONE,
};

/// Names the pipeline or directory that applied a resource, and that may prune it.
pub const OWNER: &str = "torii.io/owner";

const WORKLOAD: &str = "kuma.io/workload";

/// Maximum lengths of a label's prefix, and of its name and value, in bytes.
const MAX_PREFIX_BYTES: usize = 253;
const MAX_LABEL_BYTES: usize = 63;

/// Labels that cannot change after creation.
const IMMUTABLE_LABELS: [&str; 3] = [label::ORIGIN, label::ZONE, label::DISPLAY_NAME];

/// Torii labels that users set.
const USER_LABELS: [&str; 14] = [
    OWNER,
    label::ZONES,
    NAMESPACES_LABEL,
    label::TUNNEL_TARGET_ZONE,
    label::TUNNEL_PORT,
    label::INSECURE_SKIP_VERIFY,
    label::SYSTEM_RESOLVER,
    gateway_api::label::ALLOW_EXTERNAL_NAME,
    gateway_api::label::ALLOW_UNPROTECTED,
    gateway_api::label::LISTENER_SET_PORTS,
    BudgetResource::Config.label(),
    BudgetResource::Regex.label(),
    BudgetResource::Listeners.label(),
    BudgetResource::Certificates.label(),
];
/// Torii labels that zones and `torii-kube` set, and that control planes trust.
const SYSTEM_LABELS: [&str; 6] = [
    gateway_api::label::CREATED,
    gateway_api::label::GENERATION,
    label::DISCONNECTED,
    label::REGISTERED,
    label::TUNNEL_KEY,
    label::CLUSTER,
];
/// Torii labels that only describe a resource, or limit what it can do.
const DESCRIPTIVE_LABELS: [&str; 4] = [
    "torii.io/zone-namespace",
    "torii.io/in-zones",
    gateway_api::label::POLICY_DATA,
    gateway_api::label::TENANT,
];

/// A value of the [`OWNER`] label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnerName(String);

impl OwnerName {
    /// Returns the name as a string.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for OwnerName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        is_qualified(text).then(|| Self(text.to_owned())).ok_or(
            "must be 1 to 63 letters, digits, '-', '_' and '.', and must start and end with a letter or digit",
        )
    }
}

/// Warns about each unknown `torii.io/` label, because a misspelled label would silently have no
/// effect.
pub(crate) fn warn_unknown(user_labels: &Labels, warnings: &mut Violations) {
    for (label, _) in user_labels {
        if label.starts_with("torii.io/")
            && !USER_LABELS.contains(&label)
            && !SYSTEM_LABELS.contains(&label)
            && !DESCRIPTIVE_LABELS.contains(&label)
        {
            let known = USER_LABELS.join(", ");
            let reason = format!("unknown Torii label has no effect; known labels: {known}");
            warnings.add(label_path(label), reason);
        }
    }
}

/// Returns a label with which a write claims to come from a zone or from `torii-kube`. Keeping the
/// stored value claims nothing, except for the generation, which turns off the validation of a spec.
pub fn claimed_system_label(written: &Labels, stored: Option<&Labels>) -> Option<&'static str> {
    SYSTEM_LABELS.into_iter().find(|&label| {
        let is_kept = label != gateway_api::label::GENERATION
            && written.get(label) == stored.and_then(|stored| stored.get(label));
        written.contains_key(label) && !is_kept
    })
}

/// Validates user-supplied labels.
pub fn check(
    descriptor: &Descriptor,
    key: &ResourceKey,
    user_labels: &Labels,
    mode: &Mode,
) -> Violations {
    let mut violations = Violations::new();
    for (label, value) in user_labels {
        check_syntax(label, value, &mut violations);
    }
    if let Some(value) = user_labels.get(label::ZONES)
        && let Err(reason) = zone_scope::check(descriptor, mode, value)
    {
        violations.add(label_path(label::ZONES), reason);
    }
    if access_role::is_kind(descriptor.name) && user_labels.contains_key(label::KDS_SYNC) {
        let reason = "is not allowed on this kind, because zones must allow the same as the global control plane";
        violations.add(label_path(label::KDS_SYNC), reason);
    }
    if let Some(value) = user_labels.get(NAMESPACES_LABEL)
        && let Err(reason) = NamespaceList::check(descriptor, value)
    {
        violations.add(label_path(NAMESPACES_LABEL), reason);
    }
    for (label, reason) in tunnel::check(descriptor, user_labels, mode) {
        violations.add(label_path(label), reason);
    }
    for (label, article, kind) in [
        (
            label::INSECURE_SKIP_VERIFY,
            "an",
            ExternalService::DESCRIPTOR.name,
        ),
        (gateway_api::label::ALLOW_EXTERNAL_NAME, "a", "GatewayClass"),
        (label::SYSTEM_RESOLVER, "a", "MeshExternalService"),
    ] {
        let Some(value) = user_labels.get(label) else {
            continue;
        };
        if descriptor.name != kind {
            violations.add(
                label_path(label),
                format!("applies only to {article} {kind}: remove it"),
            );
        } else if !matches!(value, "true" | "false") {
            violations.add(label_path(label), "must be 'true' or 'false'");
        }
    }
    if let Some(ports) = user_labels.get(gateway_api::label::LISTENER_SET_PORTS) {
        let path = label_path(gateway_api::label::LISTENER_SET_PORTS);
        if descriptor.name != "Gateway" {
            violations.add(path, "applies only to a Gateway: remove it");
        } else if let Err(reason) = gateway_api::acceptance::parse_ports(ports) {
            violations.add(path, reason);
        }
    }
    for resource in BudgetResource::ALL {
        let label = resource.label();
        if descriptor.name != "Gateway" && user_labels.contains_key(label) {
            violations.add(label_path(label), "applies only to a Gateway: remove it");
        } else if resource.is_invalid_in(user_labels) {
            violations.add(label_path(label), INVALID_LIMIT);
        }
    }
    let mut require = |label: &str, expected: &str, reason: &str| {
        if user_labels
            .get(label)
            .is_some_and(|value| value != expected)
        {
            violations.add(label_path(label), reason);
        }
    };
    match mode {
        Mode::Global => require(
            label::ORIGIN,
            ORIGIN_GLOBAL,
            "the origin label must be set to 'global'",
        ),
        Mode::Zone(zone) => {
            require(
                label::ORIGIN,
                ORIGIN_ZONE,
                "the origin label must be set to 'zone'",
            );
            require(
                label::ZONE,
                zone,
                &format!("must be the name of this zone, '{zone}'"),
            );
        }
    }
    if descriptor.scope == Scope::Mesh {
        require(
            label::MESH,
            &key.mesh,
            &format!("must be the mesh of the resource, '{}'", key.mesh),
        );
    }
    // As recorded from Kuma 2.13.9, a zone write of a JSON kind must explicitly set the origin
    // label, unless it comes from a Kubernetes namespace. Torii does not ask for it if the kind can
    // have no other origin.
    if matches!(mode, Mode::Zone(_))
        && descriptor.is_json()
        && !descriptor.sync.is_zone_owned()
        && !gateway_api::is_kind(descriptor.name)
        && !user_labels.contains_key(label::ORIGIN)
        && !user_labels.contains_key(label::NAMESPACE)
    {
        violations.add(
            label_path(label::ORIGIN),
            "the origin label must be set to 'zone'",
        );
    }
    if descriptor.name == Dataplane::DESCRIPTOR.name
        && let Some(workload) = user_labels.get(WORKLOAD)
        && !is_dns_label(workload)
    {
        violations.add(
            label_path(WORKLOAD),
            "must be a DNS label: at most 63 lowercase letters, digits and '-', starting with a letter",
        );
    }
    violations
}

/// Returns the user-supplied labels together with the computed ones. `spec_labels` are the labels
/// derived from the spec.
pub fn compute(
    kind: &KindEntry,
    key: &ResourceKey,
    user_labels: &Labels,
    spec_labels: ComputedLabels,
    mode: &Mode,
) -> Labels {
    let mut labels = BTreeMap::from(user_labels);
    let mut set = |label: &str, value: &str| {
        labels.insert(label.to_owned(), value.to_owned());
    };
    if kind.descriptor.scope == Scope::Mesh {
        set(label::MESH, &key.mesh);
    }
    if let Mode::Zone(zone) = mode
        && kind.descriptor.sync.provided_by_zone
        && !is_zone_object(&kind.descriptor)
    {
        set(label::ORIGIN, ORIGIN_ZONE);
        set(label::ZONE, zone);
        if user_labels.get(label::ENV) != Some(ENV_KUBERNETES) {
            set(label::ENV, ENV_UNIVERSAL);
        }
    }
    // A MeshMultiZoneService selects by this label, which the copies in other zones always have.
    if kind.descriptor.name == "MeshService" && !user_labels.contains_key(label::DISPLAY_NAME) {
        set(label::DISPLAY_NAME, &key.name);
    }
    for (label, value) in spec_labels {
        set(label, &value);
    }
    Labels::from(&labels)
}

/// Checks that an update does not change or remove immutable labels. `after` must include the
/// computed labels.
pub fn check_immutable(before: &Labels, after: &Labels) -> Violations {
    let mut violations = Violations::new();
    for label in IMMUTABLE_LABELS {
        let before = before.get(label);
        let after = after.get(label);
        if before.is_some() && before != after {
            violations.add(
                label_path(label),
                "cannot be changed or removed: delete the resource and create it again",
            );
        }
    }
    violations
}

/// Zone resources describe a zone but do not originate from one.
fn is_zone_object(descriptor: &Descriptor) -> bool {
    descriptor.name == crate::kinds::Zone::DESCRIPTOR.name
}

/// Applies the Kubernetes syntax for label keys and values, so that the resource can also be stored
/// there.
fn check_syntax(label: &str, value: &str, violations: &mut Violations) {
    let (prefix, name) = label
        .split_once('/')
        .map_or((None, label), |(prefix, name)| (Some(prefix), name));
    if prefix.is_some_and(|prefix| prefix.len() > MAX_PREFIX_BYTES || !name::is_subdomain(prefix)) {
        violations.add(
            label_path(label),
            "the label key prefix before '/' must be a lowercase DNS name",
        );
    }
    if name.is_empty() || !is_qualified(name) {
        violations.add(
            label_path(label),
            "a label key must be at most 63 letters, digits, '-', '_' and '.', and must start and end with a letter or digit",
        );
    }
    let valid = match label {
        label::DISPLAY_NAME => value.len() <= name::MAX_NAME_BYTES,
        // Validated separately, and never stored in a zone's Kubernetes cluster.
        label::ZONES | NAMESPACES_LABEL => true,
        _ => value.is_empty() || is_qualified(value),
    };
    if !valid {
        violations.add(
            label_path(label),
            "a label value must be at most 63 letters, digits, '-', '_' and '.', and must start and end with a letter or digit",
        );
    }
}

fn is_valid(label: &str, value: &str) -> bool {
    let mut violations = Violations::new();
    check_syntax(label, value, &mut violations);
    violations.is_empty()
}

fn is_qualified(text: &str) -> bool {
    let bytes = text.as_bytes();
    let edge = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    text.len() <= MAX_LABEL_BYTES
        && edge(bytes.first())
        && edge(bytes.last())
        && bytes
            .iter()
            .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.'))
}

/// Returns whether `text` is an RFC 1035 label.
pub fn is_dns_label(text: &str) -> bool {
    text.len() <= MAX_LABEL_BYTES
        && !text.contains('.')
        && name::is_subdomain(text)
        && text.as_bytes().first().is_some_and(u8::is_ascii_lowercase)
}

fn label_path(label: &str) -> String {
    format!("labels[{label:?}]")
}

#[cfg(test)]
mod tests;
