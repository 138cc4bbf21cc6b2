//! ZoneEgress: the proxy through which traffic leaves a zone.

use torii_proto::kuma::mesh::v1alpha1::ZoneEgress as Spec;

use crate::kind::{Access, AdmissionContext, ComputedLabels, Descriptor, Kind, Scope, SyncFlags};
use crate::meta::label;
use crate::validation::{check_at, check_root};
use crate::violation::Violations;

/// The `ZoneEgress` kind.
#[derive(Clone, Copy, Debug)]
pub struct ZoneEgress;

impl Kind for ZoneEgress {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor {
        name: "ZoneEgress",
        plural: "zoneegresses",
        aliases: &[],
        short_names: &["ze"],
        scope: Scope::Global,
        sync: SyncFlags::ZONE_TO_GLOBAL,
        access: Access::Open,
        message: "kuma.mesh.v1alpha1.ZoneEgress",
        hashed: true,
        namespaced: true,
    };

    /// Applies the rules of resources §3.6. The repeated path segment (`address.address`) matches
    /// Kuma.
    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        let networking = spec.networking.clone().unwrap_or_default();
        check_at("networking", |checker| {
            let address = &networking.address;
            let port = networking.port;
            checker.admin_port(networking.admin.as_ref(), address, port);
            checker.optional_address("address", address);
            checker.port("port", port);
        })
    }

    /// Requires an address, because Envoy rejects an endpoint without one.
    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| checker.non_empty("networking.address", address(spec)))
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_root(|checker| checker.listen_address("networking.address", address(spec)))
    }

    fn computed_labels(_spec: &Self::Spec) -> ComputedLabels {
        vec![(label::PROXY_TYPE, "zoneegress".to_owned())]
    }
}

fn address(spec: &Spec) -> &str {
    spec.networking
        .as_ref()
        .map_or("", |networking| &networking.address)
}

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::{kuma_fields, strict_fields};

    const NONE: [&str; 0] = [];

    fn egress(networking: &str) -> String {
        format!("type: ZoneEgress\nname: e\nnetworking: {{{networking}}}")
    }

    #[test]
    fn egress_requires_port_and_dialable_address() {
        let cases: &[(&str, &[&str], &[&str])] = &[
            ("address: 10.0.0.1, port: 10002", &[], &[]),
            ("", &["networking.port"], &["networking.address"]),
            (
                "address: '::', port: 1",
                &["networking.address.address"],
                &[],
            ),
            (
                "address: 127.0.0.1, port: 1, admin: {port: 1}",
                &["networking.admin.port"],
                &[],
            ),
        ];
        for (networking, kuma, strict) in cases {
            assert_eq!(kuma_fields(&egress(networking)), *kuma, "{networking}");
            assert_eq!(strict_fields(&egress(networking)), *strict, "{networking}");
        }
        assert_eq!(
            kuma_fields("type: ZoneEgress\nname: e"),
            ["networking.port"]
        );
        assert_eq!(strict_fields(&egress("address: a, port: 1")), NONE);
    }
}
