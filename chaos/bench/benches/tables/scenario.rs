//! A gateway with many routes, either all on one host or spread over many hosts.

use std::error::Error;
use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::sync::Arc;

use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

use torii_bench::prepared;

/// The only backend service.
pub(crate) const SERVICE: &str = "blue";
/// Port of the service.
pub(crate) const PORT: u16 = 5101;

/// Returns the hostname with the given number.
pub(crate) fn host(number: usize) -> String {
    format!("host-{number}.example.com")
}

/// Returns the total size in bytes of the route configurations that differ between the snapshots.
pub(crate) fn changed_bytes(old: &XdsSnapshot, new: &XdsSnapshot) -> usize {
    let tables = new.of_type(TypeUrl::Route);
    let differs =
        |resource: &&Arc<XdsResource>| old.get(TypeUrl::Route, &resource.name) != Some(*resource);
    tables
        .filter(differs)
        .map(|resource| resource.body.len())
        .sum()
}

/// Renders the gateway's configuration. `change` is a response header value on the first route of
/// the first host.
pub(crate) fn render(
    address: Ipv4Addr,
    hosts: usize,
    routes: usize,
    change: usize,
) -> Result<XdsSnapshot, Box<dyn Error>> {
    let mut documents = vec![
        "type: Mesh\nname: default\n".to_owned(),
        "{type: MeshGateway, mesh: default, name: edge, selectors: [{match: {kuma.io/service: edge}}], conf: {listeners: [{port: 8080, \
         protocol: HTTP}]}}"
            .to_owned(),
        format!(
            "{{type: Dataplane, mesh: default, name: floor, networking: {{address: {address}, gateway: {{type: BUILTIN, tags: \
             {{kuma.io/service: edge}}}}}}}}"
        ),
        format!(
            "{{type: Dataplane, mesh: default, name: app, networking: {{address: {address}, inbound: [{{port: {PORT}, tags: \
             {{kuma.io/service: {SERVICE}, kuma.io/protocol: http}}}}]}}}}"
        ),
        "{type: Retry, mesh: default, name: retry, sources: [{match: {kuma.io/service: '*'}}], destinations: [{match: {kuma.io/service: \
         '*'}}], conf: {http: {numRetries: 5, perTryTimeout: 16s, backOff: {baseInterval: 0.025s, maxInterval: 0.25s}}}}"
            .to_owned(),
    ];
    for number in 0..hosts {
        let mut route = format!(
            "type: MeshGatewayRoute\nmesh: default\nname: route-{number}\nselectors: [{{match: {{kuma.io/service: edge}}}}]\nconf:\n  \
             http:\n    hostnames: [{}]\n    rules:\n",
            host(number)
        );
        for rule in 0..routes {
            let path = if rule == 0 {
                "/".to_owned()
            } else {
                format!("/part-{rule}")
            };
            let filter = if number == 0 && rule == 0 {
                format!(
                    "filters: [{{responseHeader: {{set: [{{name: x-torii-change, value: '{change}'}}]}}}}], "
                )
            } else {
                String::new()
            };
            writeln!(
                route,
                "    - {{matches: [{{path: {{match: PREFIX, value: {path}}}}}], {filter}backends: [{{destination: {{kuma.io/service: \
                 {SERVICE}}}}}]}}"
            )?;
        }
        documents.push(route);
    }
    prepared::render(&documents)
}
