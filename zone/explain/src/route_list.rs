//! Lists the routes of a gateway in match order. Only the routes of the requested page are described.

use std::collections::BTreeMap;
use std::ops::Range;

use torii_api_types::gateway_routes::{
    GatewayRouteList, ListedPolicy, ListedPort, ListedResource, ListedRoute,
};
use torii_ir::{self as ir, Action, DownstreamTls, PathMatch, Traffic};
use torii_resource::gateway_api::original_name;

use crate::edge::PolicyNode;
use crate::limits::format_duration;
use crate::matching::describe_conditions;
use crate::{backend, other_policies};

/// A route that is not yet described.
enum Entry<'a> {
    /// A chain, one of its virtual hosts, and the index of one of that host's routes.
    Http(&'a ir::Chain, &'a ir::VirtualHost, usize),
    /// A chain that does not inspect its traffic, and its backends.
    Tcp(&'a ir::Chain, &'a [ir::Backend]),
}

/// Returns the routes at the positions `page` among those whose host, resource name, path or backend
/// contains `search`.
pub fn list_routes(gateway: &ir::Gateway, search: &str, page: Range<usize>) -> GatewayRouteList {
    let open = gateway
        .listeners
        .iter()
        .filter(|listener| !listener.chains.is_empty());
    let entries = open.clone().flat_map(|listener| {
        let entries = listener
            .chains
            .iter()
            .flat_map(|chain| entries(gateway, chain));
        entries.map(|entry| (listener.port, entry))
    });
    let mut list = GatewayRouteList {
        gateway: gateway.source.as_ref().map(resource),
        listeners: open.map(port).collect(),
        ..GatewayRouteList::default()
    };
    // The shadowed routes of the host that was described last.
    let mut shadowed: (Option<&ir::VirtualHost>, BTreeMap<&ir::RouteId, String>) =
        (None, [].into());
    for (port, entry) in entries.filter(|(_, entry)| entry.contains(search)) {
        if page.contains(&list.total) {
            let route = match entry {
                Entry::Tcp(chain, backends) => describe_tcp(gateway, chain, backends),
                Entry::Http(chain, host, index) => {
                    if shadowed.0.is_none_or(|last| !std::ptr::eq(last, host)) {
                        let found = ir::shadowed_routes(&host.domain, &host.routes)
                            .into_iter()
                            .map(|(route, reason)| (&route.id, reason));
                        shadowed = (Some(host), found.collect());
                    }
                    ListedRoute {
                        shadowed: shadowed.1.remove(&host.routes[index].id),
                        ..describe_http(gateway, chain, host, index)
                    }
                }
            };
            list.routes.push(ListedRoute { port, ..route });
        }
        list.total += 1;
    }
    list
}

fn entries<'a>(gateway: &'a ir::Gateway, chain: &'a ir::Chain) -> impl Iterator<Item = Entry<'a>> {
    let (table, tcp) = match &chain.traffic {
        Traffic::Http { route_table } => (gateway.route_tables.get(route_table), None),
        Traffic::Tcp(route) => (None, Some(Entry::Tcp(chain, &route.backends))),
        Traffic::Udp(backend) => (None, Some(Entry::Tcp(chain, std::slice::from_ref(backend)))),
        Traffic::Closed(_) => (None, Some(Entry::Tcp(chain, &[]))),
    };
    let hosts = table.into_iter().flat_map(|table| table.all_hosts());
    let http = hosts.flat_map(move |host| {
        (0..host.routes.len()).map(move |index| Entry::Http(chain, host, index))
    });
    http.chain(tcp)
}

impl Entry<'_> {
    fn contains(&self, text: &str) -> bool {
        let any_backend = |backends: &[ir::Backend]| {
            backends.iter().any(|backend| {
                backend.target.cluster().contains(text)
                    || backend.source.resource.name.contains(text)
            })
        };
        match self {
            _ if text.is_empty() => true,
            Self::Tcp(chain, backends) => chain.server_name.contains(text) || any_backend(backends),
            Self::Http(_, host, index) => {
                let route = &host.routes[*index];
                let (PathMatch::Exact(path) | PathMatch::Prefix(path) | PathMatch::Regex(path)) =
                    &route.matcher.path;
                host.domain.contains(text)
                    || route.id.resource.name.contains(text)
                    || path.contains(text)
                    || matches!(&route.rule.action, Action::Forward(to) if any_backend(&to.backends))
            }
        }
    }
}

fn port(listener: &ir::Listener) -> ListedPort {
    let chain = listener.chains.first();
    let protocol = match chain.map(|chain| (&chain.traffic, chain.tls == DownstreamTls::None)) {
        Some((Traffic::Http { .. }, true)) => "HTTP",
        Some((Traffic::Http { .. }, false)) => "HTTPS",
        Some((Traffic::Udp(_), _)) => "UDP",
        Some((_, false)) => "TLS",
        _ => "TCP",
    };
    ListedPort {
        name: listener.name.clone(),
        port: listener.port,
        protocol: protocol.to_owned(),
    }
}

