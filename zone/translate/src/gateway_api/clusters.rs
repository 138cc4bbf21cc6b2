//! Keeps the clusters of a Gateway's backends up to date. Only those whose inputs changed are
//! translated again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use torii_gateway_api::{BackendTarget, BackendUse, ResolvedService};
use torii_ir::{self as ir, Diagnostic, DiagnosticLocation, Diagnostics, SecretName};
use torii_mesh::Protocol;
use torii_proto::torii::status::v1::{Category, Severity};
use torii_resource::tags::Tags;

use super::{ApiInput, backends, certificate_name, listeners, service, stream, trust_bundle};
use crate::gateway::{changed_services, set};
use crate::kuma::backend::UnusableBackend;
use crate::upstream::backend::{DestinationInfo, UpstreamKind, destination_info};
use crate::upstream::cluster::{self, ClusterSpec};
use crate::upstream::policies::PolicySource;

/// The clusters of a Gateway. All maps are keyed by cluster name.
#[derive(Debug, Default)]
pub(super) struct BackendClusters {
    pub(super) clusters: OrdMap<Arc<str>, Arc<ir::Cluster>>,
    pub(super) endpoints: OrdMap<Arc<str>, Arc<ir::Endpoints>>,
    /// The CA bundles of BackendTLSPolicies.
    bundles: BTreeMap<Arc<str>, (SecretName, Arc<ir::Secret>)>,
    /// The errors and warnings of the clusters that have any.
    problems: BTreeMap<Arc<str>, (Vec<Diagnostic>, Vec<Diagnostic>)>,
    /// The clusters of UDP listeners.
    udp: BTreeSet<Arc<str>>,
}

/// Everything that belongs to one cluster. The default removes it.
#[derive(Default)]
struct ClusterParts {
    cluster: Option<ir::Cluster>,
    endpoints: Option<ir::Endpoints>,
    bundle: Option<(SecretName, Arc<ir::Secret>)>,
    report: Diagnostics,
}

impl BackendClusters {
    pub(super) fn update(&mut self, previous: Option<ApiInput<'_>>, input: ApiInput<'_>) {
        for backend in changed_backends(previous, input) {
            if let Some(name) = backends::cluster_name(&backend) {
                let parts = translate(input, &name, &backend).unwrap_or_default();
                self.store(name, parts);
            }
        }
        self.update_udp(input);
    }

    /// Returns the CA bundles that the clusters reference, possibly with duplicates.
    pub(super) fn trust_bundles(&self) -> impl Iterator<Item = (SecretName, Arc<ir::Secret>)> {
        self.bundles.values().cloned()
    }

    pub(super) fn report(&self, report: &mut Diagnostics) {
        for (errors, notes) in self.problems.values() {
            report.extend_errors(errors);
            report.extend_notes(notes);
        }
    }

    /// Translates the clusters of all UDP listeners, of which a Gateway has few.
    fn update_udp(&mut self, input: ApiInput<'_>) {
        let stale = std::mem::take(&mut self.udp);
        let all = input.gateway.listeners.iter();
        for listener in all.filter(|listener| listeners::is_udp(listener)) {
            let name: Arc<str> = listeners::port_name(input.gateway, listener).into();
            let mut report = Diagnostics::default();
            let endpoints = service::udp_endpoints(input, &name, listener, &mut report);
            if let Some(reason) = endpoints
                .no_endpoints
                .filter(|_| !listener.routes.is_empty())
            {
                let reason = format!("{reason}; datagrams are dropped");
                let source = stream::udp_source(listener);
                report_unusable(&name, &source, Category::Endpoints, reason, &mut report);
            }
            let parts = ClusterParts {
                cluster: Some(service::udp_cluster(&name)),
                endpoints: Some(endpoints),
                bundle: None,
                report,
            };
            self.udp.insert(name.clone());
            self.store(name, parts);
        }
        for name in &stale - &self.udp {
            self.store(name, ClusterParts::default());
        }
    }

    fn store(&mut self, name: Arc<str>, parts: ClusterParts) {
        set(&mut self.clusters, &name, parts.cluster);
        set(&mut self.endpoints, &name, parts.endpoints);
        match parts.bundle {
            Some(bundle) => self.bundles.insert(name.clone(), bundle),
            None => self.bundles.remove(&name),
        };
        match parts.report.is_empty() {
            true => self.problems.remove(&name),
            false => self.problems.insert(name, parts.report.finish()),
        };
    }
}

/// Returns the backends that were added or removed, or whose cluster or endpoints may have changed.
fn changed_backends(previous: Option<ApiInput<'_>>, input: ApiInput<'_>) -> Vec<BackendTarget> {
    let gateway = input.gateway;
    let mesh_target = |(name, usage): &(Arc<str>, _)| BackendTarget::Mesh(name.clone(), *usage);
    let all_services = gateway.services.keys().cloned().map(BackendTarget::Service);
    let all_in_mesh = gateway.mesh_services.keys();
    let Some(previous) = previous else {
        return all_services.chain(all_in_mesh.map(mesh_target)).collect();
    };
    let services = changed_keys(&previous.gateway.services, &gateway.services);
    let in_mesh = changed_keys(&previous.gateway.mesh_services, &gateway.mesh_services);
    let mut changed: Vec<_> = services.cloned().map(BackendTarget::Service).collect();
    changed.extend(in_mesh.map(mesh_target));

    let (before, after) = (&previous.view.upstreams, &input.view.upstreams);
    let client_certificate =
        |input: ApiInput<'_>| (input.gateway.client_certificate.as_deref()).map(certificate_name);
    let has_new_policies = previous.policies != input.policies;
    if has_new_policies
        || before.mesh != after.mesh
        || before.local_addresses != after.local_addresses
        || client_certificate(previous) != client_certificate(input)
    {
        changed.extend(all_services);
    }
    if !gateway.mesh_services.is_empty() {
        let names = changed_services(previous.view, input.view).filter(|_| !has_new_policies);
        let is_changed = |name| names.as_ref().is_none_or(|names| names.contains(name));
        changed.extend(
            all_in_mesh
                .filter(|(name, _)| is_changed(name))
                .map(mesh_target),
        );
    }
    changed
}

