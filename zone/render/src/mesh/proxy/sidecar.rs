//! Renders the xDS resources of a sidecar (mesh-traffic §2.1-§2.4).

mod renderer;

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_ir::Diagnostic;
use torii_ir::SecretName;
use torii_ir::{DiagnosticLocation, Diagnostics};
use torii_mesh::{MissingSecretPolicy, SecretData, SidecarView};
use torii_resource::kinds;
use torii_resource::{ResourceKey, policy};
use torii_translate::last_known_good;
use torii_translate::policy::tracing::Tracer;
use torii_translate::tls::CaBundle;

use crate::dp_features::DataplaneFeatures;
use crate::mesh::inbound::listener::InboundSecurity;
use crate::mesh::inbound::model::MtlsMode;
use crate::mesh::inbound::redirection::check_host;
use crate::mesh::inbound::{cluster, listener, model, rules};
use crate::mesh::outbound::passthrough;
use crate::mesh::proxy::outbound;
use crate::mesh::proxy::outbound_cache::OutboundCache;
use crate::policy::tracing;
use crate::resource::{Rendered, TypeUrl, XdsResource, XdsSnapshot};
use crate::tls::identity::ProxyIdentity;
use crate::tls::secret;

pub use renderer::SidecarRenderer;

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
    let sidecar = RenderedSidecar::new(view, identity, features);
    let (errors, notes) = sidecar.diagnostics();
    Rendered {
        resources: sidecar.snapshot,
        errors,
        notes,
    }
}

/// A sidecar's complete configuration, with the state needed to render individual outbounds again.
#[derive(Debug)]
struct RenderedSidecar {
    snapshot: XdsSnapshot,
    outbounds: OutboundCache,
    /// Errors other than those of the outbounds.
    errors: Vec<Diagnostic>,
    notes: Vec<Diagnostic>,
    /// Whether no outbound resource was replaced by another resource with the same name.
    /// Incremental updates require this.
    conflict_free: bool,
}

impl RenderedSidecar {
    fn new(
        view: &SidecarView,
        identity: Option<&ProxyIdentity>,
        features: &DataplaneFeatures,
    ) -> Self {
        let mut report = Diagnostics::default();
        let mut snapshot = XdsSnapshot::new();
        let key = outbound::dataplane_key(view);
        let tracer = Tracer::for_sidecar(view);
        add_inbounds(view, tracer, &key, &mut snapshot, &mut report);
        check_host(view, features, &key, &mut report);
        let outbounds =
            outbound::render_all(view, (tracer, features), &key, &mut snapshot, &mut report);
        let mut others = XdsSnapshot::new();
        if let Some(resource) = outbound::dns_table_resource(view, features) {
            others.insert(TypeUrl::Listener, resource);
        }
        if let Some(redirection) = view.proxy.transparent_proxying() {
            passthrough::add_listeners(view, redirection, features, &mut others);
        }
        if let Some(resource) =
            tracer.and_then(|tracer| tracing_cluster(view, tracer, &snapshot, &mut report))
        {
            others.insert(TypeUrl::Cluster, resource);
        }
        let mut conflict_free = true;
        for (type_url, resource) in others.iter() {
            conflict_free &= snapshot.insert(type_url, resource.clone()).is_none();
        }
        add_secrets(view, identity, &mut snapshot, &mut report);
        let (errors, notes) = report.finish();
        Self {
            snapshot,
            outbounds,
            errors,
            notes,
            conflict_free,
        }
    }

    /// Returns all errors and warnings.
    fn diagnostics(&self) -> (Vec<Diagnostic>, Vec<Diagnostic>) {
        let mut report = Diagnostics::default();
        report.extend_errors(&self.errors);
        report.extend_notes(&self.notes);
        self.outbounds.replay_diagnostics(&mut report);
        report.finish()
    }
}

fn add_inbounds(
    view: &SidecarView,
    tracer: Option<Tracer<'_>>,
    key: &ResourceKey,
    snapshot: &mut XdsSnapshot,
    report: &mut Diagnostics,
) {
    let networking = view.proxy.spec.networking.as_ref();
    let inbounds = networking
        .map(|networking| model::inbounds(networking, key, report))
        .unwrap_or_default();
    for inbound in &inbounds {
        let security = InboundSecurity {
            mesh: &view.mesh.name,
            mtls_mode: MtlsMode::for_mesh(&view.mesh.spec),
            permission: policy::for_inbound(view.policies(), inbound.tags),
        };
        let rules = rules::rules(view, tracer, inbound, report);
        snapshot.insert(TypeUrl::Cluster, cluster::build(inbound));
        snapshot.insert(
            TypeUrl::Listener,
            listener::build(inbound, security, &rules),
        );
    }
}

/// Returns the tracing collector's cluster if any listener references it.
fn tracing_cluster(
    view: &SidecarView,
    tracer: Tracer<'_>,
    snapshot: &XdsSnapshot,
    report: &mut Diagnostics,
) -> Option<XdsResource> {
    let name = tracer.cluster_name();
    match tracer.collector() {
        Err(reason) => {
            let location = DiagnosticLocation {
                xds_name: &name,
                resource: &ResourceKey::of::<kinds::Mesh>("", &view.mesh.name),
            };
            report.error(location, "tracing.backends", reason);
            None
        }
        Ok(collector) => {
            let references_collector = |listener: &Arc<XdsResource>| {
                listener
                    .clusters
                    .iter()
                    .any(|referenced| **referenced == *name)
            };
            let is_referenced = snapshot
                .of_type(TypeUrl::Listener)
                .any(references_collector);
            is_referenced.then(|| XdsResource::new(name.as_str(), &tracing::cluster(&collector)))
        }
    }
}

/// Adds the identity and CA secrets that the snapshot's resources reference.
pub(super) fn add_secrets(
    view: &SidecarView,
    identity: Option<&ProxyIdentity>,
    snapshot: &mut XdsSnapshot,
    report: &mut Diagnostics,
) {
    let referenced: BTreeSet<Arc<str>> = snapshot
        .iter()
        .flat_map(|(_, resource)| resource.secrets.iter().cloned())
        .collect();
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
        Some(ca) => last_known_good::parse_secret(ca, |pem| CaBundle::parse(pem)),
        None if placeholders => (Some(CaBundle::placeholder()), None),
        None => {
            let reason = "the CA certificates are not available yet, so no peer is trusted until they arrive";
            (None, Some(reason.to_owned()))
        }
    }
}
