//! Server names, and the instances that each leads to.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use torii_mesh::{Endpoint, ExportedMesh, ExportedService, IngressView};
use torii_resource::tags::{SERVICE, Tags, match_rank};
use torii_resource::{CompactMap, ResourceKey, kinds};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::tls::sni::{of_port, sni};
use crate::upstream::endpoint::Address;
use crate::upstream::name;
use crate::upstream::resolve::EndpointValidator;

/// Instances that a server name leads to.
#[derive(Debug)]
pub(crate) struct SniRoute<'a> {
    /// In lower case, as Envoy compares them.
    pub(crate) server_names: Vec<String>,
    /// Name of the cluster.
    pub(crate) cluster: String,
    /// In order.
    pub(crate) addresses: Vec<Address<'a>>,
}

/// The server names of a listener, which must not have one twice: each with the cluster that it leads to.
#[derive(Debug)]
pub(crate) struct ServerNames<'a> {
    taken: BTreeMap<String, String>,
    /// The listener, and the resource of its proxy.
    place: DiagnosticLocation<'a>,
}

impl<'a> ServerNames<'a> {
    pub(crate) fn new(place: DiagnosticLocation<'a>) -> Self {
        Self {
            taken: BTreeMap::new(),
            place,
        }
    }

    /// The server name by which clients ask for instances of a service with these tags, in lower case as Envoy compares them, and
    /// the name of the cluster. None when it cannot be served, which is reported.
    pub(crate) fn take(
        &mut self,
        mesh: &str,
        service: &str,
        asked: &Tags,
        report: &mut RenderDiagnostics,
    ) -> Option<(String, String)> {
        let mut destination = asked.clone();
        destination.insert(SERVICE.to_owned(), service.to_owned());
        let of_service = name::cluster(service, &destination, &Tags::new());
        let cluster = format!("{mesh}:{of_service}");
        let name = sni(service, asked, mesh);
        let name = name.map_err(|reason| format!("{cluster}: {reason}"));
        let name = name.and_then(|name| self.claim(&name, &cluster));
        match name {
            Ok(name) => Some((name, cluster)),
            Err(reason) => {
                report.error(self.place, "networking", reason);
                None
            }
        }
    }

    /// A server name as Envoy compares it, if no other cluster has it.
    fn claim(&mut self, name: &str, cluster: &str) -> Result<String, String> {
        if name.contains('*') {
            // Envoy would refuse the listener.
            return Err(format!(
                "{cluster}: nobody can look for a server name with '*' in it: rename the service or its tags"
            ));
        }
        let name = name.to_lowercase();
        if let Some(known) = self.taken.get(&name) {
            return Err(format!(
                "{known} and {cluster} cannot be told apart, for server names are the same in upper and lower case: rename one \
                     of the services; only the first is reached this way"
            ));
        }
        self.taken.insert(name.clone(), cluster.to_owned());
        Ok(name)
    }

    /// Server names that are made for a cluster; those that nothing else has.
    pub(crate) fn take_all(&mut self, names: Vec<String>, cluster: &str) -> Vec<String> {
        let names = names.into_iter();
        names
            .filter_map(|name| self.claim(&name, cluster).ok())
            .collect()
    }
}

/// The passages of an ingress.
pub(crate) fn passages<'a>(
    view: &'a IngressView,
    listener: &str,
    report: &mut RenderDiagnostics,
) -> Vec<SniRoute<'a>> {
    let key = view.proxy.id.key();
    let mut names = ServerNames::new(DiagnosticLocation {
        part: listener,
        resource: &key,
    });
    let mut found = Vec::new();
    for mesh in view.meshes.iter().filter(|mesh| mesh.mtls) {
        for service in &mesh.services {
            for asked in &service.asked {
                let taken = names.take(&mesh.name, &service.name, asked, report);
                let Some((server_name, cluster)) = taken else {
                    continue;
                };
                let addresses = addresses(view, mesh, (service, asked), &cluster, report);
                found.push(SniRoute {
                    server_names: vec![server_name],
                    cluster,
                    addresses,
                });
            }
        }
        for port in &mesh.ports {
            let kind = if port.multi_zone { "mzms" } else { "ms" };
            let name = match &port.namespace {
                Some(namespace) => format!("{}.{namespace}", port.name),
                None => port.name.clone(),
            };
            let cluster = format!("{}:{name}.{}.{kind}", mesh.name, port.port);
            let server_names = names.take_all(of_port(&mesh.name, &view.zone, port), &cluster);
            if server_names.is_empty() {
                continue;
            }
            let addresses = usable(view, mesh, port.endpoints.iter(), &cluster, report);
            found.push(SniRoute {
                server_names,
                cluster,
                addresses: sorted(addresses),
            });
        }
    }
    found
}

/// Nobody beside the ingress has to know more of an instance than where it is.
static NO_TAGS: LazyLock<CompactMap> = LazyLock::new(CompactMap::default);

fn addresses<'a>(
    view: &'a IngressView,
    mesh: &ExportedMesh,
    (service, asked): (&'a ExportedService, &Tags),
    cluster: &str,
    report: &mut RenderDiagnostics,
) -> Vec<Address<'a>> {
    let endpoints = service.endpoints();
    let wanted = endpoints.filter(|endpoint| match_rank(asked, &endpoint.tags).is_some());
    let mut addresses = usable(view, mesh, wanted, cluster, report);
    // TLS for what is outside ends at an egress.
    let mut outside = service.outside.iter();
    if outside.any(|tags| match_rank(asked, tags).is_some()) {
        addresses.extend(view.egresses.iter().map(|egress| Address {
            host: &egress.address,
            port: egress.port,
            weight: 1,
            tags: &NO_TAGS,
            mark: None,
        }));
    }
    sorted(addresses)
}

/// The addresses of instances, without those that cannot be used, which are reported.
fn usable<'a>(
    view: &'a IngressView,
    mesh: &ExportedMesh,
    endpoints: impl Iterator<Item = &'a Arc<Endpoint>>,
    cluster: &str,
    report: &mut RenderDiagnostics,
) -> Vec<Address<'a>> {
    let usable = EndpointValidator {
        home: &view.home,
        part: cluster,
    };
    let addresses = endpoints.filter_map(|endpoint| {
        let host = view.hosts.get(endpoint.address.as_str());
        let address = Address {
            host: host.map_or(&endpoint.address, |host| host),
            port: endpoint.port,
            weight: 1,
            tags: &NO_TAGS,
            mark: None,
        };
        let fields = ("networking.address", "networking.inbound");
        let key = || ResourceKey::of::<kinds::Dataplane>(&mesh.name, &endpoint.dataplane);
        usable
            .check(&address, fields, key, report)
            .then_some(address)
    });
    addresses.collect()
}

fn sorted(mut addresses: Vec<Address<'_>>) -> Vec<Address<'_>> {
    addresses.sort_unstable();
    addresses.dedup();
    addresses
}
