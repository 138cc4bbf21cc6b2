//! Translates one port of a gateway into a listener, and updates the route tables and TCP routes of
//! its filter chains.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_index::GatewayGroupView;
use torii_ir::{
    self as ir, Category, DiagnosticLocation, Diagnostics, DownstreamTls, ResourceRef,
    SecretContent, SecretName, Traffic,
};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::tls::Mode;
use torii_proto::torii::status::v1::Severity;
use torii_resource::kinds::MeshTimeout;

use crate::gateway::Translator;
use crate::gateway::route_table::{self, GroupContext};
use crate::kuma::listener::{self, ListenerGroup, ListenerPort};
use crate::kuma::virtual_hosts::RoutesByHostname;
use crate::kuma::{certificate, virtual_hosts};
use crate::mesh_routes;
use crate::policy::{fault_injection, rate_limit, timeout};
use crate::tls::hostname_mismatch;

/// The inputs for translating a port.
#[derive(Clone, Copy)]
pub(super) struct PortContext<'a> {
    pub(super) view: &'a GatewayGroupView,
    /// The MeshGateway.
    pub(super) gateway: &'a ResourceRef,
    pub(super) port: &'a ListenerPort<'a>,
}

impl Translator {
    /// Translates a port and adds its certificates to `secrets`. A filter chain that cannot be
    /// served is reported and omitted.
    pub(super) fn translate_port(
        &mut self,
        context: PortContext<'_>,
        secrets: &mut BTreeMap<SecretName, ir::Secret>,
        report: &mut Diagnostics,
    ) -> Option<ir::Listener> {
        let PortContext { gateway, port, .. } = context;
        let groups: Vec<_> = port
            .groups
            .iter()
            .map(|group| (group, self.resolve_tls(context, group, secrets, report)))
            .collect();
        let served: BTreeSet<&str> = groups
            .iter()
            .filter(|(_, tls)| tls.is_some())
            .map(|(group, _)| &*group.hostname)
            .collect();
        let chains = groups.into_iter().filter_map(|(group, tls)| {
            let Some(tls) = tls else {
                if let Some(route) = self.tcp_routes.remove(&*group.routes) {
                    route.release_clusters(&mut self.routing.clusters);
                }
                return None;
            };
            let matched = group
                .listeners
                .iter()
                .map(|(_, listener)| &listener.policies.matched);
            let faults = matched
                .clone()
                .filter(|_| port.is_http())
                .filter_map(|matched| {
                    fault_injection::mesh::listener(matched, &group.routes, report)
                });
            let most_faults = faults.map(|faults| faults.len()).max().unwrap_or_default();
            Some(ir::Chain {
                connection_rate: matched
                    .clone()
                    .find_map(|matched| rate_limit::mesh::listener(matched, &port.name, report)),
                extra_fault_filters: most_faults.saturating_sub(1),
                source: listener::source(gateway, group.listeners.first()?.1),
                server_name: group.hostname.clone(),
                tls,
                client_validation: None,
                traffic: self.update_traffic(context, group, &served, report)?,
                timeouts: port
                    .is_http()
                    .then(|| client_timeouts(context.view, group))
                    .flatten(),
            })
        });
        let listeners = port.groups.iter().flat_map(|group| &group.listeners);
        let (_, first) = listeners.min_by_key(|(_, listener)| listener.index)?;
        Some(ir::Listener {
            source: listener::source(gateway, first),
            name: port.name.clone(),
            port: port.number,
            connection_limit: Some(port.connection_limit).filter(|limit| *limit > 0),
            chains: chains.collect(),
        })
    }

