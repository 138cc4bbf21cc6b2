//! PURE: what the certificate of a proxy is to prove (mesh-traffic §1.4).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use torii_mesh::ProxyId;
use torii_resource::kinds::{Dataplane, Mesh};
use torii_resource::tags::SERVICE;
use torii_resource::{ResourceKey, mesh_ca};
use torii_store::View;

/// The service that the egresses of a zone are, in each mesh.
const EGRESS: &str = "zone-egress";

/// Certificate that a proxy is to have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CertificateSpec {
    /// Mesh whose authority signs.
    pub(super) mesh: String,
    /// The backend of the mesh: another one is another authority, even with the same certificate.
    backend: String,
    /// URIs that it proves, in order.
    pub(super) uris: Vec<String>,
    /// Validity of the certificate.
    pub(super) lifetime: Duration,
}

/// Certificate that a proxy needs; `None`: there is no such Dataplane, or its mesh has no mTLS.
pub(super) fn of(view: &View, id: &ProxyId) -> Option<CertificateSpec> {
    let mesh = view.get(&ResourceKey::of::<Mesh>("", &id.mesh))?;
    let mesh = mesh.decode::<Mesh>().ok()?;
    let backend = mesh_ca::enabled(&mesh)?;
    let uris = if *id == ProxyId::egresses_in(&id.mesh) {
        let service = BTreeMap::from([(SERVICE, BTreeSet::from([EGRESS]))]);
        uris(&id.mesh, &service)
    } else {
        let dataplane = view.get(&ResourceKey::of::<Dataplane>(&id.mesh, &id.name))?;
        uris(
            &id.mesh,
            &Dataplane::tags(&dataplane.decode::<Dataplane>().ok()?),
        )
    };
    Some(CertificateSpec {
        mesh: id.mesh.clone(),
        backend: backend.name.clone(),
        uris,
        lifetime: mesh_ca::certificate_lifetime(backend),
    })
}

/// Each service as a SPIFFE id, then each value of each tag. Services with a colon, for which Kuma issues nothing, are
/// no problem here: nobody takes the id apart.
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

#[cfg(test)]
mod tests {
    use torii_proto::kuma::mesh::v1alpha1::Dataplane as Spec;
    use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
    use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::Inbound;

    use super::*;

    #[test]
    fn services_come_first_then_every_value_of_every_tag_in_order() {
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
