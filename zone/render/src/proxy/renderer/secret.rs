//! Renders the SDS secrets shared by all proxies of a gateway group: listener certificates and CA
//! bundles (gateway-xds §7.2).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_mesh::{GatewayGroupView, MissingSecretPolicy, SecretData};
use torii_resource::{ResourceKey, kinds};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::last_known_good;
use crate::proxy::renderer::upsert_shared;
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::tls::secret::trust_bundle;
use crate::tls::{CaBundle, SecretName};

/// The CA bundles that the group's resources reference.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReferencedCas {
    pub(super) own_mesh: bool,
    pub(super) all_meshes: bool,
}

/// Replaces the secrets in `snapshot` with the listener certificates in `secrets` and the
/// referenced CA bundles. Invalid CAs are reported.
pub(super) fn update(
    view: &GatewayGroupView,
    referenced: ReferencedCas,
    mut secrets: BTreeMap<SecretName, Arc<XdsResource>>,
    snapshot: &mut XdsSnapshot,
    report: &mut RenderDiagnostics,
) {
    let mesh_ca = || view.ca.as_slice();
    let mut add = |name: SecretName, cas: &[Arc<SecretData>], report: &mut RenderDiagnostics| {
        let bundles = parse_bundles(view, &name, cas, report);
        if !bundles.is_empty() {
            let resource = Arc::new(trust_bundle(&name, &bundles));
            secrets.insert(name, resource);
        }
    };
    if referenced.own_mesh {
        add(SecretName::ca(&view.upstreams.mesh.name), mesh_ca(), report);
    }
    if referenced.all_meshes {
        add(SecretName::ca_of_all_meshes(), &view.all_cas, report);
    }
    let names: BTreeSet<&str> = secrets.keys().map(SecretName::as_str).collect();
    let existing = snapshot
        .of_type(TypeUrl::Secret)
        .map(|resource| &resource.name);
    let stale: Vec<String> = existing
        .filter(|existing| !names.contains(existing.as_str()))
        .cloned()
        .collect();
    for name in stale {
        snapshot.remove(TypeUrl::Secret, &name);
    }
    for resource in secrets.into_values() {
        upsert_shared(snapshot, TypeUrl::Secret, resource);
    }
}

/// Parses the CA bundles, reporting and skipping invalid ones.
fn parse_bundles(
    view: &GatewayGroupView,
    name: &SecretName,
    cas: &[Arc<SecretData>],
    report: &mut RenderDiagnostics,
) -> Vec<CaBundle> {
    if cas.is_empty() && view.upstreams.missing_secrets == MissingSecretPolicy::Placeholder {
        return vec![CaBundle::placeholder()];
    }
    let mesh = ResourceKey::of::<kinds::Mesh>("", &view.upstreams.mesh.name);
    let location = DiagnosticLocation {
        xds_name: name.as_str(),
        resource: &mesh,
    };
    if cas.is_empty() {
        let reason =
            "the CA certificates are not available yet, so no peer is trusted until they arrive";
        report.error(location, "mtls.backends", reason);
    }
    cas.iter()
        .filter_map(|data| {
            let (bundle, error) = last_known_good::parse_secret(data, |pem| CaBundle::parse(pem));
            if let Some(reason) = error {
                report.error(location, "mtls.backends", reason);
            }
            bundle
        })
        .collect()
}
