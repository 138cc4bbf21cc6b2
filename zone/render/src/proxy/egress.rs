//! The egress of a zone: which parts there are (mesh-traffic §4.4).

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_mesh::{EgressMesh, EgressView, MissingSecretPolicy, UpstreamView};
use torii_resource::tags::{SERVICE, ZONE};
use torii_resource::{ResourceKey, kinds};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::egress::way_out;
use crate::ingress::sni_route::{ServerNames, SniRoute};
use crate::ingress::{cluster, listener};
use crate::proxy::renderer::ProxyIdentity;
use crate::proxy::sidecar::put_secrets;
use crate::resource::{Rendered, TypeUrl, XdsSnapshot};
use crate::upstream::backend::UpstreamKind;
use crate::upstream::{endpoint, resolve};

/// Renders everything that the Envoy of an egress gets: its listener, and for each server name a cluster of other zones'
/// ingresses, to which connections are passed on as they are, or of ExternalServices. `identities` are the egress's own, by
/// mesh.
///
/// What cannot be served is in [`Rendered::errors`], and the rest is served.
pub fn render_egress(
    view: &EgressView,
    identities: &BTreeMap<Arc<str>, Arc<ProxyIdentity>>,
) -> Rendered {
    let mut report = RenderDiagnostics::default();
    let mut parts = XdsSnapshot::new();
    let name = listener::name(&view.proxy);
    let key = view.proxy.id.key();
    let place = DiagnosticLocation {
        part: &name,
        resource: &key,
    };
    let mut names = ServerNames::new(place);
    let (mut chains, mut clusters, mut secrets) = (Vec::new(), Vec::new(), Vec::new());
    for mesh in &view.meshes {
        let Some(client) = &mesh.own.client else {
            continue;
        };
        let own = &mesh.own.mesh.name;
        // A listener waits for every certificate that it asks for, and this one is for all meshes.
        let proven = mesh.own.absent == MissingSecretPolicy::Placeholder
            || identities.contains_key(own) && mesh.own.ca.is_some();
        for service in &mesh.services {
            for asked in &service.asked {
                let taken = names.take(own, &service.name, asked, &mut report);
                let Some((server_name, cluster)) = taken else {
                    continue;
                };
                let mut destination = asked.clone();
                destination.insert(SERVICE.to_owned(), service.name.as_ref().to_owned());
                if client.reach.elsewhere.contains_key(&service.name) {
                    let to = (cluster.as_str(), &destination);
                    let addresses =
                        resolve::addresses(&client.reach, to, UpstreamKind::Mesh, &mut report);
                    parts.insert(
                        TypeUrl::Endpoint,
                        endpoint::part(&cluster, &addresses, None),
                    );
                    let passage = SniRoute {
                        server_names: vec![server_name],
                        cluster,
                        addresses,
                    };
                    parts.insert(TypeUrl::Cluster, cluster::part(&passage));
                    chains.push(listener::chain(&passage));
                    clusters.push(Arc::from(passage.cluster));
                } else if !proven {
                    let place = DiagnosticLocation {
                        part: &name,
                        resource: &ResourceKey::of::<kinds::Mesh>("", own),
                    };
                    if let Some(reason) = missed_certificate(mesh, &client.reach, &service.name) {
                        report.error(place, "mtls.backends", reason);
                    }
                } else if let Some(out) = way_out(
                    &view.proxy,
                    (mesh, client),
                    &destination,
                    (&server_name, &cluster),
                    &mut report,
                ) {
                    parts.insert(TypeUrl::Cluster, out.cluster);
                    chains.push(out.chain);
                    clusters.push(Arc::from(cluster));
                    secrets.extend(out.secrets);
                }
            }
        }
    }
    match listener::part(&view.proxy, chains) {
        Ok(part) => {
            let part = part.with_clusters(clusters).with_secrets(secrets);
            parts.insert(TypeUrl::Listener, part);
        }
        Err((field, reason)) => {
            parts = XdsSnapshot::new();
            report.left_out(place, field, reason);
        }
    }
    for mesh in &view.meshes {
        let identity = identities.get(&mesh.own.mesh.name);
        put_secrets(
            &mesh.own,
            identity.map(|identity| &**identity),
            &mut parts,
            &mut report,
        );
    }
    let (errors, notes) = report.finish();
    Rendered {
        parts,
        errors,
        notes,
    }
}

/// Reason why the certificate of a mesh is missed for a service outside; none: nobody would come here for it.
fn missed_certificate(mesh: &EgressMesh, reach: &UpstreamView, service: &str) -> Option<String> {
    if mesh.has_proxies {
        let reason = "the egress has no certificate of the mesh yet: nobody reaches what is outside until it has";
        return Some(reason.to_owned());
    }
    // Other zones come for what is tagged with this one.
    let mut externals = reach.externals.get(service)?.services.iter();
    let tagged = externals.find(|one| one.tags.get(ZONE).is_some())?;
    Some(format!(
        "nobody reaches {}, which is tagged with this zone: the egress has no certificate of the mesh, whose key goes only where its \
         proxies are; run one here, or name this and all other zones of the mesh in its label torii.io/zones",
        tagged.key
    ))
}
