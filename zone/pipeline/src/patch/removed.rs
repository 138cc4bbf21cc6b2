//! Compares the patched Envoy resources with the declared listeners, routes and backends, and
//! reports those that are no longer served. It looks only at the result, so it covers every kind of
//! patch.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use prost::Message as _;

use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, Patches, Source, Traffic};
use torii_proto::descriptor;
use torii_proto::envoy::config::core::v3::address::Address;
use torii_proto::envoy::config::listener::v3::Listener;
use torii_resource::Kind as _;
use torii_resource::gateway_api;
use torii_resource::kinds::ProxyTemplate;

use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

/// `(message, field)` pairs that name the filters without which a listener forwards nothing.
const FILTER_FIELDS: [(&str, &str); 2] = [
    ("envoy.config.listener.v3.Filter", "name"),
    (
        "envoy.extensions.filters.network.http_connection_manager.v3.HttpFilter",
        "name",
    ),
];
const TERMINAL_FILTERS: [&str; 3] = [
    "envoy.filters.network.http_connection_manager",
    "envoy.filters.network.tcp_proxy",
    "envoy.filters.http.router",
];
const ROUTE_NAME_FIELD: (&str, &str) = ("envoy.config.route.v3.Route", "name");

/// Reports an error on each listener, route and backend that `generated` serves and `patched` does
/// not, and one on the resource that has the patches.
pub(crate) fn report_removed(
    gateway: &ir::Gateway,
    patches: &Patches,
    generated: &XdsSnapshot,
    patched: &XdsSnapshot,
    report: &mut Diagnostics,
) {
    let mut removed: BTreeMap<&Source, &str> = BTreeMap::new();
    for listener in gateway.listeners.iter() {
        let Some(before) = generated.get(TypeUrl::Listener, &listener.name) else {
            continue;
        };
        let chains = listener.chains.iter();
        if !serves_listener(before, patched) {
            for chain in chains {
                removed.insert(&chain.source, "listener");
                // Status gives a listener's errors to Kuma's routes, but not to those of Gateway API.
                for source in route_sources(gateway, &chain.traffic) {
                    if gateway_api::is_kind(source.resource.kind) {
                        removed.insert(source, "route");
                    }
                }
            }
            continue;
        }
        for chain in chains {
            if let Traffic::Http { route_table } = &chain.traffic {
                let routes = removed_routes(gateway, route_table, generated, patched);
                removed.extend(routes.into_iter().map(|source| (source, "route")));
            }
        }
    }
    let lost_clusters = lost_clusters(generated, patched);
    // Without the generated resources, the errors of the listeners say everything.
    if !lost_clusters.is_empty() && !patches.omit_generated {
        let backends = gateway.backends();
        let lost = backends.filter(|backend| lost_clusters.contains(backend.target.cluster()));
        removed.extend(lost.map(|backend| (&backend.source, "backend")));
    }
    let Some((first, _)) = removed.first_key_value() else {
        return;
    };
    let template = &patches.source.resource;
    let is_template = template.kind == ProxyTemplate::DESCRIPTOR.name;
    let noun = if is_template { "template" } else { "policy" };
    let (field, cause) = if patches.omit_generated {
        let cause =
            "does not import 'gateway-proxy': add that import, or do not select the gateway";
        ("conf.imports", cause)
    } else {
        let cause = "removes it or a part that it needs: narrow the 'match' of the modification";
        (
            if is_template {
                "conf.modifications"
            } else {
                &*patches.source.field
            },
            cause,
        )
    };
    let mut error = |resource: &ir::ResourceRef, field: &str, reason: String| {
        let location = DiagnosticLocation {
            xds_name: "all resources",
            resource: &resource.key(),
        };
        report.error(location, field, reason);
    };
    let resource = &first.resource;
    let first_field = &first.field;
    let reason = format!("{first_field} of {resource} is not served, because this {noun} {cause}");
    error(template, field, reason);
    for (source, what) in removed {
        let reason = format!("the {what} is not served, because {template} {cause}");
        error(&source.resource, &source.field, reason);
    }
}

