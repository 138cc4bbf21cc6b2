//! Translates the listeners of a Gateway into one IR listener for each TCP port and each UDP port.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_gateway_api::{ListenerProtocol, ResolvedListener};
use torii_ir::name::ANY_HOST;
use torii_ir::{
    self as ir, Diagnostic, DiagnosticLocation, Diagnostics, DownstreamTls, SecretName, Traffic,
};
use torii_resource::hostname::specificity;
use torii_resource::wildcard::best_match;
use torii_status_proto::status::v1::Severity;

use super::on_demand::ListenerGroups;
use super::port::{is_http, is_udp, port_name};
use super::{ApiInput, Secrets, certificate, report_tls_options, stream, trust_bundle};
use crate::edge::{self, client::PortClients};
use crate::policy::{fault_injection, rate_limit, timeout};
use crate::tls::listener_mismatch;

/// End of the name of a shared chain's route table. It is no hostname, so a chain that drains never gets
/// the routes of one that replaces it.
const ON_DEMAND_TABLE: &str = "on_demand";

/// The listeners of a Gateway and their secrets.
#[derive(Clone, Debug, Default)]
pub(super) struct TranslatedPorts {
    pub(super) listeners: Arc<[ir::Listener]>,
    pub(super) secrets: Secrets,
    /// The route table of each HTTP chain, with the indexes of its listeners.
    pub(super) http_chains: BTreeMap<Arc<str>, Vec<usize>>,
    errors: Vec<Diagnostic>,
    notes: Vec<Diagnostic>,
}

/// Returns whether the listeners differ in anything that [`TranslatedPorts`] depends on. HTTP routes
/// and endpoints are not among those things.
pub(super) fn have_changed(old: &[Arc<ResolvedListener>], new: &[Arc<ResolvedListener>]) -> bool {
    let is_same = |before: &ResolvedListener, after: &ResolvedListener| {
        let ResolvedListener {
            source,
            name,
            port,
            protocol,
            hostname,
            certificates,
            ordered_hostnames: _,
            client_validation,
            tls_options,
            policies,
            routes,
        } = before;
        (source, name) == (&after.source, &after.name)
            && (port, protocol) == (&after.port, &after.protocol)
            && (hostname, certificates) == (&after.hostname, &after.certificates)
            && (client_validation, tls_options) == (&after.client_validation, &after.tls_options)
            && *policies == after.policies
            && (is_http(after) || routes.diff(&after.routes).next().is_none())
    };
    let mut pairs = old.iter().zip(new);
    old.len() != new.len()
        || !pairs.all(|(before, after)| Arc::ptr_eq(before, after) || is_same(before, after))
}

/// Returns whether any other input of [`TranslatedPorts`] has changed.
pub(super) fn have_settings_changed(before: ApiInput<'_>, after: ApiInput<'_>) -> bool {
    let old_upstreams = &before.view.upstreams;
    let upstreams = &after.view.upstreams;
    !before.api.has_same_policies(after.api)
        || old_upstreams.mesh != upstreams.mesh
        || old_upstreams.externals != upstreams.externals
}

impl TranslatedPorts {
    /// Translates `all`, which are the [chain listeners](ListenerGroups::chain_listeners) of `groups`.
    pub(super) fn new(
        input: ApiInput<'_>,
        all: &[Arc<ResolvedListener>],
        groups: &ListenerGroups,
    ) -> Self {
        let mut by_port: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (index, listener) in all.iter().enumerate() {
            let port = by_port.entry((listener.port, is_udp(listener)));
            port.or_default().push((index, &**listener));
        }
        let mut ports = Self::default();
        let mut report = Diagnostics::default();
        for listener in all {
            report_tls_options(listener.tls_options.as_ref(), &mut report);
        }
        let listeners = by_port
            .values()
            .filter_map(|port| ports.add_port(input, port, groups, &mut report));
        ports.listeners = listeners.collect();
        (ports.errors, ports.notes) = report.finish();
        ports
    }

    pub(super) fn report(&self, report: &mut Diagnostics) {
        report.extend_errors(&self.errors);
        report.extend_notes(&self.notes);
    }

