//! ZoneIngress: the proxy through which other zones reach the services of a zone.

#[cfg(test)]
mod tests;
mod validate;

use torii_proto::kuma::mesh::v1alpha1::ZoneIngress as Spec;

use crate::kind::{Access, AdmissionContext, ComputedLabels, Descriptor, Kind, Scope, SyncFlags};
use crate::meta::label;
use crate::validation::{advertised_address_error, check_at, check_root};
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
        check_root(|checker| validate::check(spec, checker))
    }

    /// Requires dialable addresses. Otherwise, Envoy rejects the endpoint or cannot connect to it.
    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_at("networking", |checker| {
            checker.non_empty("address", address(spec));
            if let Some(networking) = &spec.networking {
                let error =
                    advertised_address_error(&networking.advertised_address, &networking.address);
                checker.reject_if_some("advertisedAddress", error);
            }
        })
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_root(|checker| checker.listen_address("networking.address", address(spec)))
    }

    fn computed_labels(_spec: &Self::Spec) -> ComputedLabels {
        vec![(label::PROXY_TYPE, "zoneingress".to_owned())]
    }
}

fn address(spec: &Spec) -> &str {
    spec.networking
        .as_ref()
        .map_or("", |networking| &networking.address)
}
