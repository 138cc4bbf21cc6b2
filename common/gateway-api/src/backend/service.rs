//! Finds the endpoints and the TLS settings of a Service port or pool that routes use.

use torii_resource::gateway_api::{self as api, BackendPort, NamespacedName};
use torii_resource::ignored_fields::SERVICE_AFFINITY;

use super::{find_port, takes_policy};
use crate::backend_tls::TlsPolicyTable;
use crate::failover::why_unsupported;
use crate::model::{ResolvedHost, ResolvedService, ServicePortUse};
use crate::objects::ApiObjects;
use crate::reference::placeholder;

/// Returns a port of one Gateway with its endpoints and its failover, or `None` if no zone that may
/// serve it has it or its BackendTLSPolicy is invalid.
pub(crate) fn resolve_service(
    (used, gateway): &(ServicePortUse, NamespacedName),
    objects: &ApiObjects,
    policies: &TlsPolicyTable,
) -> Option<ResolvedService> {
    let local = local_service(used, objects, policies);
    let table = &objects.failover;
    if !table.gateways.contains_key(gateway) || why_unsupported(used, objects).is_some() {
        return local;
    }
    if used.is_host() || objects.services.find(&used.service, false).is_some() {
        table.complete(gateway, used, Some(local?))
    } else {
        table.complete(gateway, used, None).or(local)
    }
}

pub(crate) fn local_service(
    used: &ServicePortUse,
    objects: &ApiObjects,
    policies: &TlsPolicyTable,
) -> Option<ResolvedService> {
    let assumed = BackendPort::default();
    let service = objects.services.find(&used.service, false);
    let external_name = service.and_then(|service| service.spec.external_name.clone());
    let mut hosts = Vec::new();
    for (name, port) in used.hosts() {
        let host = placeholder(api::HOST_KIND, &NamespacedName::new("", &name));
        let source = host.field("name");
        hosts.push(ResolvedHost { source, name, port });
    }
    let (source, port) = match service {
        _ if used.is_host() => (hosts.first()?.source.clone(), &assumed),
        Some(service) if external_name.is_some() => {
            let port = find_port(&service.spec, used).map_or(&assumed, |(_, port)| port);
            (service.field("spec.externalName"), port)
        }
        Some(service) => {
            let (index, port) = find_port(&service.spec, used)?;
            (service.field(format!("spec.ports[{index}]")), port)
        }
        None if objects.has_placeholders => (
            placeholder("BackendService", &used.service).field("spec"),
            &assumed,
        ),
        None => return None,
    };
    hosts.extend(external_name.map(|name| ResolvedHost {
        source: source.clone(),
        name,
        port: used.port,
    }));
    let policy = match &used.tls_policy {
        Some(key) => Some(policies.get(key)?),
        None if takes_policy(used.usage) => policies.of_port(&used.service, &port.name),
        None => None,
    };
    let mut endpoints = port.endpoints.clone();
    endpoints.retain(|endpoint| (1..=65_535).contains(&endpoint.port));
    if endpoints.iter().any(|endpoint| !endpoint.is_terminating) {
        endpoints.retain(|endpoint| !endpoint.is_terminating);
    }
    endpoints.sort();
    endpoints.dedup_by_key(|endpoint| (endpoint.address, endpoint.port));
    let mut ignored = Vec::new();
    if service.is_some_and(|service| service.spec.session_affinity.is_some()) {
        ignored.push((SERVICE_AFFINITY.path, SERVICE_AFFINITY.reason));
    }
    Some(ResolvedService {
        ignored,
        gateway_zones: service
            .map(|service| service.spec.gateway_zones.clone())
            .unwrap_or_default(),
        source,
        is_http2: matches!(
            port.app_protocol.as_deref(),
            Some("kubernetes.io/h2c" | "http2" | "grpc")
        ),
        tls: policy.map(|policy| policy.tls.clone()).transpose().ok()?,
        endpoints,
        hosts,
        is_offered: false,
        is_retired: false,
        failover: None,
    })
}