    fn add_port(
        &mut self,
        input: ApiInput<'_>,
        listeners: &[(usize, &ResolvedListener)],
        groups: &ListenerGroups,
        report: &mut Diagnostics,
    ) -> Option<ir::Listener> {
        let (_, first) = listeners.first()?;
        let name = port_name(input.gateway, first);
        let mut chains = match first.protocol {
            ListenerProtocol::Http => {
                let indexes = listeners.iter().map(|(index, _)| *index).collect();
                let traffic = self.add_http_chain(&name, ANY_HOST, indexes);
                vec![chain(first, ANY_HOST, traffic)]
            }
            ListenerProtocol::Tcp => {
                vec![chain(first, ANY_HOST, stream::tcp(input, first, report))]
            }
            ListenerProtocol::Udp => {
                vec![chain(first, ANY_HOST, stream::udp(input, first, report))]
            }
            ListenerProtocol::Https
            | ListenerProtocol::TlsPassthrough
            | ListenerProtocol::TlsTerminate
            | ListenerProtocol::TlsClosed => {
                self.tls_chains(input, &name, listeners, groups, report)
            }
        };
        apply_policies(input, &name, listeners, &mut chains, report);
        if is_udp(first) {
            edge::report_udp(&first.policies, &name, report);
        } else if listeners
            .iter()
            .any(|(_, listener)| !listener.policies.is_empty())
        {
            let has_udp = input
                .gateway
                .listeners
                .one_per_port()
                .any(|other| other.port == first.port && is_udp(other));
            let clients = PortClients::new(
                first.port,
                has_udp,
                listeners.iter().map(|(_, listener)| &*listener.policies),
            );
            let by_source: BTreeMap<_, _> = listeners
                .iter()
                .map(|(_, listener)| (&listener.source, &*listener.policies))
                .collect();
            for chain in &mut chains {
                let served: Vec<_> = match first.protocol {
                    ListenerProtocol::Http => by_source.values().copied().collect(),
                    _ => by_source
                        .get(&chain.source)
                        .copied()
                        .into_iter()
                        .collect::<Vec<_>>(),
                };
                let secret = clients.apply(chain, &served, &name, report);
                self.secrets
                    .extend(secret.map(|(name, secret)| (name, Arc::new(secret))));
            }
        }
        Some(ir::Listener {
            source: first.source.clone(),
            name,
            port: first.port,
            connection_limit: None,
            chains,
        })
    }

    fn add_http_chain(&mut self, port: &str, hostname: &str, listeners: Vec<usize>) -> Traffic {
        let route_table: Arc<str> = format!("{port}:{hostname}").into();
        self.http_chains.insert(route_table.clone(), listeners);
        Traffic::Http { route_table }
    }

    /// Returns the chains of a port that selects by SNI. Every listener has a chain for its own
    /// hostname, so its connections never reach a less specific listener. A TLS listener also has one
    /// for each hostname of its routes, so that a new route drains no other.
    fn tls_chains(
        &mut self,
        input: ApiInput<'_>,
        port: &str,
        listeners: &[(usize, &ResolvedListener)],
        groups: &ListenerGroups,
        report: &mut Diagnostics,
    ) -> Vec<ir::Chain> {
        let hostnames = listeners
            .iter()
            .map(|(_, listener)| &*listener.hostname)
            .collect();
        let mut chains = Vec::new();
        for (index, listener) in listeners {
            let hostname = &*listener.hostname;
            if groups.members(listener).is_some() {
                let traffic = self.add_http_chain(port, ON_DEMAND_TABLE, vec![*index]);
                chains.push(ir::Chain {
                    tls: DownstreamTls::OnDemand {
                        port: listener.port,
                    },
                    client_validation: self.add_client_ca(listener),
                    ..chain(listener, hostname, traffic)
                });
                continue;
            }
            let (tls, sni_certificates) = self.add_certificates(listener, &hostnames);
            report_mismatch(listener, port, report);
            let client_validation = self.add_client_ca(listener);
            let traffic = match listener.protocol {
                ListenerProtocol::Https if tls == DownstreamTls::Terminate(Vec::new()) => {
                    vec![(hostname, Traffic::Closed("the listener has no certificate"))]
                }
                ListenerProtocol::Https => {
                    vec![(hostname, self.add_http_chain(port, hostname, vec![*index]))]
                }
                ListenerProtocol::TlsClosed => {
                    let reason = "the listener cannot be served; see its status";
                    vec![(hostname, Traffic::Closed(reason))]
                }
                _ => stream::tls(input, listener, &hostnames, report),
            };
            for (server_name, traffic) in traffic {
                chains.push(ir::Chain {
                    client_validation: client_validation.clone(),
                    sni_certificates: sni_certificates.clone(),
                    tls: match traffic {
                        // A connection that is closed needs no handshake.
                        Traffic::Closed(_) => DownstreamTls::Passthrough,
                        _ => tls.clone(),
                    },
                    ..chain(listener, server_name, traffic)
                });
            }
        }
        chains.sort_by(|a, b| specificity(&a.server_name).cmp(&specificity(&b.server_name)));
        chains
    }