fn describe_tcp(gateway: &ir::Gateway, chain: &ir::Chain, backends: &[ir::Backend]) -> ListedRoute {
    let source = backends.first().map(|backend| &backend.source);
    ListedRoute {
        host: chain.server_name.clone(),
        position: 1,
        resource: resource(source.unwrap_or(&chain.source)),
        condition: "all connections".to_owned(),
        policies: edge_policies(PolicyNode::of_chain(chain)),
        response: match chain.traffic {
            Traffic::Closed(reason) => Some(format!("closed: {reason}")),
            _ => None,
        },
        backends: backend::traces(gateway, backends, backend::closed_connection),
        ..ListedRoute::default()
    }
}

fn describe_http(
    gateway: &ir::Gateway,
    chain: &ir::Chain,
    host: &ir::VirtualHost,
    index: usize,
) -> ListedRoute {
    let route = &host.routes[index];
    let mut listed = ListedRoute {
        host: host.domain.clone(),
        id: route.id.to_string(),
        position: index + 1,
        resource: resource(&route.source),
        rule: route.id.rule,
        condition: describe_conditions(&route.matcher),
        policies: policies(chain, host, route),
        ..ListedRoute::default()
    };
    match &route.rule.action {
        Action::Forward(forward) => {
            listed.backends =
                backend::traces(gateway, &forward.backends, backend::closed_connection);
        }
        Action::Respond(response) => {
            listed.response = Some(format!(
                "{}: {} answers",
                response.status, response.source.resource
            ))
        }
        Action::Fail(rule) => listed.response = Some(format!("{}: {}", rule.status, rule.reason)),
        Action::Redirect(redirect) => {
            listed.response = Some(format!("redirect {}", redirect.status as u16));
        }
    }
    listed
}

/// Lists what acts on a request, in about the order in which it does.
fn policies(chain: &ir::Chain, host: &ir::VirtualHost, route: &ir::Route) -> Vec<ListedPolicy> {
    let mut all = edge_policies(
        [
            PolicyNode::of_chain(chain),
            PolicyNode::of_request(&route.rule.policies),
        ]
        .concat(),
    );
    if let Action::Respond(response) = &route.rule.action {
        all.push(ListedPolicy {
            effect: "direct response".to_owned(),
            resource: Some(resource(&response.source)),
        });
    }
    let mut add = |effect: &str, source: Option<&ir::Source>| {
        all.push(ListedPolicy {
            effect: effect.to_owned(),
            resource: source.map(resource),
        });
    };
    if let Some(allowed) = &host.allowed_clients {
        add("allowed clients", Some(&allowed.source));
    }
    for faults in &host.faults {
        add("faults", Some(&faults.source));
    }
    if route.rewrite.is_some() {
        add("rewrite", None);
    }
    let unedited = ir::HeaderEdits::default();
    if route.rule.request != unedited || route.rule.response != unedited {
        add("headers", None);
    }
    if let Action::Forward(forward) = &route.rule.action {
        let traffic = &forward.traffic;
        if let Some(limit) = &traffic.rate_limit {
            let effect = format!(
                "limit {}/{}",
                limit.requests,
                format_duration(limit.interval)
            );
            add(&effect, Some(&limit.source));
        }
        if let Some(faults) = &traffic.fault {
            add("faults", Some(&faults.source));
        }
        let timeout = traffic.request_timeout.as_ref();
        if let Some(timeout) = timeout.filter(|timeout| timeout.value.nonzero().is_some()) {
            add(
                &format!("timeout {}", format_duration(timeout.value)),
                timeout.source.as_ref(),
            );
        }
        if let Some(retry) = &traffic.retry {
            let effect = format!("retry {}×", retry.retries.unwrap_or(1));
            add(&effect, retry.sources.first());
        }
        if !forward.mirrors.is_empty() {
            add("mirror", None);
        }
    }
    for name in other_policies::names(&route.rule) {
        add(&name, None);
    }
    all
}

fn edge_policies(nodes: Vec<PolicyNode<'_>>) -> Vec<ListedPolicy> {
    let listed = nodes.into_iter().filter_map(|node| {
        Some(ListedPolicy {
            effect: node.label()?,
            resource: node.source().map(resource),
        })
    });
    listed.collect()
}

fn resource(source: &ir::Source) -> ListedResource {
    ListedResource {
        kind: source.resource.kind.to_owned(),
        mesh: source.resource.mesh.to_string(),
        name: original_name(source.resource.kind, &source.resource.name).to_owned(),
    }
}
