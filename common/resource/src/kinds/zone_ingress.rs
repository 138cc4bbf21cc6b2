//! ZoneIngress: the proxy through which other zones reach the services of a zone.

#[cfg(test)]
mod tests;
mod validate;

use torii_proto::kuma::mesh::v1alpha1::ZoneIngress as Spec;

use crate::kind::{Access, AdmissionContext, ComputedLabels, Descriptor, Kind, Scope, SyncFlags};
use crate::meta::label;
use crate::validation::{dialled_address, unreachable};
use crate::violation::Violations;

/// The kind `ZoneIngress`.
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

    /// An address that cannot be dialled is an endpoint that Envoy refuses, or one where nobody answers.
    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        let networking = spec.networking.as_ref();
        let mut violations =
            dialled_address(networking.map(|networking| networking.address.as_str()));
        let told = networking.and_then(|networking| {
            unreachable(&networking.advertised_address, &networking.address)
        });
        if let Some(reason) = told {
            violations.add("networking.advertisedAddress", reason);
        }
        violations
    }

    fn computed_labels(_spec: &Self::Spec) -> ComputedLabels {
        vec![(label::PROXY_TYPE, "zoneingress".to_owned())]
    }
}
