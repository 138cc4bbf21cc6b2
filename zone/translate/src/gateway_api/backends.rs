//! Names the clusters of backends. All routes that speak the same protocol to a backend share its
//! cluster, and so its connections and outlier detection.

use std::sync::Arc;

use torii_gateway_api::{BackendTarget, BackendUse, FailoverScope, ServicePortUse};
use torii_index::GatewayGroupView;
use torii_ir::Target;
use torii_resource::edge::ZoneList;
use torii_resource::tags::{SERVICE, Tags};

use crate::upstream::backend::{UpstreamKind, destination_info};
use crate::upstream::name;

/// Returns the target of a backend. That of a Service never changes. That of a mesh service changes
/// only if the service becomes or stops being an ExternalService that proxies connect to directly.
pub(crate) fn target(view: &GatewayGroupView, backend: &BackendTarget) -> Target {
    let (Some(cluster), Some(destination)) = (cluster_name(backend), destination(backend)) else {
        return Target::Invalid;
    };
    let is_in_mesh = matches!(backend, BackendTarget::Mesh(..))
        && destination_info(&view.upstreams, &destination).kind != UpstreamKind::External;
    if is_in_mesh {
        Target::Mesh(cluster)
    } else {
        Target::External(cluster)
    }
}

/// Returns the tags by which policies select a backend, or `None` if it is invalid.
pub(crate) fn destination(backend: &BackendTarget) -> Option<Tags> {
    let service = match backend {
        BackendTarget::Service(port) => port.mesh_name(),
        BackendTarget::Mesh(service, _) => service.to_string(),
        BackendTarget::Invalid => return None,
    };
    Some(Tags::from([(SERVICE.to_owned(), service)]))
}

/// Returns the name of a backend's cluster: `NAME_NAMESPACE_svc_PORT` for HTTP to a Service, and
/// otherwise the service name with a hash.
pub(crate) fn cluster_name(backend: &BackendTarget) -> Option<Arc<str>> {
    let (kind, usage) = match backend {
        BackendTarget::Service(port) => ("Service", port.usage),
        BackendTarget::Mesh(_, usage) => ("MeshService", *usage),
        BackendTarget::Invalid => return None,
    };
    let protocol = match usage {
        BackendUse::Http => "http",
        BackendUse::Grpc => "grpc",
        BackendUse::Tcp => "tcp",
        BackendUse::TlsPassthrough => "tls",
        BackendUse::Udp => "udp",
    };
    let mut variant = match (kind, usage) {
        ("Service", BackendUse::Http) => Tags::new(),
        _ => Tags::from([(kind.to_owned(), protocol.to_owned())]),
    };
    if let BackendTarget::Service(port) = backend {
        let zones = match &port.scope {
            FailoverScope::Gateway => None,
            FailoverScope::Route(zones) => Some(match &**zones {
                ZoneList::Any => "*".to_owned(),
                ZoneList::Named(zones) => zones.join(","),
            }),
            FailoverScope::Excluded => Some("-".to_owned()),
        };
        variant.extend(zones.map(|zones| ("zones".to_owned(), zones)));
        variant.extend(
            port.tls_policy
                .as_ref()
                .map(|key| ("tls".to_owned(), key.name.clone())),
        );
        // Other settings give another cluster, so routes keep the old one until that is warm.
        let traffic = port
            .traffic
            .as_deref()
            .and_then(|traffic| serde_json::to_string(traffic).ok());
        variant.extend(traffic.map(|settings| ("traffic".to_owned(), settings)));
    }
    let destination = destination(backend)?;
    Some(name::cluster(name::service(&destination)?, &destination, &variant).into())
}

/// Returns the name of the cluster that has only this zone's endpoints of a Service port. All
/// protocols share it.
pub(super) fn local_cluster_name(port: &ServicePortUse) -> Arc<str> {
    let service = port.mesh_name();
    let destination = Tags::from([(SERVICE.to_owned(), service.clone())]);
    let mut variant = super::failover::tls_variant(port);
    variant.insert("failover".to_owned(), "local".to_owned());
    name::cluster(&service, &destination, &variant).into()
}
