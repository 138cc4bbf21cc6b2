//! Translates one port of a gateway into a listener, and updates the route tables and TCP routes of
//! its filter chains.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_index::GatewayGroupView;
use torii_ir::edge::ClientSettings;
use torii_ir::{
    self as ir, Category, DiagnosticLocation, Diagnostics, DownstreamTls, ResourceRef,
    SecretContent, SecretName, Traffic,
};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::tls::Mode;
use torii_resource::kinds::MeshTimeout;
use torii_status_proto::status::v1::Severity;

use crate::edge::{self, client::PortClients};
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
        let PortContext {
            view,
            gateway,
            port,
        } = context;
        let policies_of = |group: &ListenerGroup<'_>| {
            let listeners = group.listeners.iter();
            listeners
                .map(|(_, listener)| edge::kuma::of_listener(view, listener))
                .collect::<Vec<_>>()
        };
        let all: Vec<_> = port.groups.iter().flat_map(policies_of).collect();
        let clients = PortClients::new(port.number, false, all.iter().map(Vec::as_slice));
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
            let most_faults = if port.is_http() {
                matched
                    .clone()
                    .filter_map(|matched| {
                        fault_injection::mesh::listener(matched, &group.routes, report)
                    })
                    .map(|faults| faults.len())
                    .max()
                    .unwrap_or_default()
            } else {
                0
            };
            let mut chain = ir::Chain {
                connection_rate: matched
                    .clone()
                    .find_map(|matched| rate_limit::mesh::listener(matched, &port.name, report)),
                extra_fault_filters: most_faults.saturating_sub(1),
                sni_certificates: BTreeMap::new(),
                source: listener::source(gateway, group.listeners.first()?.1),
                server_name: group.hostname.clone(),
                tls,
                client_validation: None,
                client: ClientSettings::default(),
                traffic: if port.is_http() {
                    Traffic::Http {
                        route_table: group.routes.as_str().into(),
                    }
                } else {
                    self.update_tcp_route(context, group, report)?
                },
                timeouts: port
                    .is_http()
                    .then(|| client_timeouts(context.view, group))
                    .flatten(),
            };
            let policies = policies_of(group);
            let policies: Vec<_> = policies.iter().map(Vec::as_slice).collect();
            secrets.extend(clients.apply(&mut chain, &policies, &port.name, report));
            if port.is_http() {
                self.update_route_table(context, group, &chain, &served, report);
            }
            Some(chain)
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

    /// Updates the route table of a listener group, which `chain` serves. `served` contains the hostnames
    /// of all served groups on the port.
    fn update_route_table(
        &mut self,
        PortContext {
            view,
            gateway,
            port,
        }: PortContext<'_>,
        group: &ListenerGroup<'_>,
        chain: &ir::Chain,
        served: &BTreeSet<&str>,
        report: &mut Diagnostics,
    ) {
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
            chain,
            secure: port.is_secure(),
        };
        let name: Arc<str> = group.routes.as_str().into();
        route_table::update(&mut self.routing.table(&name, view), context, &hosts);
    }

    /// Updates the TCP route of a listener group. Returns `None` if the group cannot be served.
    fn update_tcp_route(
        &mut self,
        PortContext { view, port, .. }: PortContext<'_>,
        group: &ListenerGroup<'_>,
        report: &mut Diagnostics,
    ) -> Option<Traffic> {
        let cached = self
            .tcp_routes
            .entry(group.routes.as_str().into())
            .or_default();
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
        let listeners = group.listeners.iter().map(|(_, listener)| *listener);
        let mut attached: Vec<_> = listeners
            .clone()
            .flat_map(|listener| edge::kuma::of_listener(view, listener))
            .collect();
        let routes = listeners.flat_map(|listener| &listener.routes);
        for policy in attached.iter().map(|attached| &attached.policy) {
            let mut keys = routes.clone().map(|route| &route.key);
            if keys.any(|key| {
                policy
                    .exemptions
                    .contains(key.kind.as_str(), &key.name, None)
            }) {
                let source = policy.source.resource.field("spec.exemptRoutes");
                let cause = "does not apply to TCP and TLS listeners, whose routes share their connections: give the route a listener of its own";
                edge::report_not_applied(&source, cause, &port.name, report);
            }
        }
        let rules: Vec<_> = routes
            .clone()
            .map(|route| (route.key.clone(), "conf"))
            .collect();
        attached.extend(
            routes
                .flat_map(|route| edge::kuma::of_route(&view.edge_policies, &route.key))
                .cloned(),
        );
        route.map(
            |route| match edge::for_stream(&attached, &rules, view, &port.name, report) {
                Ok((addresses, checks)) => Traffic::Tcp(ir::TcpRoute {
                    addresses,
                    checks,
                    ..route
                }),
                Err(reason) => Traffic::Closed(reason),
            },
        )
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
        let mut names = Vec::new();
        let mut errors = Vec::new();
        let mut hosts = Vec::new();
        let previous = gateway
            .last_known_good_listener(&listener.spec)
            .map_or(&[][..], certificate::sources);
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
