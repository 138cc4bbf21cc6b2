//! Translates HTTPRoutes and GRPCRoutes into route tables, in time proportional to the routes that
//! changed and the hosts that they serve.

mod cors;
mod listener;
mod rule;
mod table;
mod traffic;

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_gateway_api::{ListenerProtocol, ResolvedListener};
use torii_ir::name::ANY_HOST;
use torii_ir::{self as ir, Diagnostics, Source};
use torii_mesh::{Egress, ExternalServiceView, GatewayGroupView, ListenerPolicies, MeshSettings};
use torii_resource::hostname::covers;

use table::HostTable;

/// Number of listeners on a port up to which each chain lists all their hostnames. It is the most
/// that a Gateway can have without ListenerSets.
const MAX_LISTED_HOSTNAMES: usize = 64;

/// A filter chain that serves HTTP: all listeners of an HTTP port, or one HTTPS listener.
#[derive(Debug)]
pub(crate) struct HttpChain<'a> {
    /// Name of the chain's route table.
    pub(crate) table: Arc<str>,
    /// Not empty.
    pub(crate) listeners: Vec<&'a ResolvedListener>,
}

/// The route tables of one Gateway.
#[derive(Debug, Default)]
pub(crate) struct HttpTables {
    shared: Option<SharedInputs>,
    tables: BTreeMap<Arc<str>, HostTable>,
}

/// What all routes depend on, other than the tags of the proxies.
#[derive(Debug, PartialEq)]
struct SharedInputs {
    policies: Arc<ListenerPolicies>,
    mesh: Arc<MeshSettings>,
    externals: BTreeMap<Arc<str>, Arc<ExternalServiceView>>,
    egresses: Arc<[Egress]>,
}

/// The inputs of a route table other than its listeners.
#[derive(Clone, Copy)]
struct TableContext<'a> {
    view: &'a GatewayGroupView,
    policies: &'a ListenerPolicies,
    table: &'a str,
}

impl HttpTables {
    /// Returns the table of each chain. Unchanged tables and hosts keep their `Arc`.
    pub(crate) fn update(
        &mut self,
        view: &GatewayGroupView,
        chains: &[HttpChain<'_>],
        report: &mut Diagnostics,
    ) -> BTreeMap<Arc<str>, Arc<ir::RouteTable>> {
        let mut previous = std::mem::take(&mut self.tables);
        let Some(api) = &view.api else {
            return BTreeMap::new();
        };
        let shared = Some(SharedInputs {
            policies: api.policies.clone(),
            mesh: view.upstreams.mesh.clone(),
            externals: view.upstreams.externals.clone(),
            egresses: view.upstreams.egresses.clone(),
        });
        if self.shared != shared {
            self.shared = shared;
            previous.clear();
        }
        let mut tls_ports: BTreeMap<u32, Vec<&ResolvedListener>> = BTreeMap::new();
        for listener in api.gateway.listeners.iter().filter(|own| uses_tls(own)) {
            tls_ports.entry(listener.port).or_default().push(listener);
        }
        let tags_header: Arc<str> = crate::gateway::tags_header(view).into();
        let tables = chains.iter().map(|chain| {
            let context = TableContext {
                view,
                policies: &api.policies,
                table: &chain.table,
            };
            let secure = chain.listeners.iter().find(|own| uses_tls(own));
            let port = secure.and_then(|own| Some((own, tls_ports.get(&own.port)?)));
            let misdirected = port.map(|(own, port)| misdirected_hosts(own, port));
            // A chain with one exact hostname has nothing to split.
            let is_split = secure.is_none_or(|own| own.hostname.starts_with('*'));
            let mut table = previous.remove(&chain.table).unwrap_or_default();
            table.update(&chain.listeners, misdirected.unwrap_or_default(), context);
            table.report(report);
            let translated = table.ir(&tags_header, is_split);
            self.tables.insert(chain.table.clone(), table);
            (chain.table.clone(), translated)
        });
        tables.collect()
    }
}

fn uses_tls(listener: &ResolvedListener) -> bool {
    use ListenerProtocol::{Https, TlsPassthrough, TlsTerminate};
    matches!(listener.protocol, Https | TlsPassthrough | TlsTerminate)
}

/// Returns the hostnames that get 421 on the chain of `own`, because another listener of its port
/// serves them (`Listener.hostname`). The source is that listener.
///
/// A host that no listener serves gets 404. With too many listeners to list in each chain, it gets
/// 421 as well.
fn misdirected_hosts(
    own: &ResolvedListener,
    port: &[&ResolvedListener],
) -> BTreeMap<Arc<str>, Source> {
    let others = port.iter().filter(|other| other.hostname != own.hostname);
    let entry = |other: &&ResolvedListener| (other.hostname.clone(), other.source.clone());
    if port.len() <= MAX_LISTED_HOSTNAMES {
        return others.map(entry).collect();
    }
    let mut hosts = BTreeMap::new();
    if own.hostname.starts_with('*') {
        let narrower = others.filter(|other| covers(&own.hostname, &other.hostname));
        hosts.extend(narrower.map(entry));
    }
    if &*own.hostname != ANY_HOST {
        hosts.insert(ANY_HOST.into(), own.source.clone());
    }
    hosts
}
