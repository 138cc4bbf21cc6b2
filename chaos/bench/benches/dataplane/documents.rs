//! The resources of the measured gateways. Each list of routes replaces the demo's route.

use std::fmt::Display;
use std::net::Ipv4Addr;
use std::ops::Range;

/// The hostname of the demo's listener.
pub(crate) const HOST: &str = "foo.example.com";
/// The service of the demo application.
const APP: &str = "demo-app_kuma-demo_svc_5000";
/// Number of rules of a MeshGatewayRoute, and of inbounds of a Dataplane.
const GROUP_SIZE: usize = 10;

/// Returns the path of a route. All have the same length.
pub(crate) fn path(route: usize) -> String {
    format!("/route-{route:05}")
}

/// Returns `count` prefix routes of one host to the demo application.
pub(crate) fn prefixes(count: usize) -> String {
    join(
        groups(count).map(|(group, routes)| {
            route(group, "", routes.map(|route| rule(&path(route), APP, "")))
        }),
    )
}

/// Returns `count` prefix routes to different services, and an endpoint at `address` for each. Only
/// the first service, the demo application, responds.
pub(crate) fn services(count: usize, address: Ipv4Addr) -> (String, String) {
    let service = |route| match route {
        0 => APP.to_owned(),
        route => format!("service-{route}"),
    };
    let routes = groups(count).map(|(group, routes)| {
        route(
            group,
            "",
            routes.map(|route| rule(&path(route), &service(route), "")),
        )
    });
    let dataplanes = groups(count).map(|(group, routes)| {
        let inbounds: String = routes.map(|route| {
            let port = 10_000 + route;
            format!("  - {{port: {port}, tags: {{kuma.io/service: service-{route}, kuma.io/protocol: http}}}}\n")
        }).collect();
        format!("type: Dataplane\nmesh: default\nname: services-{group}\nnetworking:\n  address: {address}\n  inbound:\n{inbounds}")
    });
    (join(routes), join(dataplanes))
}

/// Returns a listener for all hostnames, and `count` routes, of which each host has ten.
pub(crate) fn hosts(count: usize) -> String {
    let gateway = torii_local::kuma::gateway().replace(&format!("      hostname: {HOST}\n"), "");
    join(
        [gateway]
            .into_iter()
            .chain(groups(count).map(|(host, _)| host_routes(host, 0))),
    )
}

/// Returns the index of the host in the middle of [`hosts`].
pub(crate) fn middle_host(count: usize) -> usize {
    count / GROUP_SIZE / 2
}

pub(crate) fn hostname(host: usize) -> String {
    format!("host-{host}.example.com")
}

/// Returns the routes of a host. The one for `/` sets the response header `x-torii-change`.
pub(crate) fn host_routes(host: usize, change: impl Display) -> String {
    let filter =
        format!("{{responseHeader: {{set: [{{name: x-torii-change, value: '{change}'}}]}}}}");
    let others = (1..GROUP_SIZE).map(|route| rule(&path(route), APP, ""));
    route(
        host,
        &hostname(host),
        others.chain([rule("/", APP, &filter)]),
    )
}

fn groups(count: usize) -> impl Iterator<Item = (usize, Range<usize>)> {
    let starts = (0..count).step_by(GROUP_SIZE);
    starts
        .map(move |start| start..count.min(start + GROUP_SIZE))
        .enumerate()
}

fn route(group: usize, hostnames: &str, rules: impl Iterator<Item = String>) -> String {
    let name = match group {
        0 => "edge-gateway-route".to_owned(),
        group => format!("routes-{group:04}"),
    };
    let rules: String = rules.collect();
    format!(
        "type: MeshGatewayRoute\nmesh: default\nname: {name}\nselectors: [{{match: {{kuma.io/service: edge-gateway}}}}]\n\
         conf:\n  http:\n    hostnames: [{hostnames}]\n    rules:\n{rules}"
    )
}

fn rule(prefix: &str, service: &str, filters: &str) -> String {
    format!(
        "    - matches: [{{path: {{match: PREFIX, value: {prefix}}}}}]\n      filters: [{filters}]\n      \
         backends: [{{destination: {{kuma.io/service: {service}}}}}]\n"
    )
}

fn join(documents: impl Iterator<Item = String>) -> String {
    documents.collect::<Vec<_>>().join("---\n")
}
