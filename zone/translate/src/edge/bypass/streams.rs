//! Compares the TCP and TLS listeners that lead to one backend.

use std::collections::{BTreeMap, BTreeSet};

use torii_ir::name::service_of_cluster;
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, Traffic};

use super::ways::MAX_LISTED;

/// Warns about the chains that reach the backend of an address rule without it. With gateways beside the
/// listeners, it warns only about the chains of those that lack the rule.
pub(crate) fn report<'a>(
    listeners: impl Iterator<Item = (Option<&'a ir::ResourceRef>, &'a ir::Listener)>,
    report: &mut Diagnostics,
) {
    let mut by_backend: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (gateway, listener) in listeners {
        for chain in &listener.chains {
            let Traffic::Tcp(route) = &chain.traffic else {
                continue;
            };
            for backend in &route.backends {
                let ways = by_backend.entry(service_of_cluster(backend.target.cluster()));
                ways.or_default().push((gateway, listener, chain, route));
            }
        }
    }
    for ways in by_backend.into_values() {
        let mut checks = BTreeMap::new();
        for (gateway, _, _, route) in &ways {
            for check in &route.checks {
                let (_, gateways) = checks
                    .entry(&check.source)
                    .or_insert((check, BTreeSet::new()));
                gateways.extend(*gateway);
            }
        }
        for (check, gateways) in checks.into_values() {
            let open = ways.iter().filter(|(gateway, listener, chain, route)| {
                gateway.is_none_or(|gateway| !gateways.contains(gateway))
                    && route
                        .checks
                        .iter()
                        .all(|other| other.digest != check.digest)
                    && !check.is_intended(&chain.server_name, listener.port)
            });
            for (gateway, listener, chain, _) in open.take(MAX_LISTED) {
                let gateway = gateway
                    .map(|name| format!(" of {name}"))
                    .unwrap_or_default();
                let name = &chain.server_name;
                let port = listener.port;
                let location = DiagnosticLocation {
                    xds_name: &listener.name,
                    resource: &check.source.resource.key(),
                };
                let reason = format!(
                    "is bypassed on host {name}, port {port}{gateway}: its connections reach the same backend without it: protect those too, or add {{hostname: '{name}', port: {port}}} to intendedBypasses"
                );
                report.note(location, &*check.source.field, reason);
            }
        }
    }
}
