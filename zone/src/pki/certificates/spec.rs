//! Computes the identity and lifetime of a proxy's certificate (mesh-traffic §1.4).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use torii_index::ProxyId;
use torii_proto::kuma::mesh::v1alpha1::Dataplane as DataplaneSpec;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_resource::gateway_api::{claimed_gateway, zone_identity};
use torii_resource::kinds::{Dataplane, Mesh};
use torii_resource::tags::{SERVICE, ZONE};
use torii_resource::{ResourceKey, mesh_ca};
use torii_store::View;

/// The service name of zone egresses in every mesh.
const EGRESS_SERVICE: &str = "zone-egress";

/// The desired certificate of a proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CertificateSpec {
    /// The mesh whose CA signs it.
    pub(super) mesh: String,
    /// The mesh's mTLS backend. A different backend counts as a different CA, even with the same
    /// certificate.
    pub(super) backend: String,
    /// URI SANs, in order.
    pub(super) uris: Vec<String>,
    /// Certificate lifetime.
    pub(super) lifetime: Duration,
}

/// Returns the desired certificate of a proxy, or `None` if the Dataplane does not exist or its
/// mesh has no mTLS.
pub(super) fn for_proxy(view: &View, id: &ProxyId) -> Option<CertificateSpec> {
    let mesh = view.get(&ResourceKey::of::<Mesh>("", &id.mesh))?;
    let mesh = mesh.decode::<Mesh>().ok()?;
    let backend = mesh_ca::enabled_backend(&mesh)?;
    let uris = if *id == ProxyId::egresses_in(&id.mesh) {
        let service = BTreeMap::from([(SERVICE, BTreeSet::from([EGRESS_SERVICE]))]);
        uris(&id.mesh, &service)
    } else {
        let dataplane = view.get(&ResourceKey::of::<Dataplane>(&id.mesh, &id.name))?;
        let dataplane = dataplane.decode::<Dataplane>().ok()?;
        let mut uris = uris(&id.mesh, &Dataplane::tags(&dataplane));
        uris.extend(gateway_identity(&dataplane));
        uris
    };
    Some(CertificateSpec {
        mesh: id.mesh.clone(),
        backend: backend.name.clone(),
        uris,
        lifetime: mesh_ca::certificate_lifetime(backend),
    })
}

/// Returns a SPIFFE id for each service, followed by a URI for each tag value. Unlike in Kuma,
/// service names may contain a colon, because the id is never parsed.
fn uris(mesh: &str, tags: &BTreeMap<&str, BTreeSet<&str>>) -> Vec<String> {
    let services = tags
        .get(SERVICE)
        .into_iter()
        .flatten()
        .map(|service| format!("spiffe://{mesh}/{service}"));
    let values = tags.iter().flat_map(|(key, values)| {
        values
            .iter()
            .map(move |value| format!("kuma://{key}/{value}"))
    });
    services.chain(values).collect()
}

/// Returns the URI by which failover ports know a proxy of a Gateway. Only a builtin gateway gets it,
/// because only its token must list the Gateway. Admission sets the zone tag, whatever the proxy asks for.
fn gateway_identity(dataplane: &DataplaneSpec) -> Option<String> {
    let gateway = dataplane.networking.as_ref()?.gateway.as_ref()?;
    if gateway.r#type() != GatewayType::Builtin {
        return None;
    }
    let name = claimed_gateway(&gateway.tags)?;
    Some(zone_identity(&name, gateway.tags.get(ZONE)?))
}

#[cfg(test)]
mod tests {
    use torii_proto::kuma::mesh::v1alpha1::Dataplane as Spec;
    use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
    use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::{Gateway, Inbound};
    use torii_resource::gateway_api::GATEWAY_TAG;

    use super::*;

    #[test]
    fn only_builtin_gateway_with_both_tags_gets_identity_of_gateway() {
        let identity = |r#type: GatewayType, service: &str| {
            let tags = [(SERVICE, service), (GATEWAY_TAG, "shop/edge"), (ZONE, "eu")];
            let gateway = Gateway {
                tags: tags
                    .map(|(key, value)| (key.to_owned(), value.to_owned()))
                    .into(),
                r#type: r#type as i32,
            };
            gateway_identity(&Spec {
                networking: Some(Networking {
                    gateway: Some(gateway),
                    ..Networking::default()
                }),
                ..Spec::default()
            })
        };
        assert_eq!(
            identity(GatewayType::Builtin, "edge_shop_gateway").as_deref(),
            Some("torii://gateway/shop/edge/eu")
        );
        assert_eq!(identity(GatewayType::Delegated, "edge_shop_gateway"), None);
        assert_eq!(identity(GatewayType::Builtin, "edge_other_gateway"), None);
    }

    #[test]
    fn uris_list_services_then_sorted_tag_values() {
        let inbound = |service: &str, version: &str| Inbound {
            tags: [(SERVICE, service), ("version", version), ("a", "1")]
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
            ..Inbound::default()
        };
        let dataplane = Spec {
            networking: Some(Networking {
                inbound: vec![
                    inbound("web", "2"),
                    inbound("api", "1"),
                    inbound("web", "1"),
                ],
                ..Networking::default()
            }),
            ..Spec::default()
        };
        assert_eq!(
            uris("demo", &Dataplane::tags(&dataplane)),
            [
                "spiffe://demo/api",
                "spiffe://demo/web",
                "kuma://a/1",
                "kuma://kuma.io/service/api",
                "kuma://kuma.io/service/web",
                "kuma://version/1",
                "kuma://version/2",
            ]
        );
        assert!(uris("demo", &Dataplane::tags(&Spec::default())).is_empty());
    }
}
