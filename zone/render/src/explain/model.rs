//! The gateway's model as the engine walks it: the one place here that knows how the generator arranges ports, groups of
//! hosts, entries and clusters.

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
use crate::explain::trace::EndpointTrace;
use crate::gateway::action::{RouteContext, RouteHost};
use crate::gateway::entry::{self, RouteEntry};
use crate::gateway::listener::{Group, ListenerPort};
use crate::gateway::plan::ChainTarget;
use crate::gateway::virtual_hosts::{self, Host};
use crate::gateway::{listener, precedence, route, tags};
use crate::proxy::renderer::{GroupRenderer, SharedResources};
use crate::resource::XdsResourceError;
use crate::upstream::{backend, cluster, name};

/// An Envoy listener.
#[derive(Debug)]
pub(super) struct Listener<'a> {
    pub(super) name: String,
    pub(super) number: u32,
    pub(super) protocol: Protocol,
    /// Whether it is open to other meshes, and to them alone.
    pub(super) cross_mesh: bool,
    /// At least one.
    pub(super) chains: Vec<Chain<'a>>,
}

impl Listener<'_> {
    /// Whether clients speak TLS that ends here.
    pub(super) fn is_secure(&self) -> bool {
        self.protocol == Protocol::Https || self.cross_mesh
    }
}

/// A filter chain of a listener.
#[derive(Debug)]
pub(super) struct Chain<'a> {
    /// Server name of TLS that it wants; `*`: anything, or nothing at all.
    pub(super) server_name: String,
    /// Name of the route configuration.
    pub(super) routes: String,
    pub(super) way: ChainDestination<'a>,
}

/// Destination of a filter chain.
#[derive(Debug)]
pub(super) enum ChainDestination<'a> {
    /// HTTP: to the virtual hosts of its route configuration.
    Hosts(Vec<Host<'a>>),
    /// Anything: to clusters, by weight.
    Clusters(Vec<TcpCluster<'a>>),
}

/// A cluster that connections go to.
#[derive(Debug)]
pub(super) struct TcpCluster<'a> {
    pub(super) cluster: Arc<str>,
    pub(super) weight: u32,
    pub(super) destination: Option<&'a Tags>,
}

/// The model of one view, and what is at fault in what was read of it.
#[derive(Debug)]
pub(super) struct Model<'a> {
    view: &'a GatewayView,
    no_policies: ListenerPolicies,
    report: RefCell<RenderDiagnostics>,
}

impl<'a> Model<'a> {
    pub(super) fn of(view: &'a GatewayView) -> Self {
        Self {
            view,
            no_policies: ListenerPolicies::default(),
            report: RefCell::default(),
        }
    }

