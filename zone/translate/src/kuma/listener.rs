//! Merges a gateway's listeners by port, validates them, and groups those that share a route
//! configuration (gateway-xds §1.5, §1.6).

use std::collections::{BTreeMap, BTreeSet};

use torii_index::{Gateway, GatewayGroupView, ListenerView};
use torii_ir::name::ANY_HOST;
use torii_ir::{DiagnosticLocation, Diagnostics};
use torii_ir::{ResourceRef, Source};
use torii_proto::kuma::mesh::v1alpha1::certificate_authority_backend::Mode as CaMode;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::tls::Mode;
use torii_resource::hostname;

/// The valid listeners of one port.
#[derive(Debug)]
pub(crate) struct ListenerPort<'a> {
    pub(crate) number: u32,
    /// Name of the Envoy listener: `<gateway>:<PROTOCOL>:<port>`.
    pub(crate) name: String,
    pub(crate) protocol: Protocol,
    /// Whether this is a cross-mesh listener, which accepts only mesh mTLS (gateway-xds §2.6).
    pub(crate) cross_mesh: bool,
    /// Maximum number of connections, or 0 for no listener-specific limit.
    pub(crate) connection_limit: u32,
    /// Listener groups in filter chain order.
    pub(crate) groups: Vec<ListenerGroup<'a>>,
}

/// Listeners of a port that share one filter chain and one route configuration, because the
/// connection alone does not distinguish them.
///
/// An HTTP or TCP port has a single group. An HTTPS or TLS port has one group per hostname.
#[derive(Debug)]
pub(crate) struct ListenerGroup<'a> {
    /// `*`, or the hostname of the group's only listener.
    pub(crate) hostname: String,
    /// Name of the route configuration. For TCP and TLS it only identifies the group.
    pub(crate) routes: String,
    /// The listeners with their hostnames, which are valid and unique.
    pub(crate) listeners: Vec<(String, &'a ListenerView)>,
}

impl ListenerPort<'_> {
    /// Returns whether the port serves HTTP routes.
    pub(crate) fn is_http(&self) -> bool {
        matches!(self.protocol, Protocol::Http | Protocol::Https)
    }

    /// Returns whether the port serves HTTP over TLS that the gateway terminates.
    pub(crate) fn is_secure(&self) -> bool {
        self.protocol == Protocol::Https || self.cross_mesh
    }
}

/// Returns the gateway's ports in ascending order. Invalid listeners are reported and skipped.
pub(crate) fn ports<'a>(
    view: &'a GatewayGroupView,
    report: &mut Diagnostics,
) -> Vec<ListenerPort<'a>> {
    let Some(gateway) = &view.gateway else {
        return Vec::new();
    };
    let mut by_port: BTreeMap<u32, Vec<&ListenerView>> = BTreeMap::new();
    for listener in &view.listeners {
        by_port
            .entry(listener.spec.port)
            .or_default()
            .push(listener);
    }
    let ports = by_port
        .into_iter()
        .filter_map(|(number, listeners)| build_port(view, gateway, number, &listeners, report));
    ports.collect()
}

/// Returns whether the protocol selects a listener group by SNI.
fn uses_sni(protocol: Protocol) -> bool {
    matches!(protocol, Protocol::Https | Protocol::Tls)
}

fn build_port<'a>(
    view: &GatewayGroupView,
    gateway: &Gateway,
    number: u32,
    candidates: &[&'a ListenerView],
    report: &mut Diagnostics,
) -> Option<ListenerPort<'a>> {
    let first = candidates.first()?;
    let protocol = first.spec.protocol();
    let name = format!("{}:{}:{number}", gateway.key.name, protocol.as_str_name());
    let mut hostnames = BTreeSet::new();
    let mut listeners = Vec::new();
    for listener in candidates {
        let checked = validate(listener, first, view).and_then(|hostname| {
            if hostnames.insert(hostname.clone()) {
                Ok(hostname)
            } else {
                let reason = "multiple listeners for hostname on this port";
                Err(("hostname", reason.to_owned()))
            }
        });
        match checked {
            Ok(hostname) => {
                warn_if_permissive(view, gateway, listener, &name, report);
                listeners.push((hostname, *listener));
            }
            Err((field, reason)) => {
                let location = DiagnosticLocation {
                    xds_name: &name,
                    resource: &gateway.key,
                };
                let field = format!("conf.listeners[{}].{field}", listener.index);
                report.error(location, field, reason);
            }
        }
    }
    if listeners.is_empty() {
        return None;
    }
    // Use the limit of any listener that sets one. Validation rejects conflicting limits
    // (gateway-xds §10.5).
    let limits = listeners
        .iter()
        .filter_map(|(_, listener)| listener.spec.resources);
    let connection_limit = limits
        .map(|resources| resources.connection_limit)
        .max()
        .unwrap_or_default();
    Some(ListenerPort {
        number,
        protocol,
        cross_mesh: first.spec.cross_mesh,
        connection_limit,
        groups: group_listeners(&name, protocol, listeners),
        name,
    })
}

