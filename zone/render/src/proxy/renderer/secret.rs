//! The secrets that all proxies of a class get: certificates of listeners, and authorities (gateway-xds §7.2).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_mesh::{GatewayGroupView, MissingSecretPolicy, SecretData};
use torii_resource::{ResourceKey, kinds};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::last_known_good;
use crate::proxy::renderer::put_shared;
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::tls::secret::trusted;
use crate::tls::{CaBundle, SecretName};

/// Authorities that something asks for.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReferencedCas {
    pub(super) own_mesh: bool,
    pub(super) all_meshes: bool,
}

/// Makes the secrets of the parts these certificates, and the authorities that are asked for. An authority that cannot
/// be read is reported.
pub(super) fn put(
    shape: &GatewayGroupView,
    asked: ReferencedCas,
    mut wanted: BTreeMap<SecretName, Arc<XdsResource>>,
    parts: &mut XdsSnapshot,
    report: &mut RenderDiagnostics,
) {
    let own = || shape.ca.as_slice();
    let mut add = |name: SecretName, all: &[Arc<SecretData>], report: &mut RenderDiagnostics| {
        let bundles = read(shape, &name, all, report);
        if !bundles.is_empty() {
            let part = Arc::new(trusted(&name, &bundles));
            wanted.insert(name, part);
        }
    };
    if asked.own_mesh {
        add(SecretName::ca(&shape.reach.mesh.name), own(), report);
    }
    if asked.all_meshes {
        add(SecretName::ca_of_all_meshes(), &shape.all_cas, report);
    }
    let names: BTreeSet<&str> = wanted.keys().map(SecretName::as_str).collect();
    let known = parts.of_type(TypeUrl::Secret).map(|part| &part.name);
    let gone: Vec<String> = known
        .filter(|known| !names.contains(known.as_str()))
        .cloned()
        .collect();
    for name in gone {
        parts.remove(TypeUrl::Secret, &name);
    }
    for part in wanted.into_values() {
        put_shared(parts, TypeUrl::Secret, part);
    }
}

/// The authorities that can be read.
fn read(
    shape: &GatewayGroupView,
    name: &SecretName,
    all: &[Arc<SecretData>],
    report: &mut RenderDiagnostics,
) -> Vec<CaBundle> {
    if all.is_empty() && shape.reach.absent == MissingSecretPolicy::Placeholder {
        return vec![CaBundle::placeholder()];
    }
    let mesh = ResourceKey::of::<kinds::Mesh>("", &shape.reach.mesh.name);
    let place = DiagnosticLocation {
        part: name.as_str(),
        resource: &mesh,
    };
    if all.is_empty() {
        let reason =
            "the certificates of the CA are not there yet: nobody is trusted until they are";
        report.error(place, "mtls.backends", reason);
    }
    all.iter()
        .filter_map(|data| {
            let (bundle, fault) = last_known_good::read(data, |pem| CaBundle::parse(pem));
            if let Some(reason) = fault {
                report.error(place, "mtls.backends", reason);
            }
            bundle
        })
        .collect()
}
