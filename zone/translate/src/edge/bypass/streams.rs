//! Compares the TCP and TLS listeners that lead to one backend.

use std::collections::BTreeMap;

use torii_ir::name::service_of_cluster;
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, Traffic};

use super::ways::MAX_LISTED;

/// Warns about the chains that reach the backend of an address rule without it.
pub(crate) fn report(listeners: &[ir::Listener], report: &mut Diagnostics) {
    let mut by_backend: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for listener in listeners {
        for chain in &listener.chains {
            let Traffic::Tcp(route) = &chain.traffic else {
                continue;
            };
            for backend in &route.backends {
                let ways = by_backend.entry(service_of_cluster(backend.target.cluster()));
                ways.or_default().push((listener, chain, route));
            }
        }
    }
    for ways in by_backend.into_values() {
        let mut checks = BTreeMap::new();
        for check in ways.iter().flat_map(|(_, _, route)| &route.checks) {
            checks.insert(&check.source, check);
        }
        for check in checks.into_values() {
            let open = ways.iter().filter(|(listener, chain, route)| {
                route
                    .checks
                    .iter()
                    .all(|other| other.digest != check.digest)
                    && !check.is_intended(&chain.server_name, listener.port)
            });
            for (listener, chain, _) in open.take(MAX_LISTED) {
                let name = &chain.server_name;
                let port = listener.port;
                let location = DiagnosticLocation {
                    xds_name: &listener.name,
                    resource: &check.source.resource.key(),
                };
                let reason = format!(
                    "is bypassed on host {name}, port {port}: its connections reach the same backend without it: protect those too, or add {{hostname: '{name}', port: {port}}} to intendedBypasses"
                );
                report.note(location, &*check.source.field, reason);
            }
        }
    }
}
