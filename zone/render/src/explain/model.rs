//! The gateway model that the explainer walks. This is the only explainer module that depends on
//! how the renderer organizes ports, host groups, route entries and clusters.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use prost::Message as _;

use torii_mesh::{GatewayView, ListenerPolicies};
use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::route::v3::VirtualHost;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_resource::tags::Tags;

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::gateway::action::{RouteContext, RouteHost};
use crate::gateway::entry::{self, RouteEntry};
use crate::gateway::listener::{ListenerGroup, ListenerPort};
use crate::gateway::plan::ChainTarget;
use crate::gateway::virtual_hosts::{self, Host};
use crate::gateway::{listener, precedence, route, tags};
use crate::proxy::renderer::{GroupRenderer, SharedResources};
use crate::resource::XdsResourceError;
use crate::upstream::{backend, cluster, name};
use torii_api_types::explain::EndpointTrace;

/// An Envoy listener.
#[derive(Debug)]
pub(super) struct Listener<'a> {
    pub(super) name: String,
    pub(super) port: u32,
    pub(super) protocol: Protocol,
    /// Whether this is a cross-mesh listener, which accepts only mesh mTLS.
    pub(super) cross_mesh: bool,
    /// Never empty.
    pub(super) chains: Vec<Chain<'a>>,
}

impl Listener<'_> {
    /// Returns whether the listener terminates TLS.
    pub(super) fn is_secure(&self) -> bool {
        self.protocol == Protocol::Https || self.cross_mesh
    }
}

/// A filter chain of a listener.
#[derive(Debug)]
pub(super) struct Chain<'a> {
    /// SNI that the chain matches. `*` matches any SNI, or none.
    pub(super) server_name: String,
    /// Name of the route configuration.
    pub(super) routes: String,
    pub(super) destination: ChainDestination<'a>,
}

/// Destination of a filter chain.
#[derive(Debug)]
pub(super) enum ChainDestination<'a> {
    /// HTTP: the virtual hosts of the chain's route configuration.
    Hosts(Vec<Host<'a>>),
    /// TCP or TLS: weighted clusters.
    Clusters(Vec<TcpCluster<'a>>),
}

/// An upstream cluster of a TCP or TLS listener.
#[derive(Debug)]
pub(super) struct TcpCluster<'a> {
    pub(super) cluster: Arc<str>,
    pub(super) weight: u32,
    pub(super) destination: Option<&'a Tags>,
}

/// The model of one gateway view, with the configuration errors found while reading it.
#[derive(Debug)]
pub(super) struct Model<'a> {
    view: &'a GatewayView,
    no_policies: ListenerPolicies,
    report: RefCell<RenderDiagnostics>,
}

impl<'a> Model<'a> {
    pub(super) fn new(view: &'a GatewayView) -> Self {
        Self {
            view,
            no_policies: ListenerPolicies::default(),
            report: RefCell::default(),
        }
    }

