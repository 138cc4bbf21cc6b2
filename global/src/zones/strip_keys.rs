//! Strips inline CA private keys from Meshes, for zones that do not issue certificates for them.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message as _;
use prost_types::value::Kind as Value;

use torii_kds::SyncEntry;
use torii_kds::scope::SyncScope;
use torii_resource::kinds::Mesh;
use torii_resource::{Kind as _, Resource};
use torii_store::View;

/// Name of the Secret that replaces the key. No such Secret exists, so a zone that needs the key
/// reports this name.
const PLACEHOLDER_SECRET: &str = "ca-key-is-at-the-global";

/// Returns the stripped form, by name, of each Mesh that has an inline key and is not placed in the
/// zone.
pub(super) fn stripped_meshes(
    view: &View,
    scope: &SyncScope,
    is_placed: impl Fn(&str) -> bool,
) -> BTreeMap<String, Arc<SyncEntry>> {
    let meshes = view.list(Mesh::DESCRIPTOR.name);
    let unplaced = meshes.filter(|mesh| !is_placed(&mesh.key.name));
    let stripped = unplaced.filter_map(|mesh| scope.entry(&without_inline_keys(mesh)?));
    stripped
        .map(|entry| (entry.key.name.to_string(), Arc::new(entry)))
        .collect()
}

/// Returns a copy of the Mesh without private keys, or `None` if it has none.
fn without_inline_keys(mesh: &Resource) -> Option<Resource> {
    let mut spec = mesh.decode::<Mesh>().ok()?;
    let mut found = false;
    let backends = spec.mtls.iter_mut().flat_map(|mtls| &mut mtls.backends);
    for conf in backends.filter_map(|backend| backend.conf.as_mut()) {
        let Some(Value::StructValue(key)) =
            conf.fields.get_mut("key").and_then(|key| key.kind.as_mut())
        else {
            continue;
        };
        if !key.fields.contains_key("secret") {
            let name = Value::StringValue(PLACEHOLDER_SECRET.to_owned()).into();
            key.fields = [("secret".to_owned(), name)].into();
            found = true;
        }
    }
    found.then(|| Resource {
        spec: spec.encode_to_vec().into(),
        ..mesh.clone()
    })
}

#[cfg(test)]
mod tests {
    use torii_resource::format::universal;
    use torii_resource::mesh_ca::{CaDataSource, parse_backend};

    use super::*;

    fn mesh(key: &str) -> Resource {
        let yaml = format!(
            "{{type: Mesh, name: m, mtls: {{enabledBackend: a, backends: [{{name: a, type: provided, conf: {{cert: {{inlineString: \
             CERTIFICATE}}, key: {{{key}}}}}}}]}}}}"
        );
        let parsed = universal::parse(&yaml, "test").unwrap().remove(0).resource;
        Resource {
            spec: parsed.spec,
            ..Resource::new::<Mesh>("", "m", &<Mesh as torii_resource::Kind>::Spec::default())
        }
    }

    #[test]
    fn inline_key_is_stripped_and_certificate_is_kept() {
        for inline in ["inlineString: PRIVATE", "inline: UFJJVkFURQ=="] {
            let stripped = without_inline_keys(&mesh(inline)).unwrap();
            let spec = stripped.decode::<Mesh>().unwrap();
            assert!(!format!("{spec:?}").contains("PRIVATE"));
            assert!(!format!("{spec:?}").contains("UFJJVkFURQ"));
            let backend = &spec.mtls.unwrap().backends[0];
            let ca = parse_backend("m", 0, backend).unwrap();
            assert_eq!(
                ca.certificate,
                CaDataSource::Inline(b"CERTIFICATE".to_vec())
            );
            assert_eq!(ca.key.to_string(), format!("Secret m/{PLACEHOLDER_SECRET}"));
        }
        assert_eq!(without_inline_keys(&mesh("secret: ca")), None);
    }
}
