//! Translates a Gateway of the Kubernetes Gateway API into the IR.
//!
//! The resolver has already decided what is attached and valid, and reports that in the status of
//! each object. These modules only arrange its output for Envoy and apply Torii's policies. Each part
//! compares the new Gateway with the previous one, so the cost is proportional to the change.

mod backend_traffic;
pub(crate) mod backends;
mod clusters;
pub(crate) mod failover;
mod http;
mod listeners;
mod on_demand;
mod port;
mod service;
mod stream;
pub(crate) mod xds_names;

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;

use torii_gateway_api::{ResolvedCertificate, ResolvedGateway, ResolvedListener};
use torii_index::{ApiGatewayView, GatewayGroupView, ListenerPolicies};
use torii_ir::{self as ir, Diagnostics, ResourceRef, SecretContent, SecretName};
use torii_resource::gateway_api;
use torii_resource::ignored_fields::NO_TLS_OPTIONS;
use torii_resource::json_kind::JsonKind as _;

use crate::routing::{GatewayListeners, RoutingCache};

use http::{HttpChain, HttpTables};
use listeners::TranslatedPorts;
use on_demand::ListenerGroups;

/// Secrets by name.
type Secrets = BTreeMap<SecretName, Arc<ir::Secret>>;

/// The view of a gateway group that serves a Gateway.
#[derive(Clone, Copy)]
pub(crate) struct ApiInput<'a> {
    view: &'a GatewayGroupView,
    api: &'a ApiGatewayView,
    gateway: &'a ResolvedGateway,
    /// The policies that all listeners share.
    policies: &'a ListenerPolicies,
}

impl<'a> ApiInput<'a> {
    /// Returns `None` if the group serves no Gateway.
    pub(crate) fn of(view: &'a GatewayGroupView) -> Option<Self> {
        let api = view.api.as_ref()?;
        Some(Self {
            view,
            api,
            gateway: &api.gateway,
            policies: &api.policies,
        })
    }

    /// Returns the Gateway.
    pub(crate) fn resource(self) -> ResourceRef {
        ResourceRef {
            kind: gateway_api::Gateway::DESCRIPTOR.name,
            mesh: Arc::default(),
            name: self.gateway.meta.key.name.as_str().into(),
        }
    }
}

/// Incrementally translates one Gateway.
#[derive(Clone, Debug, Default)]
pub(crate) struct GatewayApiTranslator {
    groups: ListenerGroups,
    /// The last result of [`ListenerGroups::chain_listeners`].
    listeners: Vec<Arc<ResolvedListener>>,
    ports: TranslatedPorts,
    http: HttpTables,
    /// The cluster of each server name of the failover port.
    offered: OrdMap<Arc<str>, Arc<str>>,
}

impl GatewayApiTranslator {
    /// Translates the Gateway's listeners, and updates its route tables and clusters in `routing`.
    /// `previous` is the input of the last call, if there was one.
    pub(crate) fn update(
        &mut self,
        previous: Option<ApiInput<'_>>,
        input: ApiInput<'_>,
        routing: &mut RoutingCache,
        report: &mut Diagnostics,
    ) -> GatewayListeners {
        self.groups.update(input, report);
        let before = std::mem::replace(&mut self.listeners, self.groups.chain_listeners(input));
        if previous.is_none_or(|previous| listeners::have_settings_changed(previous, input))
            || listeners::have_changed(&before, &self.listeners)
        {
            self.ports = TranslatedPorts::new(input, &self.listeners, &self.groups);
        }
        self.ports.report(report);
        clusters::update(&mut routing.clusters, &mut self.offered, previous, input);
        let listeners = &self.listeners;
        let all = self.ports.listeners.iter().flat_map(|port| &port.chains);
        let chains: Vec<_> = all
            .filter_map(|chain| {
                let ir::Traffic::Http { route_table } = &chain.traffic else {
                    return None;
                };
                let indexes = self.ports.http_chains.get(route_table)?;
                Some(HttpChain {
                    table: route_table.clone(),
                    chain,
                    listeners: indexes.iter().map(|index| &*listeners[*index]).collect(),
                    members: self.groups.members(&listeners[*indexes.first()?]),
                })
            })
            .collect();
        self.http
            .update(routing, input.view, listeners, &chains, report);

        let mut secrets = self.ports.secrets.clone();
        secrets.extend(input.gateway.client_certificate.as_deref().map(certificate));
        GatewayListeners {
            source: Some(input.resource().field("spec")),
            listeners: self.ports.listeners.clone(),
            secrets,
            sends_to_mesh: !routing.clusters.clusters.is_empty(),
        }
    }

    /// Returns [`ir::Gateway::on_demand_certificates`] as of the last [`Self::update`].
    pub(crate) fn on_demand_certificates(&self) -> OrdMap<Arc<str>, Arc<ir::Secret>> {
        self.groups.certificates.clone()
    }

    /// Returns the failover port as of the last [`Self::update`], which had this `input`.
    pub(crate) fn failover_port(
        &self,
        input: ApiInput<'_>,
        report: &mut Diagnostics,
    ) -> Option<ir::FailoverPort> {
        let faults = &input.view.backend_faults;
        let closed = self
            .offered
            .values()
            .filter(|cluster| faults.contains_key(*cluster));
        Some(ir::FailoverPort {
            closed: closed.cloned().collect(),
            clusters: self.offered.clone(),
            ..failover::port(input, report)?
        })
    }
}

/// Returns the SDS name of a certificate. It depends neither on the content nor on whether the Secret
/// is the zone's own, so a renewal changes no listener or cluster.
fn certificate_name(resolved: &ResolvedCertificate) -> SecretName {
    SecretName::new(format!(
        "{}{}",
        ir::name::CERTIFICATE_PREFIX,
        resolved.secret.resource_name()
    ))
}

fn certificate(resolved: &ResolvedCertificate) -> (SecretName, Arc<ir::Secret>) {
    let secret = ir::Secret {
        source: resolved.source.clone(),
        content: SecretContent::Certificate(Arc::new(ir::Certificate {
            chain: resolved.certificate.chain.clone(),
            key: resolved.certificate.key.clone(),
        })),
    };
    (certificate_name(resolved), Arc::new(secret))
}

fn trust_bundle(source: &ir::Source, ca: &ir::tls::CaBundle) -> Arc<ir::Secret> {
    Arc::new(ir::Secret {
        source: source.clone(),
        content: SecretContent::TrustBundle(ir::SecretString::new(ca.as_str())),
    })
}

/// Warns about the TLS options of a listener or a BackendTLSPolicy. No webhook does so when they are
/// written to Kubernetes.
fn report_tls_options(options: Option<&ir::Source>, report: &mut Diagnostics) {
    if let Some(source) = options {
        let location = ir::DiagnosticLocation {
            xds_name: "all resources",
            resource: &source.resource.key(),
        };
        report.note(location, &*source.field, NO_TLS_OPTIONS);
    }
}
