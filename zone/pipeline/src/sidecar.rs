//! Renders the xDS resources of a sidecar (mesh-traffic §2.1-§2.4).

mod outbound;
mod outbound_cache;
mod outbounds;
pub(crate) mod probe;
mod redirection;
mod renderer;
mod shared;
mod telemetry;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use torii_index::{MissingSecretPolicy, SecretData, SidecarView};
use torii_ir::Diagnostic;
use torii_ir::SecretName;
use torii_ir::{DiagnosticLocation, Diagnostics};
use torii_resource::ResourceKey;
use torii_resource::kinds;
use torii_translate::SidecarTranslator;
use torii_translate::outbound::AddressOutbound;
use torii_translate::policy::telemetry::ProxyHost;
use torii_translate::tls::CaBundle;

use crate::patch;
use crate::sidecar::outbound::dns_table::{self, Records};
use crate::sidecar::outbound::passthrough;
use crate::sidecar::outbound_cache::OutboundCache;
use torii_render::ProxyIdentity;
use torii_render::mesh::{application, inbound};
use torii_render::tls::secret;
use torii_render::{DataplaneFeatures, DnsMode, PortReuse};
use torii_render::{Rendered, TypeUrl, XdsSnapshot};
use torii_translate::versions;

use outbounds::RenderedOutbounds;
pub use renderer::SidecarRenderer;
pub(crate) use shared::SharedSidecarState;

/// Renders the complete configuration of a sidecar: a listener and a workload cluster per inbound,
/// a listener and destination clusters per outbound, and the secrets that they reference.
///
/// `identity` is the proxy's certificate, if one has been issued. `features` describes what its
/// data plane agent supports.
///
/// Configuration that cannot be served is reported in [`Rendered::errors`]. The rest is still
/// served.
pub fn render_sidecar(
    view: &SidecarView,
    identity: Option<&ProxyIdentity>,
    features: &DataplaneFeatures,
) -> Rendered {
    let outbounds = RenderedOutbounds::new(view, features);
    let records = dns_table::records(view, features);
    let resources = OwnResources::new(view, identity, features, &records, &outbounds.cache);
    resources.with_outbounds(view, &outbounds, &outbounds.snapshot)
}

/// Everything in a sidecar's configuration except its outbounds, which replicas share.
#[derive(Debug)]
struct OwnResources {
    snapshot: XdsSnapshot,
    errors: Vec<Diagnostic>,
    notes: Vec<Diagnostic>,
}

impl OwnResources {
    /// Renders the resources, including the secrets and the collector that `outbounds` reference.
    fn new(
        view: &SidecarView,
        identity: Option<&ProxyIdentity>,
        features: &DataplaneFeatures,
        records: &Records<'_>,
        outbounds: &OutboundCache,
    ) -> Self {
        let mut report = Diagnostics::default();
        let mut snapshot = XdsSnapshot::new();
        let sidecar = translator(view, features, &mut report);
        let reuse_port = features.port_reuse == PortReuse::All;
        for node in sidecar.inbounds(&features.host_addresses, &mut report) {
            snapshot.insert(TypeUrl::Cluster, application::render(&node));
            snapshot.insert(TypeUrl::Listener, inbound::render(&node, reuse_port));
        }
        redirection::check_host(view, features, &view.proxy.id.key(), &mut report);
        if let Some(redirection) = view.proxy.transparent_proxying() {
            passthrough::add_listeners(view, redirection, features, &mut snapshot, &mut report);
        }
        telemetry::add_resources(&sidecar, &mut snapshot, outbounds, reuse_port, &mut report);
        patch::sidecar::patch_own(&mut snapshot, &sidecar.patches, &mut report);
        // Not patched, because all sidecars of the mesh share the table.
        if let Some(mode) = dns_mode(view, features) {
            snapshot.insert(TypeUrl::Listener, dns_table::build(mode, records));
        }
        let mut secrets = referenced_secrets(&snapshot);
        secrets.extend(outbounds.dependencies(TypeUrl::Secret).cloned());
        add_secrets(view, identity, &secrets, &mut snapshot, &mut report);
        let (errors, notes) = report.finish();
        Self {
            snapshot,
            errors,
            notes,
        }
    }

    /// Returns the complete configuration, in time that does not depend on the number of outbounds.
    /// `routes` has their route configurations.
    fn with_outbounds(
        &self,
        view: &SidecarView,
        outbounds: &RenderedOutbounds,
        routes: &XdsSnapshot,
    ) -> Rendered {
        let mut resources = outbounds.snapshot.clone();
        resources.copy_type_from(TypeUrl::Route, routes);
        remove_own_addresses(view, outbounds, &mut resources);
        for (type_url, resource) in self.snapshot.iter() {
            resources.insert(type_url, resource.clone());
        }
        let mut report = Diagnostics::default();
        report.extend_errors(&self.errors);
        report.extend_notes(&self.notes);
        outbounds.replay_diagnostics(&mut report);
        Rendered::new(resources, report)
    }
}

