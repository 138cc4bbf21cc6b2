//! Kuma's validation rules for a ZoneIngress (resources §3.6). The field paths, including
//! `address.address` and `availableService`, match Kuma's.

use torii_proto::kuma::mesh::v1alpha1::ZoneIngress as Spec;
use torii_proto::kuma::mesh::v1alpha1::zone_ingress::Networking;

use crate::validation::{FieldChecker, TagRules};

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    let networking = spec.networking.clone().unwrap_or_default();
    check_networking(&networking, &mut checker.at("networking"));
    let services = &spec.available_services;
    checker.each("availableService", services, |service, checker| {
        checker.tags("tags", &service.tags, TagRules::SERVICE_TAGS)
    });
}

fn check_networking(networking: &Networking, checker: &mut FieldChecker<'_>) {
    let address = &networking.address;
    let port = networking.port;
    checker.admin_port(networking.admin.as_ref(), address, port);
    if networking.advertised_address.is_empty() && networking.advertised_port != 0 {
        checker.reject("advertisedAddress", "has to be defined with advertisedPort");
    }
    if !networking.advertised_address.is_empty() && networking.advertised_port == 0 {
        checker.reject("advertisedPort", "has to be defined with advertisedAddress");
    }
    checker.optional_address("address", address);
    checker.optional_address("advertisedAddress", &networking.advertised_address);
    checker.port("port", port);
    if networking.advertised_port != 0 {
        checker.port("advertisedPort", networking.advertised_port);
    }
}
