//! Finds the listeners and routes of a Gateway that use an xDS resource, by the resource's name.

use torii_gateway_api::{ResolvedGateway, ResolvedListener, ResolvedRoute};

use super::{backends, certificate_name, port};

/// Returns whether `name` is the Envoy listener of this listener's port, one of that port's route
/// configurations or slots, the cluster of a UDP port, or a certificate for its clients or backends.
pub fn listener_uses(gateway: &ResolvedGateway, listener: &ResolvedListener, name: &str) -> bool {
    let mut certificates = listener
        .certificates
        .iter()
        .chain(&gateway.client_certificate);
    if certificates.any(|certificate| certificate_name(certificate).as_str() == name) {
        return true;
    }
    let name = name
        .strip_prefix(torii_ir::name::SLOT_PREFIX)
        .unwrap_or(name);
    let rest = name.strip_prefix(&port::port_name(gateway, listener));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(':'))
}

/// Returns whether `name` is the cluster of one of the route's backends or mirrors.
pub fn route_uses(route: &ResolvedRoute, name: &str) -> bool {
    let mut targets = route.rules.iter().flat_map(|rule| {
        let mirrors = rule.mirrors.iter().map(|mirror| &mirror.target);
        mirrors.chain(rule.backends.iter().map(|backend| &backend.target))
    });
    targets.any(|target| backends::cluster_name(target).is_some_and(|cluster| *cluster == *name))
}
