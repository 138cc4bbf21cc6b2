//! MeshMultiZoneService: one service that combines MeshServices of any zones (targetref §5.3).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::kinds::mesh_service::{ServiceLabelSelector, check_ports, default_protocol};
use crate::tags::TagSet;
use crate::validation::{CANNOT_BE_EMPTY, MUST_NOT_BE_EMPTY, PROTOCOLS, check_spec};
use crate::violation::Violations;

/// The MeshMultiZoneService kind.
#[derive(Debug)]
pub struct MeshMultiZoneService;

impl JsonKind for MeshMultiZoneService {
    type Spec = MeshMultiZoneServiceSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshMultiZoneService",
        "meshmultizoneservices",
        &["mzsvc"],
        SyncFlags::GLOBAL_TO_ZONE,
    );

    fn validate(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            let is_empty = spec.selector.mesh_service.match_labels.is_empty();
            checker.reject_if(
                is_empty,
                "selector.meshService.matchLabels",
                CANNOT_BE_EMPTY,
            );
            checker.reject_if(spec.ports.is_empty(), "ports", CANNOT_BE_EMPTY);
            checker.each("ports", &spec.ports, |port, checker| {
                checker.reject_if(port.name.as_deref() == Some(""), "name", MUST_NOT_BE_EMPTY);
                if !PROTOCOLS.contains(&port.app_protocol.as_str()) {
                    let reason = format!("appProtocol must be one of: {}", PROTOCOLS.join(", "));
                    checker.reject("appProtocol", reason);
                }
            });
        })
    }

    fn validate_strict(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        let ports = spec.ports.iter().map(|port| (port.port, &port.name));
        check_spec(|checker| check_ports(ports, checker))
    }
}

/// One service that combines the MeshServices of several zones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshMultiZoneServiceSpec {
    /// The MeshServices that serve the service. Required.
    pub selector: MultiZoneSelector,
    /// The ports that clients use. Each leads to the MeshServices' ports with the same number.
    /// Required.
    pub ports: Vec<MultiZonePort>,
}

/// Selects MeshServices in all zones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MultiZoneSelector {
    /// The labels of the MeshServices. Must not be empty.
    pub mesh_service: ServiceLabelSelector,
    /// The only namespace to select from. Set by [`crate::namespace::decode_multi_zone_service`].
    #[serde(skip)]
    pub namespace: Option<String>,
}

impl MultiZoneSelector {
    /// Returns whether a MeshService with these labels is selected.
    pub fn selects(&self, labels: &impl TagSet) -> bool {
        !self.mesh_service.match_labels.is_empty()
            && self.mesh_service.matches(labels)
            && super::mesh_service::is_in_namespace(labels, self.namespace.as_deref())
    }
}

/// A port of a MeshMultiZoneService.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MultiZonePort {
    /// The name that a `sectionName` refers to. Defaults to the port number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The port that clients use, from 1 to 65535.
    pub port: u32,
    /// `tcp`, `http`, `http2`, `grpc` or `kafka`.
    #[serde(default = "default_protocol")]
    pub app_protocol: String,
}

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::kuma_fields;

    #[test]
    fn selector_and_valid_ports_are_required() {
        let fields = |spec: &str| {
            kuma_fields(&format!(
                "{{type: MeshMultiZoneService, mesh: m, name: a, spec: {{{spec}}}}}"
            ))
        };
        assert_eq!(
            fields(""),
            ["spec.selector.meshService.matchLabels", "spec.ports"]
        );
        assert_eq!(
            fields(
                "selector: {meshService: {matchLabels: {a: b}}}, ports: [{port: 1}, {port: 2, name: '', appProtocol: udp}]"
            ),
            ["spec.ports[1].name", "spec.ports[1].appProtocol"]
        );
    }
}
