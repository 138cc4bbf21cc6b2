//! Kuma's validation rules for a ZoneIngress (resources §3.6). The field paths, including
//! `address.address` and `availableService`, match Kuma's.

use torii_proto::kuma::mesh::v1alpha1::ZoneIngress as Spec;
use torii_proto::kuma::mesh::v1alpha1::zone_ingress::Networking;

use crate::validation::{
    TagRules, check_admin_port, check_optional_address, check_port, check_tags,
};
use crate::violation::Violations;

pub(super) fn check(spec: &Spec) -> Violations {
    let mut violations = Violations::new();
    let networking = spec.networking.clone().unwrap_or_default();
    check_networking(&networking, &mut violations);
    for (index, service) in spec.available_services.iter().enumerate() {
        check_tags(
            &format!("availableService[{index}].tags"),
            &service.tags,
            TagRules::SERVICE_TAGS,
            &mut violations,
        );
    }
    violations
}

fn check_networking(networking: &Networking, violations: &mut Violations) {
    check_admin_port(
        networking.admin.as_ref(),
        &networking.address,
        networking.port,
        violations,
    );
    if networking.advertised_address.is_empty() && networking.advertised_port != 0 {
        violations.add(
            "networking.advertisedAddress",
            "has to be defined with advertisedPort",
        );
    }
    if !networking.advertised_address.is_empty() && networking.advertised_port == 0 {
        violations.add(
            "networking.advertisedPort",
            "has to be defined with advertisedAddress",
        );
    }
    check_optional_address("networking.address", &networking.address, violations);
    check_optional_address(
        "networking.advertisedAddress",
        &networking.advertised_address,
        violations,
    );
    check_port("networking.port", networking.port, violations);
    if networking.advertised_port != 0 {
        check_port(
            "networking.advertisedPort",
            networking.advertised_port,
            violations,
        );
    }
}