    /// The listeners, in order of port. Those that cannot be served are not among them.
    pub(super) fn listeners(&self) -> Vec<Listener<'a>> {
        let mut report = self.report.borrow_mut();
        let ports = listener::ports(&self.view.shape, &mut report);
        // Filter chains of HTTP are always served; all others need certificates or a destination, which the plan knows.
        let shared = ports
            .iter()
            .any(|port| port.protocol != Protocol::Http)
            .then(|| GroupRenderer::default().render(&self.view.shape));
        if let Some(shared) = &shared {
            let (errors, notes) = shared.faults();
            let left_out =
                |note: &&XdsResourceError| ports.iter().any(|port| port.name == note.part);
            report.repeat(errors);
            report.repeat(&notes.iter().filter(left_out).cloned().collect::<Vec<_>>());
        }
        let mut listeners = Vec::new();
        for port in ports {
            let mut chains = Vec::new();
            for group in &port.groups {
                let way = way(&port, group, shared.as_deref(), &mut report);
                chains.extend(way.map(|way| Chain {
                    server_name: group.hostname.clone(),
                    routes: group.routes.clone(),
                    way,
                }));
            }
            if !chains.is_empty() {
                listeners.push(Listener {
                    chains,
                    number: port.number,
                    name: port.name,
                    protocol: port.protocol,
                    cross_mesh: port.cross_mesh,
                });
            }
        }
        listeners
    }

    /// Headers that every answer of a route of this virtual host gets.
    pub(super) fn host_headers(listener: &Listener<'_>, host: &Host<'_>) -> Vec<HeaderValueOption> {
        let head = route::host_head(&host.hostname, listener.is_secure(), None);
        VirtualHost::decode(&*head).map_or_else(|_| Vec::new(), |host| host.response_headers_to_add)
    }

    /// The entries of a virtual host, in the order in which Envoy looks at them.
    pub(super) fn entries(&self, chain: &Chain<'a>, host: &Host<'a>) -> Vec<RouteEntry<'a>> {
        let mut report = self.report.borrow_mut();
        let entries = host.routes.iter().flat_map(|route| {
            let place = DiagnosticLocation {
                part: &chain.routes,
                resource: &route.key,
            };
            entry::served(route, place, &mut report)
        });
        let mut entries: Vec<RouteEntry<'a>> = entries.collect();
        entries.sort_unstable_by(precedence::compare);
        entries
    }

    /// Context for writing the actions of routes.
    pub(super) fn forwarding(&self) -> RouteContext<'a> {
        RouteContext::new(&self.view.shape)
    }

    /// The header that tells services who the gateway is.
    pub(super) fn tags(&self) -> HeaderValueOption {
        tags::header(&self.view.shape.tags)
    }

    /// Host for which the actions of its routes are written.
    pub(super) fn scene<'s>(&'s self, host: &Host<'s>, secure: bool) -> RouteHost<'s> {
        let listeners = &self.view.shape.listeners;
        let of_host = listeners
            .iter()
            .find(|listener| listener.tags == *host.tags);
        RouteHost {
            tags: host.tags,
            policies: of_host.map_or(&self.no_policies, |listener| &listener.policies),
            retry: None,
            secure,
        }
    }

    /// The addresses behind a cluster that an action names, and why there are none.
    pub(super) fn reach(
        &self,
        cluster: &str,
        destination: &Tags,
    ) -> (Vec<EndpointTrace>, Option<&'static str>) {
        let mut report = self.report.borrow_mut();
        let reach = &self.view.shape.reach;
        let (stops, nobody) = cluster::addresses(reach, cluster, destination, &mut report);
        let traces = stops.into_iter().map(|stop| EndpointTrace::of(stop, reach));
        (traces.collect(), nobody.map(|nobody| nobody.reason))
    }

    /// The Host that the backend behind a destination has for itself, if it gets that: `wanted` by the route.
    pub(super) fn own_host(&self, destination: &Tags, wanted: bool) -> Option<&str> {
        backend::own_host(&self.view.shape.reach, destination, wanted)
    }

    /// Errors: all that is left out of the configuration, as far as it was read.
    pub(super) fn faults(self) -> Vec<String> {
        let (errors, _) = self.report.into_inner().finish();
        errors.iter().map(ToString::to_string).collect()
    }
}

/// Destination of the filter chain of a group; none: it is not served.
fn way<'a>(
    port: &ListenerPort<'a>,
    group: &Group<'a>,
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
                    destination: destination(group, cluster),
                })
                .collect(),
        )),
    }
}

/// The destination of a cluster that the TCP routes of a group name.
fn destination<'a>(group: &Group<'a>, cluster: &str) -> Option<&'a Tags> {
    let of_listeners = group.listeners.iter().flat_map(|(_, listener)| {
        let rules = listener
            .routes
            .iter()
            .filter_map(|route| route.tcp())
            .flat_map(|tcp| &tcp.rules);
        let backends = rules.flat_map(|rule| &rule.backends);
        backends.map(move |backend| (&backend.destination, &listener.tags))
    });
    let mut destinations = of_listeners.filter(|(destination, tags)| {
        name::service(destination)
            .is_some_and(|service| name::cluster(service, destination, tags) == cluster)
    });
    destinations.next().map(|(destination, _)| destination)
}
