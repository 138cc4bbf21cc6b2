//! A port: its route tables or targets brought up to date, and the filter chains that name them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_mesh::GatewayGroupView;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::tls::Mode;
use torii_proto::torii::status::v1::Severity;

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::gateway::listener::{Group, ListenerPort};
use crate::gateway::plan::{Chain, ChainTarget, ChainTransport, PortPlan};
use crate::gateway::{certificate, virtual_hosts};
use crate::proxy::renderer::virtual_host::Context;
use crate::proxy::renderer::{Differences, GroupRenderer};
use crate::resource::{TypeUrl, XdsResource};
use crate::tls::{SecretName, are_for};

impl GroupRenderer {
    /// The plan of a port; none when none of its chains can be served.
    pub(super) fn port(
        &mut self,
        shape: &GatewayGroupView,
        port: &ListenerPort<'_>,
        differences: &Differences,
        secrets: &mut BTreeMap<SecretName, Arc<XdsResource>>,
        report: &mut RenderDiagnostics,
    ) -> Option<PortPlan> {
        let mut chains = Vec::new();
        let transports = port.groups.iter();
        let transports: Vec<Option<ChainTransport>> = transports
            .map(|group| self.transport(shape, port, group, secrets, report))
            .collect();
        let served = port.groups.iter().zip(&transports);
        let served: BTreeSet<&str> = served
            .filter(|(_, transport)| transport.is_some())
            .map(|(group, _)| &*group.hostname)
            .collect();
        for (group, transport) in port.groups.iter().zip(transports) {
            let target = if transport.is_none() {
                self.forget(&group.routes);
                None
            } else if port.is_http() {
                let hosts = virtual_hosts::hosts(group, &served, report);
                let context = Context {
                    part: &group.routes,
                    shape,
                    secure: port.is_secure(),
                    told: &differences.told,
                    policies: &differences.policies,
                };
                let table = self.tables.entry(group.routes.clone()).or_default();
                if let Some(part) = table.update(context, &hosts, &mut self.clusters) {
                    self.parts.insert(TypeUrl::Route, part);
                }
                Some(ChainTarget::Routes(group.routes.clone()))
            } else {
                let target = self.targets.entry(group.routes.clone()).or_default();
                let target = target.update(group, shape, &mut self.clusters, report);
                // Envoy would take a chain that sends nowhere and close every connection (gateway-xds §5.2).
                let somewhere = !target.weights.is_empty();
                if !somewhere {
                    note_no_route(shape, port, group, report);
                }
                somewhere.then_some(ChainTarget::Clusters(target))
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

    /// Transport that clients of a group speak below its protocol; none when it cannot be served.
    fn transport(
        &mut self,
        shape: &GatewayGroupView,
        port: &ListenerPort<'_>,
        group: &Group<'_>,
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
        let gateway = shape.gateway.as_ref()?;
        let place = DiagnosticLocation {
            part: &port.name,
            resource: &gateway.key,
        };
        let field = format!("conf.listeners[{}].tls.certificates", listener.index);
        let (mut names, mut faults, mut hosts) = (Vec::new(), Vec::new(), Vec::new());
        let former = gateway.last_good(&listener.spec);
        let former = former.map_or(&[][..], certificate::sources);
        for (n, source) in certificate::sources(&listener.spec).iter().enumerate() {
            let group = (&*group.routes, &*group.hostname);
            let source = (n, source, former.get(n));
            let (found, fault) = self.certificates.find(shape, group, source);
            faults.extend(fault.map(|reason| (format!("{field}[{n}]"), reason)));
            if let Some(found) = found {
                secrets.insert(found.name.clone(), found.part);
                names.push(found.name);
                hosts.extend_from_slice(&found.hosts);
            }
        }
        for (field, reason) in faults {
            if names.is_empty() {
                report.left_out(place, field, reason);
            } else {
                report.error(place, field, reason);
            }
        }
        if names.is_empty() {
            let reason = "there is no usable certificate: the listener is left out";
            report.left_out(place, field, reason);
            return None;
        }
        if !are_for(&hosts, &group.hostname) {
            hosts.sort();
            hosts.dedup();
            let known = match hosts.join(", ") {
                none if none.is_empty() => "no host: it has no alternative names".to_owned(),
                hosts => hosts,
            };
            let reason = format!(
                "no certificate is for {}, so that clients refuse the connection: it is for {known}",
                group.hostname
            );
            report.note_as(Severity::Degraded, place, field, reason);
        }
        Some(ChainTransport::Terminate(names))
    }
}

/// Tells that a group of TCP listeners has nowhere to send to.
fn note_no_route(
    shape: &GatewayGroupView,
    port: &ListenerPort<'_>,
    group: &Group<'_>,
    report: &mut RenderDiagnostics,
) {
    let Some(gateway) = &shape.gateway else {
        return;
    };
    let place = DiagnosticLocation {
        part: &port.name,
        resource: &gateway.key,
    };
    for (_, listener) in &group.listeners {
        let field = format!("conf.listeners[{}]", listener.index);
        let reason = "no TCP route sends anywhere: the listener is left out";
        report.note_as(Severity::Outage, place, field, reason);
    }
}
