//! Updates the route configurations and TCP targets of one listener port, and plans the filter
//! chains that reference them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_mesh::GatewayGroupView;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::tls::Mode;
use torii_proto::torii::status::v1::Severity;

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::gateway::listener::{ListenerGroup, ListenerPort};
use crate::gateway::plan::{Chain, ChainTarget, ChainTransport, PortPlan};
use crate::gateway::{certificate, virtual_hosts};
use crate::proxy::renderer::virtual_host::Context;
use crate::proxy::renderer::{GroupRenderer, ViewChanges};
use crate::resource::{TypeUrl, XdsResource};
use crate::tls::{SecretName, covers_hostname};

impl GroupRenderer {
    /// Returns the plan of a port, or `None` if none of its filter chains can be served.
    pub(super) fn plan_port(
        &mut self,
        view: &GatewayGroupView,
        port: &ListenerPort<'_>,
        changes: &ViewChanges,
        secrets: &mut BTreeMap<SecretName, Arc<XdsResource>>,
        report: &mut RenderDiagnostics,
    ) -> Option<PortPlan> {
        let mut chains = Vec::new();
        let transports = port.groups.iter();
        let transports: Vec<Option<ChainTransport>> = transports
            .map(|group| self.resolve_transport(view, port, group, secrets, report))
            .collect();
        let served = port.groups.iter().zip(&transports);
        let served: BTreeSet<&str> = served
            .filter(|(_, transport)| transport.is_some())
            .map(|(group, _)| &*group.hostname)
            .collect();
        for (group, transport) in port.groups.iter().zip(transports) {
            let target = if transport.is_none() {
                self.remove_group(&group.routes);
                None
            } else if port.is_http() {
                let hosts = virtual_hosts::hosts(group, &served, report);
                let context = Context {
                    config_name: &group.routes,
                    view,
                    secure: port.is_secure(),
                    changed_clusters: &changes.changed_clusters,
                    policies: &changes.policies,
                };
                let table = self.route_tables.entry(group.routes.clone()).or_default();
                if let Some(resource) = table.update(context, &hosts, &mut self.clusters) {
                    self.snapshot.insert(TypeUrl::Route, resource);
                }
                Some(ChainTarget::Routes(group.routes.clone()))
            } else {
                let target = self.tcp_targets.entry(group.routes.clone()).or_default();
                let target = target.update(group, view, &mut self.clusters, report);
                // Envoy would accept a chain without upstreams and then close every connection
                // (gateway-xds §5.2).
                let has_backends = !target.weights.is_empty();
                if !has_backends {
                    report_no_route(view, port, group, report);
                }
                has_backends.then_some(ChainTarget::Clusters(target))
            };
            if let (Some(transport), Some(target)) = (transport, target) {
                chains.push(Chain {
                    hostname: group.hostname.clone(),
                    transport,
                    target,
                });
            }
        }
        (!chains.is_empty()).then(|| PortPlan {
            name: port.name.clone(),
            number: port.number,
            chains,
        })
    }

    /// Returns the downstream transport of a listener group, or `None` if the group cannot be
    /// served.
    fn resolve_transport(
        &mut self,
        view: &GatewayGroupView,
        port: &ListenerPort<'_>,
        group: &ListenerGroup<'_>,
        secrets: &mut BTreeMap<SecretName, Arc<XdsResource>>,
        report: &mut RenderDiagnostics,
    ) -> Option<ChainTransport> {
        if port.cross_mesh {
            return Some(ChainTransport::CrossMesh);
        }
        let (_, listener) = group.listeners.first()?;
        let mode = listener
            .spec
            .tls
            .as_ref()
            .map_or(Mode::None, |tls| tls.mode());
        match (port.protocol, mode) {
            (Protocol::Https | Protocol::Tls, Mode::Terminate) => {}
            (Protocol::Tls, Mode::Passthrough) => return Some(ChainTransport::Passthrough),
            _ => return Some(ChainTransport::Plain),
        }
        let gateway = view.gateway.as_ref()?;
        let location = DiagnosticLocation {
            xds_name: &port.name,
            resource: &gateway.key,
        };
        let field = format!("conf.listeners[{}].tls.certificates", listener.index);
        let (mut names, mut errors, mut hosts) = (Vec::new(), Vec::new(), Vec::new());
        let previous = gateway.last_known_good_listener(&listener.spec);
        let previous = previous.map_or(&[][..], certificate::sources);
        for (n, source) in certificate::sources(&listener.spec).iter().enumerate() {
            let group = (&*group.routes, &*group.hostname);
            let source = (n, source, previous.get(n));
            let (found, error) = self.certificates.resolve(view, group, source);
            errors.extend(error.map(|reason| (format!("{field}[{n}]"), reason)));
            if let Some(found) = found {
                secrets.insert(found.name.clone(), found.resource);
                names.push(found.name);
                hosts.extend_from_slice(&found.hosts);
            }
        }
        for (field, reason) in errors {
            if names.is_empty() {
                report.outage(location, field, reason);
            } else {
                report.error(location, field, reason);
            }
        }
        if names.is_empty() {
            let reason = "the listener is not served because it has no usable certificate";
            report.outage(location, field, reason);
            return None;
        }
        if !covers_hostname(&hosts, &group.hostname) {
            hosts.sort();
            hosts.dedup();
            let covered = match hosts.join(", ") {
                none if none.is_empty() => "none (no subject alternative names)".to_owned(),
                hosts => hosts,
            };
            let reason = format!(
                "no certificate matches {}, so clients will reject the connection; certificate hostnames: {covered}",
                group.hostname
            );
            report.note_as(Severity::Degraded, location, field, reason);
        }
        Some(ChainTransport::Terminate(names))
    }
}

/// Reports that a group of TCP listeners has no backends.
fn report_no_route(
    view: &GatewayGroupView,
    port: &ListenerPort<'_>,
    group: &ListenerGroup<'_>,
    report: &mut RenderDiagnostics,
) {
    let Some(gateway) = &view.gateway else {
        return;
    };
    let location = DiagnosticLocation {
        xds_name: &port.name,
        resource: &gateway.key,
    };
    for (_, listener) in &group.listeners {
        let field = format!("conf.listeners[{}]", listener.index);
        let reason = "the listener is not served because it has no TCP route with a backend";
        report.note_as(Severity::Outage, location, field, reason);
    }
}
