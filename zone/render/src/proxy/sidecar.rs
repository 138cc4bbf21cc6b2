//! The proxy beside an application: which parts there are (mesh-traffic §2.1-§2.4).

mod renderer;

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_mesh::{MissingSecretPolicy, SecretData, SidecarView};
use torii_resource::kinds;
use torii_resource::{ResourceKey, policy};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::dp_features::DataplaneFeatures;
use crate::inbound::listener::InboundSecurity;
use crate::inbound::model::Security;
use crate::inbound::{cluster, listener, model, rules};
use crate::last_known_good;
use crate::outbound::passthrough;
use crate::policy::tracing::Tracer;
use crate::proxy::outbound;
use crate::proxy::outbound_cache::OutboundCache;
use crate::proxy::renderer::ProxyIdentity;
use crate::resource::{Rendered, TypeUrl, XdsResource, XdsResourceError, XdsSnapshot};
use crate::tls::{CaBundle, SecretName, secret};

pub use renderer::SidecarRenderer;

/// Renders everything that the Envoy beside an application gets: for each inbound a listener and the cluster of its workload,
/// for each outbound a listener and the clusters of its destinations, and the secrets that they ask for. `identity` is the
/// proxy's own, if it has one (yet); `program` what its data plane program does itself.
///
/// What cannot be served is in [`Rendered::errors`], and the rest is served.
pub fn render_sidecar(
    view: &SidecarView,
    identity: Option<&ProxyIdentity>,
    program: &DataplaneFeatures,
) -> Rendered {
    let whole = WholeSidecar::new(view, identity, program);
    let (errors, notes) = whole.faults();
    Rendered {
        parts: whole.parts,
        errors,
        notes,
    }
}

/// Configuration of a proxy, and what is to be known to make a few of its outbounds anew.
#[derive(Debug)]
struct WholeSidecar {
    parts: XdsSnapshot,
    outbounds: OutboundCache,
    /// Errors of all but the outbounds.
    errors: Vec<XdsResourceError>,
    notes: Vec<XdsResourceError>,
    /// Whether no part of an outbound had to give way to another one of its name.
    complete: bool,
}

impl WholeSidecar {
    fn new(
        view: &SidecarView,
        identity: Option<&ProxyIdentity>,
        program: &DataplaneFeatures,
    ) -> Self {
        let mut report = RenderDiagnostics::default();
        let mut parts = XdsSnapshot::new();
        let key = outbound::dataplane(view);
        let tracer = Tracer::of(view);
        put_inbounds(view, tracer, &key, &mut parts, &mut report);
        let outbounds = outbound::put(view, (tracer, program), &key, &mut parts, &mut report);
        let mut others = XdsSnapshot::new();
        if let Some(part) = outbound::resolver(view, program) {
            others.insert(TypeUrl::Listener, part);
        }
        if let Some(redirection) = view.proxy.redirection() {
            passthrough::put(view, redirection, &mut others);
        }
        if let Some(part) = tracer.and_then(|tracer| trace(view, tracer, &parts, &mut report)) {
            others.insert(TypeUrl::Cluster, part);
        }
        let mut complete = true;
        for (of, part) in others.iter() {
            complete &= parts.insert(of, part.clone()).is_none();
        }
        put_secrets(view, identity, &mut parts, &mut report);
        let (errors, notes) = report.finish();
        Self {
            parts,
            outbounds,
            errors,
            notes,
            complete,
        }
    }

    /// All errors and notes.
    fn faults(&self) -> (Vec<XdsResourceError>, Vec<XdsResourceError>) {
        let mut report = RenderDiagnostics::default();
        report.repeat(&self.errors);
        report.repeat_notes(&self.notes);
        self.outbounds.repeat(&mut report);
        report.finish()
    }
}

fn put_inbounds(
    view: &SidecarView,
    tracer: Option<Tracer<'_>>,
    key: &ResourceKey,
    parts: &mut XdsSnapshot,
    report: &mut RenderDiagnostics,
) {
    let networking = view.proxy.spec.networking.as_ref();
    let inbounds = networking
        .map(|networking| model::inbounds(networking, key, report))
        .unwrap_or_default();
    for inbound in &inbounds {
        let guard = InboundSecurity {
            mesh: &view.mesh.name,
            security: Security::of(&view.mesh.spec),
            permission: policy::for_inbound(view.policies(), inbound.tags),
        };
        let rules = rules::rules(view, tracer, inbound, report);
        parts.insert(TypeUrl::Cluster, cluster::part(inbound));
        parts.insert(TypeUrl::Listener, listener::part(inbound, guard, &rules));
    }
}

/// The cluster of the collector, where anything is traced.
fn trace(
    view: &SidecarView,
    tracer: Tracer<'_>,
    parts: &XdsSnapshot,
    report: &mut RenderDiagnostics,
) -> Option<XdsResource> {
    let name = tracer.collector();
    match tracer.cluster() {
        Err(reason) => {
            let place = DiagnosticLocation {
                part: &name,
                resource: &ResourceKey::of::<kinds::Mesh>("", &view.mesh.name),
            };
            report.error(place, "tracing.backends", reason);
            None
        }
        Ok(cluster) => {
            let traced =
                |listener: &Arc<XdsResource>| listener.clusters.iter().any(|one| **one == *name);
            let any = parts.of_type(TypeUrl::Listener).any(traced);
            any.then(|| XdsResource::new(name.as_str(), &cluster))
        }
    }
}

/// The secrets of the mesh that the parts ask for.
pub(super) fn put_secrets(
    view: &SidecarView,
    identity: Option<&ProxyIdentity>,
    parts: &mut XdsSnapshot,
    report: &mut RenderDiagnostics,
) {
    let asked: BTreeSet<Arc<str>> = parts
        .iter()
        .flat_map(|(_, part)| part.secrets.iter().cloned())
        .collect();
    let own = &view.mesh.name;
    let placeholders = view.absent == MissingSecretPolicy::Placeholder;
    if asked.contains(SecretName::identity(own).as_str()) {
        let placeholder = placeholders.then(ProxyIdentity::placeholder);
        if let Some(identity) = identity.or(placeholder.as_ref()) {
            let part = secret::identity(own, &identity.chain, &identity.key);
            parts.insert(TypeUrl::Secret, part);
        }
    }
    let across = view.client.iter().flat_map(|client| &client.across);
    let across = across.map(|(mesh, across)| (mesh, across.ca.as_ref()));
    for (mesh, ca) in across.chain([(own, view.ca.as_ref())]) {
        let name = SecretName::ca(mesh);
        if !asked.contains(name.as_str()) {
            continue;
        }
        let (bundle, fault) = authority(ca, placeholders);
        if let Some(bundle) = bundle {
            parts.insert(TypeUrl::Secret, secret::ca(mesh, &bundle));
        }
        if let Some(reason) = fault {
            let mesh = ResourceKey::of::<kinds::Mesh>("", mesh);
            let place = DiagnosticLocation {
                part: name.as_str(),
                resource: &mesh,
            };
            report.error(place, "mtls.backends", reason);
        }
    }
}

/// Certificates of an authority, and what is wrong with them.
fn authority(
    ca: Option<&Arc<SecretData>>,
    placeholders: bool,
) -> (Option<CaBundle>, Option<String>) {
    match ca {
        Some(ca) => last_known_good::read(ca, |pem| CaBundle::parse(pem)),
        None if placeholders => (Some(CaBundle::placeholder()), None),
        None => {
            let reason =
                "the certificates of the CA are not there yet: nobody is trusted until they are";
            (None, Some(reason.to_owned()))
        }
    }
}
