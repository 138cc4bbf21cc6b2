//! Translates the CA bundles that a gateway's listeners and clusters trust (gateway-xds §7.2).

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_index::{GatewayGroupView, MissingSecretPolicy, SecretData};
use torii_ir::{
    DiagnosticLocation, Diagnostics, ResourceRef, Secret, SecretContent, SecretName, SecretString,
};
use torii_resource::{ResourceKey, kinds};

use crate::tls::CaBundle;
use crate::versions;

/// Returns the CA bundle of the gateway's mesh if `own_mesh` is set, and the combined bundle of all
/// meshes if `all_meshes` is set. Invalid CAs are reported.
pub(super) fn trust_bundles(
    view: &GatewayGroupView,
    own_mesh: bool,
    all_meshes: bool,
    report: &mut Diagnostics,
) -> Vec<(SecretName, Secret)> {
    let mesh = &view.upstreams.mesh.name;
    let mesh_ca = own_mesh.then(|| (SecretName::ca(mesh), view.ca.as_slice()));
    let all = all_meshes.then(|| (SecretName::ca_of_all_meshes(), &*view.all_cas));
    let secrets = mesh_ca.into_iter().chain(all).filter_map(|(name, cas)| {
        let bundles = parse_bundles(view, &name, cas, report);
        let texts: Vec<&str> = bundles.iter().map(CaBundle::as_str).collect();
        let secret = Secret {
            source: ResourceRef::of::<kinds::Mesh>("", mesh.clone()).field("mtls.backends"),
            content: SecretContent::TrustBundle(SecretString::new(texts.join("\n"))),
        };
        (!texts.is_empty()).then_some((name, secret))
    });
    secrets.collect()
}

/// Returns `secrets`, in which each one that is unchanged since `previous` keeps its `Arc`.
pub(super) fn keep_unchanged(
    previous: &BTreeMap<SecretName, Arc<Secret>>,
    secrets: BTreeMap<SecretName, Arc<Secret>>,
) -> BTreeMap<SecretName, Arc<Secret>> {
    let shared = secrets.into_iter().map(|(name, secret)| {
        let unchanged = previous.get(&name).filter(|previous| **previous == secret);
        (name, unchanged.cloned().unwrap_or(secret))
    });
    shared.collect()
}

/// Parses the CA bundles, reporting and skipping invalid ones.
fn parse_bundles(
    view: &GatewayGroupView,
    name: &SecretName,
    cas: &[Arc<SecretData>],
    report: &mut Diagnostics,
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
            let (bundle, error) = versions::parse_secret(data, |pem| CaBundle::parse(pem));
            if let Some(reason) = error {
                report.error(location, "mtls.backends", reason);
            }
            bundle
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use torii_proto::kuma::system::v1alpha1 as system;
    use torii_resource::Resource;

    use super::*;
    use crate::testing::{fixture, gateway_view, mtls_mesh};

    #[test]
    fn combined_ca_bundle_lists_own_mesh_last() {
        let other = fixture!("rsa-2048.crt");
        let local = fixture!("prime256v1.crt");
        let meshes = [("m", local), ("z", other)].map(|(mesh, pem)| {
            let spec = system::Secret {
                data: Some(pem.into()),
            };
            let name = format!("{mesh}.ca-builtin-cert-ca");
            [
                mtls_mesh(mesh),
                Arc::new(Resource::new::<kinds::Secret>(mesh, &name, &spec)),
            ]
        });
        let view = gateway_view(
            "{port: 80, protocol: HTTP, crossMesh: true}",
            meshes.concat(),
        );
        let bundles = trust_bundles(&view, true, true, &mut Diagnostics::default());
        let found: Vec<_> = bundles
            .iter()
            .map(|(name, secret)| (name.as_str(), secret.content.clone()))
            .collect();
        assert_eq!(
            found,
            [
                (
                    "mesh_ca:secret:m",
                    SecretContent::TrustBundle(SecretString::new(local))
                ),
                (
                    "mesh_ca:secret:all",
                    SecretContent::TrustBundle(SecretString::new(format!("{other}\n{local}")))
                ),
            ]
        );
    }
}
