//! Dataplane: a sidecar with its services, or a gateway proxy.

#[cfg(test)]
mod tests;
mod validate;

use std::collections::{BTreeMap, BTreeSet};

use torii_proto::kuma::mesh::v1alpha1::Dataplane as Spec;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;

use crate::gateway_api::{GATEWAY_TAG, normalize_gateway_tag};
use crate::kind::{
    Access, AdmissionContext, ComputedLabels, Descriptor, Kind, Mode, Scope, SyncFlags,
};
use crate::meta::label;
use crate::tags::{self, Tags};
use crate::validation::check_root;
use crate::violation::Violations;

/// The `Dataplane` kind.
#[derive(Clone, Copy, Debug)]
pub struct Dataplane;

impl Dataplane {
    /// Default port of Envoy's admin interface on 127.0.0.1, used if `networking.admin` sets none.
    pub const DEFAULT_ADMIN_PORT: u32 = 9901;

    /// Placeholder inbound port that Kuma zones use for a pod without a service
    /// (mesh-traffic §0.1).
    pub const SERVICELESS_PORT: u32 = 49_151;

    /// Returns mutable references to the tags of each inbound, then of the gateway.
    pub fn tag_sets_mut(networking: &mut Networking) -> impl Iterator<Item = &mut Tags> {
        let inbounds = networking
            .inbound
            .iter_mut()
            .map(|inbound| &mut inbound.tags);
        let gateway = networking.gateway.iter_mut().map(|config| &mut config.tags);
        inbounds.chain(gateway)
    }

    /// Returns all values of each tag across the proxy's gateway and inbounds.
    pub fn tags(spec: &Spec) -> BTreeMap<&str, BTreeSet<&str>> {
        let mut all: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        let networking = spec.networking.iter();
        let sets = networking.flat_map(|networking| {
            let inbounds = networking.inbound.iter().map(|inbound| &inbound.tags);
            inbounds.chain(networking.gateway.iter().map(|gateway| &gateway.tags))
        });
        for (key, value) in sets.flatten() {
            all.entry(key).or_default().insert(value);
        }
        all
    }
}

impl Kind for Dataplane {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor {
        name: "Dataplane",
        plural: "dataplanes",
        aliases: &[],
        short_names: &["dp"],
        scope: Scope::Mesh,
        sync: SyncFlags::ZONE_TO_GLOBAL,
        access: Access::Open,
        message: "kuma.mesh.v1alpha1.Dataplane",
        hashed: true,
        namespaced: true,
    };

    /// Sets the zone tag (resources §3.14). Unlike in Kuma, an inbound with a `serviceProbe` starts
    /// out ready, because nothing would ever mark it ready if no sidecar runs.
    fn set_defaults(spec: &mut Self::Spec, context: &AdmissionContext<'_>) {
        let Some(networking) = &mut spec.networking else {
            return;
        };
        if let Some(gateway) = &mut networking.gateway
            && let Some(tag) = gateway.tags.get_mut(GATEWAY_TAG)
        {
            normalize_gateway_tag(tag);
        }
        if let Mode::Zone(zone) = context.mode {
            for tags in Self::tag_sets_mut(networking) {
                tags.insert(tags::ZONE.to_owned(), zone.clone());
            }
        }
    }

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate::check(spec, checker))
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| {
            checker.optional(
                "networking",
                spec.networking.as_ref(),
                validate::check_strict,
            )
        })
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        let listens_on_address = |networking: &&Networking| {
            let gateway = networking.gateway.as_ref();
            let mut inbounds = networking.inbound.iter();
            gateway.is_some_and(|gateway| gateway.r#type() == GatewayType::Builtin)
                || inbounds.any(|inbound| inbound.address.is_empty())
        };
        let networking = spec.networking.as_ref().filter(listens_on_address);
        let address = networking.map_or("", |networking| &networking.address);
        check_root(|checker| checker.listen_address("networking.address", address))
    }

    fn computed_labels(spec: &Self::Spec) -> ComputedLabels {
        let gateway = spec
            .networking
            .as_ref()
            .is_some_and(|networking| networking.gateway.is_some());
        let proxy_type = if gateway { "gateway" } else { "sidecar" };
        vec![(label::PROXY_TYPE, proxy_type.to_owned())]
    }
}
