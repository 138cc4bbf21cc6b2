//! Renders the xDS resources of a zone egress (mesh-traffic §4.4).

mod route;

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_index::{EgressMesh, EgressView, MissingSecretPolicy, UpstreamView};
use torii_ir::Endpoints;
use torii_ir::{DiagnosticLocation, Diagnostics};
use torii_resource::tags::{SERVICE, ZONE};
use torii_resource::{ResourceKey, kinds};
use torii_translate::policy::load_balancer::locality::apply_localities_at_egress;
use torii_translate::upstream::backend::UpstreamKind;
use torii_translate::upstream::resolve;

use crate::egress::route::{EgressDestination, build_egress_route};
use crate::ingress::sni_route::{ServerNames, SniRoute};
use crate::ingress::{cluster, listener};
use crate::sidecar::{add_secrets, referenced_secrets};
use torii_render::ProxyIdentity;
use torii_render::endpoint;
use torii_render::{Rendered, TypeUrl, XdsSnapshot};

/// Renders the complete configuration of a zone egress: its listener and one cluster per SNI. A
/// cluster contains either ExternalServices or the ingresses of other zones, to which connections
/// are passed through. `identities` holds the egress's certificate for each mesh,
/// and `system_ca` is the path of the trust store on its host.
///
/// Configuration that cannot be served is reported in [`Rendered::errors`]. The rest is still
/// served.
pub fn render_egress(
    view: &EgressView,
    identities: &BTreeMap<Arc<str>, Arc<ProxyIdentity>>,
    system_ca: Option<&str>,
) -> Rendered {
    let mut report = Diagnostics::default();
    let mut snapshot = XdsSnapshot::new();
    let name = listener::name(&view.proxy);
    let key = view.proxy.id.key();
    let location = DiagnosticLocation {
        xds_name: &name,
        resource: &key,
    };
    let mut names = ServerNames::new(location);
    let (mut chains, mut clusters, mut secrets) = (Vec::new(), Vec::new(), Vec::new());
    for mesh in &view.meshes {
        let Some(client) = &mesh.sidecar.outbound else {
            continue;
        };
        let mesh_name = &mesh.sidecar.mesh.name;
        // A listener waits for all of its certificates, and this listener serves all meshes, so one
        // missing certificate would block them all.
        let has_certificate = mesh.sidecar.missing_secrets == MissingSecretPolicy::Placeholder
            || identities.contains_key(mesh_name) && mesh.sidecar.ca.is_some();
        for service in &mesh.services {
            for requested_tags in &service.subsets {
                let backend = client.upstreams.backends.get(&service.name);
                let assigned = names.register(
                    mesh_name,
                    &service.name,
                    backend.map(Arc::as_ref),
                    requested_tags,
                    &mut report,
                );
                let Some((server_name, cluster)) = assigned else {
                    continue;
                };
                let mut destination = requested_tags.clone();
                destination.insert(SERVICE.to_owned(), service.name.as_ref().to_owned());
                if backend.is_none() && client.upstreams.remote_services.contains_key(&service.name)
                {
                    let addresses = resolve::addresses(
                        &client.upstreams,
                        &cluster,
                        &destination,
                        UpstreamKind::Mesh,
                        &mut report,
                    );
                    let mut endpoints = Endpoints {
                        endpoints: addresses,
                        ..Endpoints::default()
                    };
                    apply_localities_at_egress(&mut endpoints, client, &destination);
                    snapshot.insert(TypeUrl::Endpoint, endpoint::render(&cluster, &endpoints));
                    let sni_route = SniRoute {
                        server_names: vec![server_name],
                        cluster,
                        endpoints,
                    };
                    snapshot.insert(TypeUrl::Cluster, cluster::build(&sni_route));
                    chains.push(listener::chain(&sni_route));
                    clusters.push(Arc::from(sni_route.cluster));
                } else if !has_certificate {
                    let location = DiagnosticLocation {
                        xds_name: &name,
                        resource: &ResourceKey::of::<kinds::Mesh>("", mesh_name),
                    };
                    if let Some(reason) =
                        missing_certificate_reason(mesh, &client.upstreams, &service.name)
                    {
                        report.error(location, "mtls.backends", reason);
                    }
                } else if let Some(route) = build_egress_route(
                    &view.proxy,
                    system_ca,
                    mesh,
                    client,
                    EgressDestination {
                        tags: &destination,
                        server_name: &server_name,
                        cluster: &cluster,
                    },
                    &mut report,
                ) {
                    snapshot.insert(TypeUrl::Cluster, route.cluster);
                    chains.push(route.chain);
                    clusters.push(Arc::from(cluster));
                    secrets.extend(route.secrets);
                }
            }
        }
    }
    match listener::build(&view.proxy, chains) {
        Ok(resource) => {
            let resource = resource.with_clusters(clusters).with_secrets(secrets);
            snapshot.insert(TypeUrl::Listener, resource);
        }
        Err((field, reason)) => {
            snapshot = XdsSnapshot::new();
            report.error(location, field, reason);
        }
    }
    let secrets = referenced_secrets(&snapshot);
    for mesh in &view.meshes {
        let identity = identities.get(&mesh.sidecar.mesh.name);
        add_secrets(
            &mesh.sidecar,
            identity.map(|identity| &**identity),
            &secrets,
            &mut snapshot,
            &mut report,
        );
    }
    Rendered::new(snapshot, report)
}

/// Returns the diagnostic for an ExternalService that is unreachable because the egress has no
/// certificate for the mesh. Returns `None` if no traffic for the service would use this egress.
fn missing_certificate_reason(
    mesh: &EgressMesh,
    upstream: &UpstreamView,
    service: &str,
) -> Option<String> {
    if mesh.has_proxies {
        let reason = "the ZoneEgress has no certificate for this mesh yet, so ExternalServices are unreachable until one is issued";
        return Some(reason.to_owned());
    }
    // Other zones use this egress for ExternalServices that are tagged with this zone.
    let tagged = upstream
        .externals
        .get(service)?
        .services
        .iter()
        .find(|external| external.tags.get(ZONE).is_some())?;
    Some(format!(
        "{} is tagged with this zone but is unreachable: the ZoneEgress has no certificate for the mesh, because the mesh's CA key is sent only to zones that run its proxies. Run a proxy of the mesh in this zone, or list this zone and all other zones of the mesh in its torii.io/zones label",
        tagged.key
    ))
}
