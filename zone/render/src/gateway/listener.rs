//! Listeners of a gateway: collapsed by port, checked, and arranged in the groups that share a route table
//! (gateway-xds §1.5, §1.6).
//!
//! Decides only; the messages are written by `plan`.

use std::collections::{BTreeMap, BTreeSet};

use torii_mesh::{Gateway, GatewayGroupView, ListenerView};
use torii_proto::kuma::mesh::v1alpha1::certificate_authority_backend::Mode as CaMode;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::tls::Mode;

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::upstream::name;

/// All served listeners of one port.
#[derive(Debug)]
pub(crate) struct ListenerPort<'a> {
    pub(crate) number: u32,
    /// Name of the Envoy listener: `<gateway>:<PROTOCOL>:<port>`.
    pub(crate) name: String,
    pub(crate) protocol: Protocol,
    /// Whether it is open to other meshes, and to them alone (gateway-xds §2.6).
    pub(crate) cross_mesh: bool,
    /// Greatest number of connections; 0: no limit of its own.
    pub(crate) connection_limit: u32,
    /// In the order of their filter chains.
    pub(crate) groups: Vec<Group<'a>>,
}

/// Listeners of a port that clients cannot tell apart before they send a request: one filter chain, and one route table.
/// For HTTP and TCP all of a port, for HTTPS and TLS each hostname by itself.
#[derive(Debug)]
pub(crate) struct Group<'a> {
    /// `*`, or the hostname of the one listener.
    pub(crate) hostname: String,
    /// Name of the route configuration; for TCP and TLS a name only.
    pub(crate) routes: String,
    /// The listeners with their hostnames; valid and different.
    pub(crate) listeners: Vec<(String, &'a ListenerView)>,
}

impl ListenerPort<'_> {
    /// Whether its routes are HTTP routes.
    pub(crate) fn is_http(&self) -> bool {
        matches!(self.protocol, Protocol::Http | Protocol::Https)
    }

    /// Whether clients speak TLS that ends here.
    pub(crate) fn is_secure(&self) -> bool {
        self.protocol == Protocol::Https || self.cross_mesh
    }
}

/// The ports of the gateway in ascending order. Listeners that cannot be served are reported and left out.
pub(crate) fn ports<'a>(
    shape: &'a GatewayGroupView,
    report: &mut RenderDiagnostics,
) -> Vec<ListenerPort<'a>> {
    let Some(gateway) = &shape.gateway else {
        return Vec::new();
    };
    let mut of_port: BTreeMap<u32, Vec<&ListenerView>> = BTreeMap::new();
    for listener in &shape.listeners {
        of_port
            .entry(listener.spec.port)
            .or_default()
            .push(listener);
    }
    let ports = of_port
        .into_iter()
        .filter_map(|(number, listeners)| port(shape, gateway, number, &listeners, report));
    ports.collect()
}

/// Whether a port needs the clients' server name to choose a group.
fn by_server_name(protocol: Protocol) -> bool {
    matches!(protocol, Protocol::Https | Protocol::Tls)
}

fn port<'a>(
    shape: &GatewayGroupView,
    gateway: &Gateway,
    number: u32,
    all: &[&'a ListenerView],
    report: &mut RenderDiagnostics,
) -> Option<ListenerPort<'a>> {
    let first = all.first()?;
    let protocol = first.spec.protocol();
    let name = format!("{}:{}:{number}", gateway.key.name, protocol.as_str_name());
    let mut hostnames = BTreeSet::new();
    let mut listeners = Vec::new();
    for listener in all {
        let checked = check(listener, first, shape).and_then(|hostname| {
            if hostnames.insert(hostname.clone()) {
                Ok(hostname)
            } else {
                let reason = "multiple listeners for hostname on this port";
                Err(("hostname", reason.to_owned()))
            }
        });
        match checked {
            Ok(hostname) => {
                note_plain_text(shape, gateway, listener, &name, report);
                listeners.push((hostname, *listener));
            }
            Err((field, reason)) => {
                let place = DiagnosticLocation {
                    part: &name,
                    resource: &gateway.key,
                };
                let field = format!("conf.listeners[{}].{field}", listener.index);
                report.left_out(place, field, reason);
            }
        }
    }
    if listeners.is_empty() {
        return None;
    }
    // The limit of whichever listener has one: validation refuses two different ones (gateway-xds §10.5).
    let limits = listeners
        .iter()
        .filter_map(|(_, listener)| listener.spec.resources);
    let connection_limit = limits
        .map(|one| one.connection_limit)
        .max()
        .unwrap_or_default();
    Some(ListenerPort {
        number,
        protocol,
        cross_mesh: first.spec.cross_mesh,
        connection_limit,
        groups: groups(&name, protocol, listeners),
        name,
    })
}