fn changed_keys<'a, K: Ord, V: PartialEq>(
    before: &'a OrdMap<K, V>,
    after: &'a OrdMap<K, V>,
) -> impl Iterator<Item = &'a K> {
    before.diff(after).map(|change| match change {
        DiffItem::Add(key, _) | DiffItem::Remove(key, _) => key,
        DiffItem::Update { new: (key, _), .. } => key,
    })
}

/// Returns `None` if the backend needs no cluster: no route uses it, or only UDPRoutes do.
fn translate(input: ApiInput<'_>, name: &str, backend: &BackendTarget) -> Option<ClusterParts> {
    let destination = &backends::destination(backend)?;
    match backend {
        BackendTarget::Service(port) => {
            let service = input.gateway.services.get(port)?;
            let info = DestinationInfo {
                kind: UpstreamKind::Mesh,
                protocol: match service.is_http2 {
                    true => Protocol::Http2,
                    false => Protocol::Http,
                },
            };
            let spec = spec(input, (name, destination), info, port.usage)?;
            Some(translate_service(input, spec, service))
        }
        BackendTarget::Mesh(service, usage) => {
            let key = (service.clone(), *usage);
            input.gateway.mesh_services.get(&key)?;
            let info = destination_info(&input.view.upstreams, destination);
            let spec = spec(input, (name, destination), info, *usage)?;
            Some(translate_mesh_service(input, spec, service))
        }
        BackendTarget::Invalid => None,
    }
}

fn spec<'a>(
    input: ApiInput<'a>,
    (name, destination): (&'a str, &'a Tags),
    info: DestinationInfo,
    usage: BackendUse,
) -> Option<ClusterSpec<'a>> {
    let protocol = match usage {
        BackendUse::Http if info.protocol.is_http() => info.protocol,
        BackendUse::Http => Protocol::Http,
        BackendUse::Grpc => Protocol::Grpc,
        BackendUse::Tcp | BackendUse::TlsPassthrough => Protocol::Tcp,
        BackendUse::Udp => return None,
    };
    Some(ClusterSpec {
        name,
        destination,
        info: DestinationInfo { protocol, ..info },
        http: protocol.is_http(),
        policy_source: PolicySource::Listener(input.policies, &input.view.tags),
    })
}

fn translate_service(
    input: ApiInput<'_>,
    spec: ClusterSpec<'_>,
    service: &ResolvedService,
) -> ClusterParts {
    let mut report = Diagnostics::default();
    let endpoints = service::endpoints(input, spec.name, service, &mut report);
    if let Some(reason) = endpoints.no_endpoints {
        let reason = format!("{reason}; {}", outcome(spec));
        let category = Category::Endpoints;
        report_unusable(spec.name, &service.source, category, reason, &mut report);
    }
    let cluster = service::cluster(input, spec, service, &mut report);
    let tls = service.tls.as_deref();
    ClusterParts {
        endpoints: cluster.is_some().then_some(endpoints),
        cluster,
        bundle: tls.and_then(|tls| {
            let bundle = trust_bundle(&tls.source, tls.ca.as_ref()?);
            Some((service::ca_name(tls), bundle))
        }),
        report,
    }
}

fn translate_mesh_service(
    input: ApiInput<'_>,
    spec: ClusterSpec<'_>,
    service: &str,
) -> ClusterParts {
    let mut report = Diagnostics::default();
    let (cluster, endpoints) = cluster::translate(&input.view.upstreams, spec, &mut report).unzip();
    let endpoints = endpoints.flatten();
    let unusable = endpoints.as_ref();
    if let Some(unusable) = unusable.and_then(|all| UnusableBackend::find(input.view, all)) {
        let (category, cause) = unusable.cause();
        let reason = format!("service '{service}': {cause}; traffic to it fails");
        let source = input.resource().field("spec");
        report_unusable(spec.name, &source, category, reason, &mut report);
    }
    ClusterParts {
        cluster,
        endpoints,
        bundle: None,
        report,
    }
}

fn outcome(spec: ClusterSpec<'_>) -> &'static str {
    match spec.http {
        true => "requests sent to it fail with 503",
        false => "connections sent to it are closed",
    }
}

fn report_unusable(
    cluster: &str,
    source: &ir::Source,
    category: Category,
    reason: String,
    report: &mut Diagnostics,
) {
    let location = DiagnosticLocation {
        xds_name: cluster,
        resource: &source.resource.key(),
    };
    report.note_in(
        (category, Severity::Error),
        location,
        &*source.field,
        reason,
    );
}