    /// Returns the listeners in port order, without those that cannot be served.
    pub(super) fn listeners(&self) -> Vec<Listener<'a>> {
        let mut report = self.report.borrow_mut();
        let ports = listener::ports(&self.view.group, &mut report);
        // HTTP filter chains are always served. All others need certificates or a destination, so
        // the rendered plan determines whether they exist.
        let shared = ports
            .iter()
            .any(|port| port.protocol != Protocol::Http)
            .then(|| GroupRenderer::default().render(&self.view.group));
        if let Some(shared) = &shared {
            let (errors, notes) = shared.diagnostics();
            let is_for_port =
                |note: &&XdsResourceError| ports.iter().any(|port| port.name == note.xds_name);
            report.extend_errors(errors);
            report.extend_errors(
                &notes
                    .iter()
                    .filter(is_for_port)
                    .cloned()
                    .collect::<Vec<_>>(),
            );
        }
        let mut listeners = Vec::new();
        for port in ports {
            let mut chains = Vec::new();
            for group in &port.groups {
                let destination = chain_destination(&port, group, shared.as_deref(), &mut report);
                chains.extend(destination.map(|destination| Chain {
                    server_name: group.hostname.clone(),
                    routes: group.routes.clone(),
                    destination,
                }));
            }
            if !chains.is_empty() {
                listeners.push(Listener {
                    chains,
                    port: port.number,
                    name: port.name,
                    protocol: port.protocol,
                    cross_mesh: port.cross_mesh,
                });
            }
        }
        listeners
    }

    /// Returns the headers that a virtual host adds to the responses of all its routes.
    pub(super) fn host_headers(listener: &Listener<'_>, host: &Host<'_>) -> Vec<HeaderValueOption> {
        let head = route::encode_host_head(&host.hostname, listener.is_secure(), None);
        VirtualHost::decode(&*head).map_or_else(|_| Vec::new(), |host| host.response_headers_to_add)
    }

    /// Returns the route entries of a virtual host in Envoy's matching order.
    pub(super) fn entries(&self, chain: &Chain<'a>, host: &Host<'a>) -> Vec<RouteEntry<'a>> {
        let mut report = self.report.borrow_mut();
        let entries = host.routes.iter().flat_map(|route| {
            let location = DiagnosticLocation {
                xds_name: &chain.routes,
                resource: &route.key,
            };
            entry::served_entries(route, location, &mut report)
        });
        let mut entries: Vec<RouteEntry<'a>> = entries.collect();
        entries.sort_unstable_by(precedence::compare);
        entries
    }

    /// Returns a context for rendering route actions.
    pub(super) fn route_context(&self) -> RouteContext<'a> {
        RouteContext::new(&self.view.group)
    }

    /// Returns the header that identifies the gateway to upstream services.
    pub(super) fn tags_header(&self) -> HeaderValueOption {
        tags::header(&self.view.group.tags)
    }

    /// Returns the per-host inputs for rendering route actions.
    pub(super) fn route_host<'s>(&'s self, host: &Host<'s>, secure: bool) -> RouteHost<'s> {
        let listeners = &self.view.group.listeners;
        let host_listener = listeners
            .iter()
            .find(|listener| listener.tags == *host.tags);
        RouteHost {
            tags: host.tags,
            policies: host_listener.map_or(&self.no_policies, |listener| &listener.policies),
            retry: None,
            secure,
        }
    }

    /// Returns the endpoints of a cluster and, if there are none, the reason.
    pub(super) fn endpoints(
        &self,
        cluster: &str,
        destination: &Tags,
    ) -> (Vec<EndpointTrace>, Option<&'static str>) {
        let mut report = self.report.borrow_mut();
        let upstreams = &self.view.group.upstreams;
        let (endpoints, no_endpoints) =
            cluster::addresses(upstreams, cluster, destination, &mut report);
        let traces = endpoints
            .into_iter()
            .map(|endpoint| crate::explain::model::endpoint_trace(endpoint, upstreams));
        (
            traces.collect(),
            no_endpoints.map(|no_endpoints| no_endpoints.reason),
        )
    }

    /// Returns the external service's own hostname if it replaces the Host header. `requested` is
    /// true if the route asks for that rewrite.
    pub(super) fn external_host(&self, destination: &Tags, requested: bool) -> Option<&str> {
        backend::external_host(&self.view.group.upstreams, destination, requested)
    }

    /// Returns the errors for everything omitted from the configuration, in the parts of the model
    /// that were read.
    pub(super) fn into_errors(self) -> Vec<String> {
        let (errors, _) = self.report.into_inner().finish();
        errors.iter().map(ToString::to_string).collect()
    }
}

/// Returns the destination of a host group's filter chain, or `None` if the chain is not served.
fn chain_destination<'a>(
    port: &ListenerPort<'a>,
    group: &ListenerGroup<'a>,
    shared: Option<&SharedResources>,
    report: &mut RenderDiagnostics,
) -> Option<ChainDestination<'a>> {
    let hosts = |served: &BTreeSet<&str>, report: &mut RenderDiagnostics| {
        ChainDestination::Hosts(virtual_hosts::hosts(group, served, report))
    };
    let Some(shared) = shared else {
        return Some(hosts(&BTreeSet::from([&*group.hostname]), report));
    };
    let mut ports = shared.plan().ports.iter();
    let planned = ports.find(|planned| planned.name == port.name)?;
    let served = planned.chains.iter().map(|chain| &*chain.hostname);
    let mut chains = planned.chains.iter();
    match &chains
        .find(|chain| chain.hostname == group.hostname)?
        .target
    {
        ChainTarget::Routes(_) => Some(hosts(&served.collect(), report)),
        ChainTarget::Clusters(target) => Some(ChainDestination::Clusters(
            target
                .weights
                .iter()
                .map(|(cluster, weight)| TcpCluster {
                    cluster: cluster.clone(),
                    weight: *weight,
                    destination: cluster_destination(group, cluster),
                })
                .collect(),
        )),
    }
}

/// Returns the destination tags of a cluster that the group's TCP routes refer to.
fn cluster_destination<'a>(group: &ListenerGroup<'a>, cluster: &str) -> Option<&'a Tags> {
    let backend_destinations = group.listeners.iter().flat_map(|(_, listener)| {
        let rules = listener
            .routes
            .iter()
            .filter_map(|route| route.tcp())
            .flat_map(|tcp| &tcp.rules);
        let backends = rules.flat_map(|rule| &rule.backends);
        backends.map(move |backend| (&backend.destination, &listener.tags))
    });
    let mut destinations = backend_destinations.filter(|(destination, tags)| {
        name::service(destination)
            .is_some_and(|service| name::cluster(service, destination, tags) == cluster)
    });
    destinations.next().map(|(destination, _)| destination)
}

/// Creates a trace without health information. The zone is set only if it differs from that of
/// `upstreams`.
pub(super) fn endpoint_trace(
    endpoint: cluster::ClusterEndpoint<'_>,
    upstreams: &torii_mesh::UpstreamView,
) -> EndpointTrace {
    let zone = endpoint
        .tags
        .get(torii_resource::tags::ZONE)
        .filter(|zone| **zone != *upstreams.zone);
    EndpointTrace {
        address: endpoint.address,
        zone: zone
            .filter(|_| !upstreams.zone.is_empty())
            .unwrap_or_default()
            .to_owned(),
        ..EndpointTrace::default()
    }
}