    /// Returns [`ir::Chain::tls`] and [`ir::Chain::sni_certificates`].
    fn add_certificates(
        &mut self,
        listener: &ResolvedListener,
        port_hostnames: &BTreeSet<&str>,
    ) -> (DownstreamTls, BTreeMap<String, SecretName>) {
        let mut by_server_name = BTreeMap::new();
        if listener.protocol == ListenerProtocol::TlsPassthrough {
            return (DownstreamTls::Passthrough, by_server_name);
        }
        let mut names = Vec::new();
        for resolved in &listener.certificates {
            let (name, secret) = certificate(resolved);
            if let Some(server_name) = resolved.server_name.as_deref() {
                // Its chain would take the connections of a more specific listener.
                let is_foreign =
                    best_match(server_name, port_hostnames) != Some(&*listener.hostname);
                if is_foreign || by_server_name.contains_key(server_name) {
                    continue;
                }
                by_server_name.insert(server_name.to_owned(), name.clone());
            }
            names.push(name.clone());
            self.secrets.insert(name, secret);
        }
        (DownstreamTls::Terminate(names), by_server_name)
    }

    fn add_client_ca(&mut self, listener: &ResolvedListener) -> Option<ir::ClientVerification> {
        let validation = listener.client_validation.as_ref()?;
        // A Gateway has one setting for each port.
        let name = SecretName::new(format!("client_ca:{}", listener.port));
        let secret = self.secrets.entry(name.clone());
        secret.or_insert_with(|| trust_bundle(&validation.source, &validation.ca));
        Some(ir::ClientVerification {
            ca: name,
            insecure_fallback: validation.allows_insecure,
            is_optional: false,
        })
    }
}

/// Reports a listener whose hostname no certificate matches. `port` is the name of the Envoy listener.
pub(super) fn report_mismatch(listener: &ResolvedListener, port: &str, report: &mut Diagnostics) {
    if let Some(reason) = listener_mismatch(listener) {
        let location = DiagnosticLocation {
            xds_name: port,
            resource: &listener.source.resource.key(),
        };
        let field = format!("{}.tls.certificateRefs", listener.source.field);
        report.note_as(Severity::Error, location, field, reason);
    }
}

/// Returns a chain without TLS or policies.
fn chain(listener: &ResolvedListener, server_name: &str, traffic: Traffic) -> ir::Chain {
    ir::Chain {
        source: listener.source.clone(),
        server_name: server_name.to_owned(),
        tls: DownstreamTls::None,
        client_validation: None,
        client: ir::edge::ClientSettings::default(),
        connection_rate: None,
        extra_fault_filters: 0,
        sni_certificates: BTreeMap::new(),
        traffic,
        timeouts: None,
    }
}

fn apply_policies(
    input: ApiInput<'_>,
    port: &str,
    listeners: &[(usize, &ResolvedListener)],
    chains: &mut [ir::Chain],
    report: &mut Diagnostics,
) {
    // Without SNI, all listeners of the port share the chain of the first.
    let mut by_chain: BTreeMap<&ir::Source, Vec<&ResolvedListener>> = BTreeMap::new();
    for &(_, listener) in listeners {
        let first = match listener.protocol {
            ListenerProtocol::Http => listeners[0].1,
            _ => listener,
        };
        by_chain.entry(&first.source).or_default().push(listener);
    }
    for chain in chains {
        let served = by_chain.get(&chain.source).map_or(&[][..], Vec::as_slice);
        let matched = &input.api.policies_of(served.iter().copied()).matched;
        match &chain.traffic {
            Traffic::Udp(_) | Traffic::Closed(_) => continue,
            Traffic::Tcp(_) => {}
            Traffic::Http { route_table } => {
                // Each listener of the chain has its own list of faults.
                let counts = served.iter().filter_map(|listener| {
                    let matched = &input.api.policies_of([*listener]).matched;
                    Some(fault_injection::mesh::listener(matched, route_table, report)?.len())
                });
                chain.extra_fault_filters = counts.max().unwrap_or(0).saturating_sub(1);
                chain.timeouts = timeout::mesh::client_timeouts(matched);
            }
        }
        chain.connection_rate = rate_limit::mesh::listener(matched, port, report);
    }
}
