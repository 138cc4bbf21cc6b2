//! Maps server names (SNI) to the endpoints that a zone ingress forwards to.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_index::{
    Endpoint, ExportedMesh, ExportedService, IngressView, ProxyConnection, ServiceBackend,
};
use torii_ir::{self as ir, ResourceRef, SniRoute};
use torii_ir::{DiagnosticLocation, Diagnostics};
use torii_resource::tags::{SERVICE, Tags, match_rank};
use torii_resource::{CompactMap, kinds};

use crate::upstream::name;
use crate::upstream::resolve::{EndpointValidator, egress_endpoints};
use crate::upstream::sni::{backend_server_names, backend_sni, sni};

/// The server names in use on a listener, each with its cluster. A name can be used only once.
#[derive(Debug)]
pub(crate) struct ServerNames<'a> {
    clusters_by_name: BTreeMap<String, String>,
    /// The listener and the proxy's resource, for diagnostics.
    location: DiagnosticLocation<'a>,
}

impl<'a> ServerNames<'a> {
    pub(crate) fn new(location: DiagnosticLocation<'a>) -> Self {
        Self {
            clusters_by_name: BTreeMap::new(),
            location,
        }
    }

    /// Registers the server name that clients use for a service's endpoints with `tags`. Returns
    /// the lowercase server name and the cluster name, or reports an error and returns `None` if
    /// the name is invalid or in use. `backend` is set if `service` is a generated name.
    pub(crate) fn register(
        &mut self,
        mesh: &str,
        service: &str,
        backend: Option<&ServiceBackend>,
        tags: &Tags,
        report: &mut Diagnostics,
    ) -> Option<(String, String)> {
        let mut destination = tags.clone();
        destination.insert(SERVICE.to_owned(), service.to_owned());
        let service_cluster = name::cluster(service, &destination, &Tags::new());
        let cluster = name::in_zone_proxy(mesh, &service_cluster, backend.is_some());
        let name = backend
            .map_or_else(
                || sni(service, tags, mesh),
                |backend| Ok(backend_sni(mesh, &backend.port)),
            )
            .map_err(|reason| format!("{cluster}: {reason}"))
            .and_then(|name| self.claim(&name, &cluster));
        match name {
            Ok(name) => Some((name, cluster)),
            Err(reason) => {
                report.error(self.location, "networking", reason);
                None
            }
        }
    }

    /// Registers and returns the lowercase server name, unless it is invalid or another cluster
    /// uses it.
    fn claim(&mut self, name: &str, cluster: &str) -> Result<String, String> {
        if name.contains('*') {
            // Envoy would reject the listener.
            return Err(format!(
                "{cluster}: a server name cannot contain '*'; rename the service or its tags"
            ));
        }
        let name = name.to_lowercase();
        if let Some(existing) = self.clusters_by_name.get(&name) {
            return Err(format!(
                "{existing} and {cluster} have the same server name, which is case-insensitive, so only the first is reachable; rename one of the services"
            ));
        }
        self.clusters_by_name
            .insert(name.clone(), cluster.to_owned());
        Ok(name)
    }

    /// Registers generated server names for a cluster and returns those that were available.
    pub(crate) fn register_all(&mut self, names: Vec<String>, cluster: &str) -> Vec<String> {
        names
            .into_iter()
            .filter_map(|name| self.claim(&name, cluster).ok())
            .collect()
    }
}

/// Returns the SNI routes of an ingress.
pub(crate) fn sni_routes(
    view: &IngressView,
    listener: &str,
    report: &mut Diagnostics,
) -> Vec<SniRoute> {
    let key = view.proxy.id.key();
    let mut names = ServerNames::new(DiagnosticLocation {
        xds_name: listener,
        resource: &key,
    });
    let mut routes = Vec::new();
    for mesh in view.meshes.iter().filter(|mesh| mesh.mtls) {
        for service in &mesh.services {
            for subset in &service.subsets {
                let registered = names.register(&mesh.name, &service.name, None, subset, report);
                let Some((server_name, cluster)) = registered else {
                    continue;
                };
                let addresses = subset_addresses(view, mesh, service, subset, &cluster, report);
                routes.push(SniRoute {
                    server_names: vec![server_name],
                    cluster,
                    target: to_target(addresses),
                });
            }
        }
        for backend in &mesh.backends {
            let cluster = name::in_zone_proxy(&mesh.name, &backend.port.service, true);
            let server_names = backend_server_names(&mesh.name, &view.zone, &backend.port);
            let server_names = names.register_all(server_names, &cluster);
            if server_names.is_empty() {
                continue;
            }
            let endpoints = backend.local.iter().flat_map(|local| &local.endpoints);
            let addresses = usable_addresses(view, mesh, endpoints, &cluster, report);
            routes.push(SniRoute {
                server_names,
                cluster,
                target: to_target(addresses),
            });
        }
    }
    routes
}

fn subset_addresses(
    view: &IngressView,
    mesh: &ExportedMesh,
    service: &ExportedService,
    subset: &Tags,
    cluster: &str,
    report: &mut Diagnostics,
) -> Vec<ir::Endpoint> {
    let endpoints = service.endpoints();
    let matching = endpoints.filter(|endpoint| match_rank(subset, &endpoint.tags).is_some());
    let mut addresses = usable_addresses(view, mesh, matching, cluster, report);
    // External services are reached through an egress, which terminates mTLS.
    let mut external = service.external.iter();
    if external.any(|tags| match_rank(subset, tags).is_some()) {
        addresses.extend(egress_endpoints(&view.egresses, &CompactMap::default()));
    }
    addresses
}

/// Returns the addresses of `endpoints`. Unusable addresses are reported and omitted.
fn usable_addresses<'a>(
    view: &IngressView,
    mesh: &ExportedMesh,
    endpoints: impl Iterator<Item = &'a Arc<Endpoint>>,
    cluster: &str,
    report: &mut Diagnostics,
) -> Vec<ir::Endpoint> {
    let validator = EndpointValidator {
        local_addresses: &view.local_addresses,
        cluster,
    };
    let hosts = endpoints.flat_map(|endpoint| {
        view.hosts
            .resolve(&endpoint.address)
            .into_iter()
            .map(move |host| (endpoint, host))
    });
    let addresses = hosts.filter_map(|(endpoint, host)| {
        let dataplane =
            ResourceRef::of::<kinds::Dataplane>(mesh.name.clone(), endpoint.dataplane.clone());
        // An ingress needs no other tag.
        let mut tags = CompactMap::default();
        ProxyConnection::of(&endpoint.tags).write_to(&mut tags);
        let endpoint = ir::Endpoint {
            host,
            port: endpoint.port,
            weight: 1,
            tags,
            source: dataplane.field("networking.address"),
        };
        validator.check(endpoint, "networking.inbound", report)
    });
    addresses.collect()
}

/// Sorts the endpoints and keeps one for each address. A connected one has no tags, and sorts first.
fn to_target(mut endpoints: Vec<ir::Endpoint>) -> ir::SniTarget {
    endpoints.sort_unstable();
    endpoints.dedup_by(|next, kept| (&next.host, next.port) == (&kept.host, kept.port));
    ir::SniTarget::Proxies(ir::Endpoints {
        endpoints,
        ..ir::Endpoints::default()
    })
}
