//! ZoneIngress: the proxy through which other zones reach the services of a zone.

#[cfg(test)]
mod tests;
mod validate;

use torii_proto::kuma::mesh::v1alpha1::ZoneIngress as Spec;

use crate::kind::{Access, AdmissionContext, ComputedLabels, Descriptor, Kind, Scope, SyncFlags};
use crate::meta::label;
use crate::validation::{advertised_address_error, listen_address_warnings, require_address};
use crate::violation::Violations;

/// The `ZoneIngress` kind.
#[derive(Clone, Copy, Debug)]
pub struct ZoneIngress;

impl Kind for ZoneIngress {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor {
        name: "ZoneIngress",
        plural: "zoneingresses",
        aliases: &["zone-ingresses"],
        short_names: &["zi"],
        scope: Scope::Global,
        sync: SyncFlags::ACROSS_ZONES,
        access: Access::Open,
        message: "kuma.mesh.v1alpha1.ZoneIngress",
        hashed: true,
        namespaced: true,
    };

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        validate::check(spec)
    }

    /// Requires dialable addresses. Otherwise, Envoy rejects the endpoint or cannot connect to it.
    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        let networking = spec.networking.as_ref();
        let mut violations =
            require_address(networking.map(|networking| networking.address.as_str()));
        let error = networking.and_then(|networking| {
            advertised_address_error(&networking.advertised_address, &networking.address)
        });
        if let Some(reason) = error {
            violations.add("networking.advertisedAddress", reason);
        }
        violations
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        let networking = spec.networking.as_ref();
        listen_address_warnings(networking.map_or("", |networking| &networking.address))
    }

    fn computed_labels(_spec: &Self::Spec) -> ComputedLabels {
        vec![(label::PROXY_TYPE, "zoneingress".to_owned())]
    }
}