fn groups<'a>(
    port: &str,
    protocol: Protocol,
    mut listeners: Vec<(String, &'a ListenerView)>,
) -> Vec<Group<'a>> {
    if !by_server_name(protocol) {
        return vec![Group {
            hostname: name::ANY_HOST.to_owned(),
            routes: format!("{port}:*"),
            listeners,
        }];
    }
    listeners.sort_by(|(one, _), (other, _)| name::exactness(one).cmp(&name::exactness(other)));
    let groups = listeners.into_iter().map(|(hostname, listener)| Group {
        routes: format!("{port}:{hostname}"),
        listeners: vec![(hostname.clone(), listener)],
        hostname,
    });
    groups.collect()
}

/// The hostname of a listener that can be served, else field and reason.
fn check(
    listener: &ListenerView,
    first: &ListenerView,
    shape: &GatewayGroupView,
) -> Result<String, (&'static str, String)> {
    let spec = &listener.spec;
    let fault = |field, reason: &str| Err((field, reason.to_owned()));
    if !(1..=65_535).contains(&spec.port) {
        return fault("port", "port must be in the range [1, 65535]");
    }
    if spec.protocol() != first.spec.protocol() {
        return fault(
            "protocol",
            "protocol conflicts with other listeners on this port",
        );
    }
    if spec.cross_mesh != first.spec.cross_mesh {
        return fault(
            "crossMesh",
            "listeners on one port are all crossMesh or none is: use another port",
        );
    }
    let mode = spec.tls.as_ref().map_or(Mode::None, |tls| tls.mode());
    match (spec.protocol(), mode) {
        (Protocol::None, _) => {
            return fault(
                "protocol",
                "is missing or not known: use HTTP, HTTPS, TCP or TLS",
            );
        }
        (Protocol::Http, _) if spec.cross_mesh => check_cross_mesh(shape)?,
        (_, _) if spec.cross_mesh => {
            return fault(
                "protocol",
                "protocol is not supported with crossMesh: use HTTP",
            );
        }
        (Protocol::Https | Protocol::Tls, Mode::Terminate) | (Protocol::Tls, Mode::Passthrough) => {
        }
        (Protocol::Https, Mode::Passthrough) => {
            return fault(
                "tls.mode",
                "mode is not supported on HTTPS listeners: use TERMINATE",
            );
        }
        (Protocol::Https | Protocol::Tls, Mode::None) => {
            return fault(
                "tls.mode",
                "cannot be empty: use TERMINATE, or PASSTHROUGH with TLS",
            );
        }
        (Protocol::Http | Protocol::Tcp, _) => {}
    }
    name::host(&spec.hostname).ok_or_else(|| {
        let reason = format!(
            "'{}' is neither a DNS name nor '*.' and a DNS name",
            spec.hostname
        );
        ("hostname", reason)
    })
}

/// Other control planes let their proxies send plain text to a mesh that takes it, and no listener for all meshes does
/// (mesh-traffic §1.9).
fn note_plain_text(
    shape: &GatewayGroupView,
    gateway: &Gateway,
    listener: &ListenerView,
    part: &str,
    report: &mut RenderDiagnostics,
) {
    let mesh = &shape.reach.mesh;
    let permissive = mesh
        .mtls()
        .is_some_and(|ca| ca.mode() == CaMode::Permissive);
    if !listener.spec.cross_mesh || !permissive {
        return;
    }
    let place = DiagnosticLocation {
        part,
        resource: &gateway.key,
    };
    let field = format!("conf.listeners[{}].crossMesh", listener.index);
    let reason = format!(
        "the mode of Mesh {} is PERMISSIVE: proxies of Kuma may send plain text, which is refused here; use STRICT",
        mesh.name
    );
    report.note(place, field, reason);
}

fn check_cross_mesh(shape: &GatewayGroupView) -> Result<(), (&'static str, String)> {
    let mesh = &shape.reach.mesh.name;
    if shape.reach.mesh.mtls().is_none() {
        let reason = format!(
            "mTLS must be enabled for crossMesh-enabled MeshGateways: enable it in Mesh {mesh}"
        );
        return Err(("crossMesh", reason));
    }
    Ok(())
}
