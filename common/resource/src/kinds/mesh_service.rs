//! MeshService: the ports of a service in one zone, and the Dataplanes that serve them
//! (targetref §5.1).

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::json_kind::{IntOrString, JsonKind};
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::tags::{TagSet, Tags};
use crate::validation::{FieldChecker, check_root, check_spec};
use crate::violation::Violations;

const MAX_NAME_BYTES: usize = 63;

/// The MeshService kind.
#[derive(Debug)]
pub struct MeshService;

impl JsonKind for MeshService {
    type Spec = MeshServiceSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshService",
        "meshservices",
        &["msvc"],
        SyncFlags::ACROSS_ZONES,
    );

    fn validate(spec: &Self::Spec, context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| {
            check_name(context, checker);
            let selector = &spec.selector;
            let set = [
                selector.dataplane_tags.is_some(),
                selector.dataplane_ref.is_some(),
                selector.dataplane_labels.is_some(),
            ];
            let count = set.into_iter().filter(|is_set| *is_set).count();
            let reason =
                "must specify only one of: dataplaneTags, dataplaneRef, or dataplaneLabels";
            checker.reject_if(count > 1, "spec.selector", reason);
        })
    }

    fn validate_strict(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        let ports = spec.ports.iter().map(|port| (port.port, &port.name));
        check_spec(|checker| check_ports(ports, checker))
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_spec(|checker| {
            checker.each("ports", &spec.ports, |port, checker| {
                let reason = "is not set, so the port has no endpoints: set the port or the name of the inbound";
                checker.reject_if(port.target_port.is_none(), "targetPort", reason);
            });
        })
    }
}

/// A service of one zone: its ports, and the Dataplanes that serve them.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshServiceSpec {
    /// Whether the service has a ready endpoint. Written by its zone. A MeshMultiZoneService sends
    /// no traffic to another zone's service unless it is available.
    pub state: MeshServiceState,
    /// The Dataplanes that serve the service.
    pub selector: MeshServiceSelector,
    /// The ports that clients use.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<MeshServicePort>,
    /// The identities that the service's proxies present. Written by its zone.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub identities: Vec<MeshServiceIdentity>,
}

/// Whether a MeshService has a ready endpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum MeshServiceState {
    /// At least one proxy is ready.
    Available,
    /// No proxy is ready.
    #[default]
    Unavailable,
}

/// Selects Dataplanes. At most one field may be set. With none, nothing is selected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshServiceSelector {
    /// Tags that one inbound must all have. An empty map selects nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dataplane_tags: Option<Tags>,
    /// One Dataplane.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dataplane_ref: Option<DataplaneReference>,
    /// Labels that the Dataplane must all have. An empty selector selects every Dataplane.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dataplane_labels: Option<ServiceLabelSelector>,
    /// The only namespace to select from. Set by [`crate::namespace::decode_mesh_service`].
    #[serde(skip)]
    pub namespace: Option<String>,
}

impl MeshServiceSelector {
    /// Returns whether a Dataplane with this name, these labels and these inbound tags is selected.
    pub fn selects<'a, T: TagSet + 'a>(
        &self,
        name: &str,
        labels: &impl TagSet,
        inbounds: impl IntoIterator<Item = &'a T>,
    ) -> bool {
        if !is_in_namespace(labels, self.namespace.as_deref()) {
            return false;
        }
        if let Some(reference) = &self.dataplane_ref {
            return reference.name == name;
        }
        if let Some(tags) = &self.dataplane_tags {
            return !tags.is_empty() && inbounds.into_iter().any(|all| contains(all, tags));
        }
        let selector = self.dataplane_labels.as_ref();
        selector.is_some_and(|selector| selector.matches(labels))
    }
}

/// A reference to a Dataplane in the same mesh.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub struct DataplaneReference {
    /// Name of the Dataplane. On Kubernetes, `POD.NAMESPACE`.
    pub name: String,
}

/// Selects resources by their labels.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ServiceLabelSelector {
    /// Labels that a resource must all have, with exactly these values.
    pub match_labels: Tags,
}

impl ServiceLabelSelector {
    /// Returns whether a resource with these labels is selected.
    pub fn matches(&self, labels: &impl TagSet) -> bool {
        contains(labels, &self.match_labels)
    }
}

/// Returns whether a resource with these labels is in `namespace`, or `true` if that is `None`.
pub(super) fn is_in_namespace(labels: &impl TagSet, namespace: Option<&str>) -> bool {
    namespace.is_none() || labels.tag(crate::meta::label::NAMESPACE) == namespace
}