fn group_listeners<'a>(
    port: &str,
    protocol: Protocol,
    mut listeners: Vec<(String, &'a ListenerView)>,
) -> Vec<ListenerGroup<'a>> {
    if !uses_sni(protocol) {
        return vec![ListenerGroup {
            hostname: ANY_HOST.to_owned(),
            routes: format!("{port}:*"),
            listeners,
        }];
    }
    listeners.sort_by(|(left, _), (right, _)| {
        hostname::specificity(left).cmp(&hostname::specificity(right))
    });
    let groups = listeners
        .into_iter()
        .map(|(hostname, listener)| ListenerGroup {
            routes: format!("{port}:{hostname}"),
            listeners: vec![(hostname.clone(), listener)],
            hostname,
        });
    groups.collect()
}

/// Validates a listener. Returns its normalized hostname, or the invalid field and the reason.
fn validate(
    listener: &ListenerView,
    first: &ListenerView,
    view: &GatewayGroupView,
) -> Result<String, (&'static str, String)> {
    let spec = &listener.spec;
    let invalid = |field, reason: &str| Err((field, reason.to_owned()));
    if !(1..=65_535).contains(&spec.port) {
        return invalid("port", "port must be in the range [1, 65535]");
    }
    if spec.protocol() != first.spec.protocol() {
        return invalid(
            "protocol",
            "protocol conflicts with other listeners on this port",
        );
    }
    if spec.cross_mesh != first.spec.cross_mesh {
        return invalid(
            "crossMesh",
            "cannot mix crossMesh and other listeners on one port: use a different port",
        );
    }
    let mode = spec.tls.as_ref().map_or(Mode::None, |tls| tls.mode());
    match (spec.protocol(), mode) {
        (Protocol::None, _) => {
            return invalid(
                "protocol",
                "missing or unknown protocol: use HTTP, HTTPS, TCP or TLS",
            );
        }
        (Protocol::Http, _) if spec.cross_mesh => validate_cross_mesh(view)?,
        (_, _) if spec.cross_mesh => {
            return invalid(
                "protocol",
                "protocol is not supported with crossMesh: use HTTP",
            );
        }
        (Protocol::Https | Protocol::Tls, Mode::Terminate) | (Protocol::Tls, Mode::Passthrough) => {
        }
        (Protocol::Https, Mode::Passthrough) => {
            return invalid(
                "tls.mode",
                "mode is not supported on HTTPS listeners: use TERMINATE",
            );
        }
        (Protocol::Https | Protocol::Tls, Mode::None) => {
            return invalid(
                "tls.mode",
                "cannot be empty: use TERMINATE, or PASSTHROUGH with TLS",
            );
        }
        (Protocol::Http | Protocol::Tcp, _) => {}
    }
    hostname::normalize(&spec.hostname).ok_or_else(|| {
        let reason = format!(
            "'{}' must be a DNS name, optionally prefixed with '*.'",
            spec.hostname
        );
        ("hostname", reason)
    })
}

/// Warns about a cross-mesh listener in a PERMISSIVE mesh. Kuma proxies may send plaintext to such
/// a mesh, but a cross-mesh listener never accepts it (mesh-traffic §1.9).
fn warn_if_permissive(
    view: &GatewayGroupView,
    gateway: &Gateway,
    listener: &ListenerView,
    listener_name: &str,
    report: &mut Diagnostics,
) {
    let mesh = &view.upstreams.mesh;
    let permissive = mesh
        .mtls()
        .is_some_and(|ca| ca.mode() == CaMode::Permissive);
    if !listener.spec.cross_mesh || !permissive {
        return;
    }
    let location = DiagnosticLocation {
        xds_name: listener_name,
        resource: &gateway.key,
    };
    let field = format!("conf.listeners[{}].crossMesh", listener.index);
    let reason = format!(
        "Mesh {} uses PERMISSIVE mTLS, so Kuma proxies may send plaintext, which this listener rejects: use STRICT",
        mesh.name
    );
    report.note(location, field, reason);
}

fn validate_cross_mesh(view: &GatewayGroupView) -> Result<(), (&'static str, String)> {
    let mesh = &view.upstreams.mesh.name;
    if view.upstreams.mesh.mtls().is_none() {
        let reason = format!(
            "mTLS must be enabled for crossMesh-enabled MeshGateways: enable it in Mesh {mesh}"
        );
        return Err(("crossMesh", reason));
    }
    Ok(())
}

/// Returns the source of a listener of `gateway`.
pub(crate) fn source(gateway: &ResourceRef, listener: &ListenerView) -> Source {
    gateway.field(format!("conf.listeners[{}]", listener.index))
}
