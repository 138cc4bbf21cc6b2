//! Translates HTTPRoutes and GRPCRoutes into route tables, in time proportional to the routes that
//! changed and the hosts that they serve.

mod listener;
mod rule;
mod table;
mod traffic;

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_gateway_api::ResolvedListener;
use torii_index::{
    ApiGatewayView, Egress, ExternalServiceView, GatewayGroupView, ListenerPolicies, MeshSettings,
};
use torii_ir::{self as ir, Diagnostics, Source};
use torii_resource::hostname::covers;
use torii_resource::targetref::RoutePolicies;
use torii_resource::wildcard::covering;

use super::on_demand::Members;
use crate::routing::RoutingCache;

use table::ChainHosts;

/// Maximum number of hostnames that the chains of a port list in total. Each chain lists all of them
/// for up to 64 listeners, which is the most that a Gateway can have without ListenerSets.
const MAX_LISTED_HOSTNAMES: usize = 64 * 64;

/// A filter chain that serves HTTP: all listeners of an HTTP port, or one HTTPS listener.
#[derive(Debug)]
pub(crate) struct HttpChain<'a> {
    /// Name of the chain's route table.
    pub(crate) table: Arc<str>,
    pub(crate) chain: &'a ir::Chain,
    /// Not empty.
    pub(crate) listeners: Vec<&'a ResolvedListener>,
    /// If set, the chain serves these listeners, and `listeners` only stands for them.
    pub(crate) members: Option<&'a Members>,
}

/// The inputs of the route tables of one Gateway as of the previous translation.
#[derive(Clone, Debug, Default)]
pub(crate) struct HttpTables {
    shared: Option<SharedInputs>,
    route_policies: RoutePolicies,
    /// By the name of the route table.
    chains: BTreeMap<Arc<str>, ChainHosts>,
}

/// What all routes depend on, other than their listener.
#[derive(Clone, Debug, PartialEq)]
struct SharedInputs {
    mesh: Arc<MeshSettings>,
    externals: BTreeMap<Arc<str>, Arc<ExternalServiceView>>,
    egresses: Arc<[Egress]>,
    /// The policy, if this zone may fail over to another.
    failover: Option<Source>,
}

/// The inputs of a route table other than its listeners.
#[derive(Clone, Copy)]
struct TableContext<'a> {
    view: &'a GatewayGroupView,
    api: &'a ApiGatewayView,
    /// The policies of the listener that is being translated, or else those that all have.
    policies: &'a Arc<ListenerPolicies>,
    /// The values of the filter chain's ClientTrafficPolicy.
    defaults: Option<&'a ir::edge::RouteDefaults>,
    table: &'a str,
}

impl HttpTables {
    /// Makes the route tables of `routing` those of `chains`, which were translated from `listeners`.
    pub(crate) fn update(
        &mut self,
        routing: &mut RoutingCache,
        view: &GatewayGroupView,
        listeners: &[Arc<ResolvedListener>],
        chains: &[HttpChain<'_>],
        report: &mut Diagnostics,
    ) {
        let mut previous = std::mem::take(&mut self.chains);
        let Some(api) = &view.api else {
            return;
        };
        let shared = Some(SharedInputs {
            mesh: view.upstreams.mesh.clone(),
            externals: view.upstreams.externals.clone(),
            egresses: view.upstreams.egresses.clone(),
            failover: super::failover::sending(view).map(|failover| failover.source.clone()),
        });
        if self.shared != shared {
            self.shared = shared;
            previous.clear();
            routing.retain_tables(|_| false);
        }
        let outdated = self.route_policies.changed_routes(&api.route_policies);
        self.route_policies = api.route_policies.clone();
        let mut tls_ports: BTreeMap<u32, Vec<&ResolvedListener>> = BTreeMap::new();
        for listener in listeners
            .iter()
            .filter(|listener| listener.protocol.is_tls())
        {
            tls_ports.entry(listener.port).or_default().push(listener);
        }
        let tls_ports: BTreeMap<_, _> = tls_ports
            .into_iter()
            .map(|(port, listeners)| (port, TlsPort::new(listeners)))
            .collect();
        for chain in chains {
            let context = TableContext {
                view,
                api,
                policies: &api.policies,
                defaults: chain.chain.client.route_defaults.as_deref(),
                table: &chain.table,
            };
            let secure = chain
                .listeners
                .iter()
                .find(|listener| listener.protocol.is_tls());
            let mut table = routing.table(&chain.table, view);
            // A chain with one exact hostname has nothing to split.
            table.set_split(secure.is_none_or(|listener| listener.hostname.starts_with('*')));
            let mut hosts = previous.remove(&chain.table).unwrap_or_default();
            if let Some(members) = chain.members {
                hosts.update_members(&mut table, chain.chain, members, &outdated, context);
            } else {
                let misdirected = secure
                    .and_then(|listener| {
                        Some(tls_ports.get(&listener.port)?.misdirected_hosts(listener))
                    })
                    .unwrap_or_default();
                hosts.update(&mut table, chain, misdirected, &outdated, context);
            }
            hosts.report(report);
            self.chains.insert(chain.table.clone(), hosts);
        }
        routing.retain_tables(|name| self.chains.contains_key(name));
    }
}

/// The listeners of a port that selects by SNI.
struct TlsPort<'a> {
    listeners: Vec<&'a ResolvedListener>,
    /// Their hostnames, each with its listener. If there are too many to list in each chain, the
    /// longest are replaced with wildcards that cover them.
    listed: BTreeMap<Arc<str>, Option<&'a Source>>,
}

impl<'a> TlsPort<'a> {
    fn new(listeners: Vec<&'a ResolvedListener>) -> Self {
        let limit = (MAX_LISTED_HOSTNAMES / listeners.len()).max(1);
        let mut listed: BTreeMap<_, _> = listeners
            .iter()
            .copied()
            .map(|listener| (listener.hostname.clone(), Some(&listener.source)))
            .collect();
        let labels = |name: &str| name.split('.').filter(|label| *label != "*").count();
        while listed.len() > limit {
            let most = listed.keys().map(|name| labels(name)).max();
            let widened = listed.into_iter().map(|(name, source)| {
                let wider = covering(&name).nth(1);
                match wider {
                    Some(wider) if Some(labels(&name)) == most => (Arc::from(wider), None),
                    _ => (name, source),
                }
            });
            listed = widened.collect();
        }
        Self { listeners, listed }
    }

    /// Returns the hostnames that get 421 on the chain of `own`, because another listener serves them
    /// (`Listener.hostname`). Other hosts that `own` does not serve get 404.
    fn misdirected_hosts(&self, listener: &ResolvedListener) -> BTreeMap<Arc<str>, Source> {
        let mut hosts: BTreeMap<_, _> = self
            .listed
            .iter()
            .filter(|(name, _)| !covers(&listener.hostname, name))
            .map(|(name, source)| (name.clone(), source.unwrap_or(&listener.source).clone()))
            .collect();
        if listener.hostname.starts_with('*') {
            let narrower = self.listeners.iter().filter(|other| {
                other.hostname != listener.hostname && covers(&listener.hostname, &other.hostname)
            });
            hosts.extend(narrower.map(|other| (other.hostname.clone(), other.source.clone())));
        }
        hosts
    }
}