/// Returns the matches of an HTTP filter chain, or the backends of another.
fn route_sources<'a>(gateway: &'a ir::Gateway, traffic: &'a Traffic) -> Vec<&'a Source> {
    match traffic {
        Traffic::Http { route_table } => {
            let routes = routes_of(gateway, route_table);
            routes.map(|route| &route.source).collect()
        }
        Traffic::Tcp(route) => route
            .backends
            .iter()
            .map(|backend| &backend.source)
            .collect(),
        Traffic::Udp(backend) => vec![&backend.source],
        Traffic::Closed(_) => Vec::new(),
    }
}

fn routes_of<'a>(
    gateway: &'a ir::Gateway,
    table: &Arc<str>,
) -> impl Iterator<Item = &'a Arc<ir::Route>> + use<'a> {
    gateway
        .route_tables
        .get(table)
        .into_iter()
        .flat_map(|table| table.all_hosts())
        .flat_map(|host| &host.routes)
}

/// Returns whether `patched` has a listener on the same address, with the terminal filters and route
/// configurations of `before`.
fn serves_listener(before: &XdsResource, patched: &XdsSnapshot) -> bool {
    let Some(after) = patched.get(TypeUrl::Listener, &before.name) else {
        return false;
    };
    if after.version == before.version {
        return true;
    }
    let socket =
        |listener: &XdsResource| match Listener::decode(&*listener.body).ok()?.address?.address? {
            Address::SocketAddress(socket) => Some(socket),
            _ => None,
        };
    let has_address = socket(before)
        .zip(socket(after))
        .is_some_and(|(before, after)| {
            let is_any = after
                .address
                .parse()
                .is_ok_and(|ip: IpAddr| ip.is_unspecified());
            before.port_specifier == after.port_specifier
                && (before.address == after.address || is_any)
        });
    let terminal_filters = |listener| {
        strings(TypeUrl::Listener, listener, &FILTER_FIELDS)
            .into_iter()
            .filter(|name| TERMINAL_FILTERS.contains(&name.as_str()))
            .count()
    };
    has_address
        && before.routes.iter().all(|name| after.routes.contains(name))
        && terminal_filters(after) >= terminal_filters(before)
}

/// Returns the matches of a route table that occur in fewer virtual hosts than before.
fn removed_routes<'a>(
    gateway: &'a ir::Gateway,
    table: &Arc<str>,
    generated: &XdsSnapshot,
    patched: &XdsSnapshot,
) -> Vec<&'a Source> {
    let [before, after] = [generated, patched].map(|snapshot| snapshot.get(TypeUrl::Route, table));
    if before.map(|before| &before.version) == after.map(|after| &after.version) {
        return Vec::new();
    }
    let [before, after] = [before, after].map(|resource| {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for name in resource
            .into_iter()
            .flat_map(|table| strings(TypeUrl::Route, table, &[ROUTE_NAME_FIELD]))
        {
            *counts.entry(name).or_default() += 1;
        }
        counts
    });
    let removed = routes_of(gateway, table).filter(|route| {
        let name = route.id.to_string();
        after.get(&name) < before.get(&name)
    });
    removed.map(|route| &route.source).collect()
}

fn lost_clusters<'a>(generated: &'a XdsSnapshot, patched: &XdsSnapshot) -> BTreeSet<&'a str> {
    if generated.shares_type(TypeUrl::Cluster, patched) {
        return BTreeSet::new();
    }
    let names = generated
        .of_type(TypeUrl::Cluster)
        .map(|cluster| &*cluster.name);
    names
        .filter(|name| patched.get(TypeUrl::Cluster, name).is_none())
        .collect()
}

/// Returns the values of these fields. A resource that cannot be decoded has none.
fn strings(type_url: TypeUrl, resource: &XdsResource, fields: &[(&str, &str)]) -> Vec<String> {
    let mut found = Vec::new();
    let visited = descriptor::visit_strings(type_url.as_str(), &resource.body, |location, text| {
        let mut fields = fields.iter();
        if fields.any(|(message, field)| location.is(message, field)) {
            found.push(text.to_owned());
        }
    });
    visited.map_or_else(|_| Vec::new(), |()| found)
}