    /// Updates the route table or TCP route of a listener group. `served` contains the hostnames of
    /// all served groups on the port. Returns `None` if the group cannot be served.
    fn update_traffic(
        &mut self,
        PortContext {
            view,
            gateway,
            port,
        }: PortContext<'_>,
        group: &ListenerGroup<'_>,
        served: &BTreeSet<&str>,
        report: &mut Diagnostics,
    ) -> Option<Traffic> {
        let name: Arc<str> = group.routes.as_str().into();
        if port.is_http() {
            let cached = &self.listener_routes;
            let replaced = RoutesByHostname::default();
            let routes = |listener: usize| match self.policy_routes.http(listener) {
                Some(_) => &replaced,
                None => &cached[listener].by_hostname,
            };
            let hosts = virtual_hosts::hosts(group, routes, served, report);
            let hosts = mesh_routes::hosts::add(hosts, group, &self.policy_routes, served);
            let context = GroupContext {
                view,
                gateway,
                group,
                secure: port.is_secure(),
            };
            route_table::update(&mut self.routing.table(&name, view), context, &hosts);
            return Some(Traffic::Http { route_table: name });
        }
        let cached = self.tcp_routes.entry(name).or_default();
        let route = cached.update(
            group,
            view,
            &self.policy_routes,
            &mut self.routing.clusters,
            report,
        );
        // Envoy would accept a chain without upstreams and then close every connection
        // (gateway-xds §5.2).
        if route.is_none() {
            report_no_route(view, port, group, report);
        }
        route.map(Traffic::Tcp)
    }

    /// Returns the TLS settings of a listener group, or `None` if the group cannot be served.
    fn resolve_tls(
        &mut self,
        PortContext {
            view,
            gateway: resource,
            port,
            ..
        }: PortContext<'_>,
        group: &ListenerGroup<'_>,
        secrets: &mut BTreeMap<SecretName, ir::Secret>,
        report: &mut Diagnostics,
    ) -> Option<DownstreamTls> {
        if port.cross_mesh {
            return Some(DownstreamTls::Mesh);
        }
        let (_, listener) = group.listeners.first()?;
        let mode = listener
            .spec
            .tls
            .as_ref()
            .map_or(Mode::None, |tls| tls.mode());
        match (port.protocol, mode) {
            (Protocol::Https | Protocol::Tls, Mode::Terminate) => {}
            (Protocol::Tls, Mode::Passthrough) => return Some(DownstreamTls::Passthrough),
            _ => return Some(DownstreamTls::None),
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
            let (found, error) = self.certificates.resolve(
                view,
                &group.routes,
                &group.hostname,
                n,
                source,
                previous.get(n),
            );
            errors.extend(error.map(|reason| (format!("{field}[{n}]"), reason)));
            if let Some(found) = found {
                secrets
                    .entry(found.name.clone())
                    .or_insert_with(|| ir::Secret {
                        source: resource.field(format!("{field}[{n}]")),
                        content: SecretContent::Certificate(found.certificate),
                    });
                names.push(found.name);
                hosts.extend_from_slice(&found.hosts);
            }
        }
        for (field, reason) in errors {
            report.error(location, field, reason);
        }
        if names.is_empty() {
            let reason = "the listener is not served because it has no usable certificate";
            report.error(location, field, reason);
            return None;
        }
        if let Some(reason) = hostname_mismatch(&hosts, &group.hostname) {
            report.note_as(Severity::Error, location, field, reason);
        } else if !certificate::check_routes(port, group, &hosts, report) {
            let reason = "no certificate matches a hostname of any route, so clients will reject the connection";
            report.note_as(Severity::Error, location, field, reason);
        }
        Some(DownstreamTls::Terminate(names))
    }
}

/// Returns the timeouts of a group's connections, which all of its hostnames share.
fn client_timeouts(
    view: &GatewayGroupView,
    group: &ListenerGroup<'_>,
) -> Option<ir::ClientTimeouts> {
    let selected = group
        .listeners
        .iter()
        .flat_map(|(_, listener)| listener.policies.matched.of_kind::<MeshTimeout>());
    let keys: BTreeSet<_> = selected.map(|policy| &policy.key).collect();
    timeout::mesh::client_timeouts(&view.matched.filter(|policy| keys.contains(&policy.key)))
}

/// Reports that a group of TCP listeners has no backends.
fn report_no_route(
    view: &GatewayGroupView,
    port: &ListenerPort<'_>,
    group: &ListenerGroup<'_>,
    report: &mut Diagnostics,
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
        report.note_in(
            (Category::NoRoutes, Severity::Error),
            location,
            field,
            reason,
        );
    }
}
