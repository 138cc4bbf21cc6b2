//! Validates the values of a ProxyTemplate against the Envoy 1.40 API. Kuma may accept values that
//! this Envoy version does not.

use torii_proto::kuma::mesh::v1alpha1::ProxyTemplate as Spec;

use super::validate::ModificationView;
use crate::format::envoy;
use crate::violation::Violations;

pub(super) fn check(spec: &Spec) -> Violations {
    let mut violations = Violations::new();
    let Some(conf) = &spec.conf else {
        return violations;
    };
    for (index, resource) in conf.resources.iter().enumerate() {
        if envoy::parse_document(&resource.resource).is_err() {
            continue;
        }
        if let Err(reason) = envoy::parse_resource(&resource.resource) {
            violations.add(
                format!("conf.resources[{index}].resource"),
                format!("invalid Envoy resource: {reason}"),
            );
        }
    }
    for (index, modification) in conf.modifications.iter().enumerate() {
        let path = format!("conf.modifications[{index}]");
        let Some(view) = ModificationView::from_modification(modification) else {
            violations.add(
                path,
                "must have one of cluster, listener, networkFilter, httpFilter, virtualHost",
            );
            continue;
        };
        if !view.has_value() || envoy::parse_document(view.value).is_err() {
            continue;
        }
        if let Err(reason) = envoy::parse_message(view.message, view.value) {
            violations.add(
                format!("{path}.{}.value", view.member),
                format!("invalid {}: {reason}", view.message),
            );
        }
    }
    violations
}