/// Returns how the proxy delivers its DNS table, or `None` if it has none.
fn dns_mode<'a>(view: &SidecarView, features: &'a DataplaneFeatures) -> Option<&'a DnsMode> {
    let has_table = view.proxy.transparent_proxying().is_some() && view.outbound.is_some();
    if !has_table {
        return None;
    }
    features.dns.as_ref()
}

/// Removes the outbound listeners at the proxy's own IPs. Envoy hands a redirected connection to the
/// listener for its destination in either direction, so they would receive inbound connections.
fn remove_own_addresses(
    view: &SidecarView,
    outbounds: &RenderedOutbounds,
    snapshot: &mut XdsSnapshot,
) {
    let Some(client) = &view.outbound else {
        return;
    };
    let at_own_ips = view.proxy.own_ips().into_iter().flat_map(|ip| {
        let ports = SocketAddr::new(ip, 0)..=SocketAddr::new(ip, u16::MAX);
        client.addresses.range(ports)
    });
    let mut removed_users = Vec::new();
    for outbound in at_own_ips.filter_map(|(address, _)| AddressOutbound::find(view, *address)) {
        let name = outbound.served().listener_name();
        let Some(listener) = snapshot.remove(TypeUrl::Listener, &name) else {
            continue;
        };
        for name in &listener.routes {
            removed_users.push(name.clone());
            let removed = removed_users
                .iter()
                .filter(|routes| *routes == name)
                .count();
            let users = outbounds.route_users.get(name);
            if users.is_none_or(|users| *users == removed) {
                snapshot.remove(TypeUrl::Route, name);
            }
        }
        for name in &listener.extensions {
            snapshot.remove(TypeUrl::ExtensionConfig, name);
        }
    }
}

fn translator<'a>(
    view: &'a SidecarView,
    features: &'a DataplaneFeatures,
    report: &mut Diagnostics,
) -> SidecarTranslator<'a> {
    let host = ProxyHost {
        log_pipe: features.log_pipe.as_deref(),
        system_ca: features.system_ca.as_deref(),
        addresses: &features.host_addresses,
        agent: &features.telemetry,
    };
    SidecarTranslator::new(view, host, report)
}

/// Returns the secrets that the snapshot's resources reference.
pub(crate) fn referenced_secrets(snapshot: &XdsSnapshot) -> BTreeSet<Arc<str>> {
    let resources = snapshot.iter().map(|(_, resource)| resource);
    let names = resources.flat_map(|resource| &resource.secrets);
    names.cloned().collect()
}

/// Adds the identity and CA secrets that are in `referenced`.
pub(crate) fn add_secrets(
    view: &SidecarView,
    identity: Option<&ProxyIdentity>,
    referenced: &BTreeSet<Arc<str>>,
    snapshot: &mut XdsSnapshot,
    report: &mut Diagnostics,
) {
    let own_mesh = &view.mesh.name;
    let placeholders = view.missing_secrets == MissingSecretPolicy::Placeholder;
    if referenced.contains(SecretName::identity(own_mesh).as_str()) {
        let placeholder = placeholders.then(ProxyIdentity::placeholder);
        if let Some(identity) = identity.or(placeholder.as_ref()) {
            let resource = secret::identity(own_mesh, &identity.chain, &identity.key);
            snapshot.insert(TypeUrl::Secret, resource);
        }
    }
    let cross_mesh = view.outbound.iter().flat_map(|client| &client.cross_mesh);
    let cross_mesh = cross_mesh.map(|(mesh, cross_mesh)| (mesh, cross_mesh.ca.as_ref()));
    for (mesh, ca) in cross_mesh.chain([(own_mesh, view.ca.as_ref())]) {
        let name = SecretName::ca(mesh);
        if !referenced.contains(name.as_str()) {
            continue;
        }
        let (bundle, error) = parse_ca(ca, placeholders);
        if let Some(bundle) = bundle {
            snapshot.insert(
                TypeUrl::Secret,
                secret::trust_bundle(&name, bundle.as_str()),
            );
        }
        if let Some(reason) = error {
            let mesh = ResourceKey::of::<kinds::Mesh>("", mesh);
            let location = DiagnosticLocation {
                xds_name: name.as_str(),
                resource: &mesh,
            };
            report.error(location, "mtls.backends", reason);
        }
    }
}

/// Returns the CA bundle to serve, if any, and the error to report, if any.
fn parse_ca(
    ca: Option<&Arc<SecretData>>,
    placeholders: bool,
) -> (Option<CaBundle>, Option<String>) {
    match ca {
        Some(ca) => versions::parse_secret(ca, |pem| CaBundle::parse(pem)),
        None if placeholders => (Some(CaBundle::placeholder()), None),
        None => {
            let reason = "the CA certificates are not available yet, so no peer is trusted until they arrive";
            (None, Some(reason.to_owned()))
        }
    }
}