/// Compares values exactly. Unlike in policy selectors, `*` is not a wildcard.
fn contains(all: &impl TagSet, required: &Tags) -> bool {
    required
        .iter()
        .all(|(key, value)| all.tag(key) == Some(value.as_str()))
}

/// A port of a MeshService.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeshServicePort {
    /// The name that a `sectionName` refers to. Defaults to the port number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The port that clients use, from 1 to 65535.
    pub port: u32,
    /// The port number or the name of the Dataplanes' inbound. Without it, the port has no
    /// endpoints.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target_port: Option<IntOrString>,
    /// `tcp`, `http`, `http2`, `grpc` or `kafka`. Any other value is treated as `tcp`.
    #[serde(default = "default_protocol")]
    pub app_protocol: String,
}

impl MeshServicePort {
    /// Returns whether the inbound with this port and name serves the port.
    pub fn targets(&self, port: u32, name: &str) -> bool {
        match &self.target_port {
            Some(IntOrString::Int(target)) => i64::from(*target) == i64::from(port),
            Some(IntOrString::String(target)) => target == name,
            None => false,
        }
    }
}

pub(super) fn default_protocol() -> String {
    "tcp".to_owned()
}

/// An identity of a MeshService's proxies.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema)]
pub struct MeshServiceIdentity {
    /// How to interpret the value.
    pub r#type: MeshServiceIdentityType,
    /// A `kuma.io/service` tag or a SPIFFE ID.
    pub value: String,
}

impl MeshServiceIdentity {
    /// Returns the SPIFFE ID in the certificates of proxies in `mesh`.
    pub fn spiffe_id(&self, mesh: &str) -> String {
        match self.r#type {
            MeshServiceIdentityType::ServiceTag => format!("spiffe://{mesh}/{}", self.value),
            MeshServiceIdentityType::SpiffeId => self.value.clone(),
        }
    }
}

/// The form of a [`MeshServiceIdentity`].
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema,
)]
pub enum MeshServiceIdentityType {
    /// The value of a `kuma.io/service` tag.
    ServiceTag,
    /// A complete SPIFFE ID.
    #[serde(rename = "SpiffeID")]
    SpiffeId,
}

/// Checks the length of a service's name, without the namespace that it has on Kubernetes.
pub(super) fn check_name(context: &AdmissionContext<'_>, checker: &mut FieldChecker<'_>) {
    let name = context
        .name
        .rsplit_once('.')
        .map_or(context.name, |(name, _)| name);
    let reason = format_args!("must not be longer than {MAX_NAME_BYTES} characters");
    checker.reject_if(name.len() > MAX_NAME_BYTES, "name", reason);
}

/// Rejects ports that clients cannot address. Kuma accepts them.
pub(super) fn check_ports<'a>(
    ports: impl Iterator<Item = (u32, &'a Option<String>)>,
    checker: &mut FieldChecker<'_>,
) {
    let mut names = BTreeSet::new();
    checker.each("ports", ports, |(port, name), checker| {
        checker.port("port", port);
        let is_repeated = name.as_ref().is_some_and(|name| !names.insert(name));
        let reason = "an earlier port has the same name: rename one of them";
        checker.reject_if(is_repeated, "name", reason);
    });
}

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::{kuma_fields, strict_fields, warned_fields};

    fn service(name: &str, spec: &str) -> String {
        format!("{{type: MeshService, mesh: m, name: {name}, spec: {{{spec}}}}}")
    }

    #[test]
    fn only_one_selector_may_be_set() {
        let both = service(
            "a",
            "selector: {dataplaneTags: {}, dataplaneRef: {name: a}}",
        );
        assert_eq!(kuma_fields(&both), ["spec.selector"]);
        assert_eq!(kuma_fields(&service("a", "")), [""; 0]);
    }

    #[test]
    fn name_is_limited_without_its_namespace() {
        let longest = "a".repeat(63);
        assert_eq!(
            kuma_fields(&service(&format!("{longest}.shop"), "")),
            [""; 0]
        );
        assert_eq!(kuma_fields(&service(&format!("{longest}a"), "")), ["name"]);
    }

    #[test]
    fn unusable_ports_are_reported() {
        let ports = service(
            "a",
            "ports: [{port: 0, name: a, targetPort: 1}, {port: 1, name: a}]",
        );
        assert_eq!(
            strict_fields(&ports),
            ["spec.ports[0].port", "spec.ports[1].name"]
        );
        assert_eq!(warned_fields(&ports), ["spec.ports[1].targetPort"]);
    }
}
