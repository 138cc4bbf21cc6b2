//! Meshes whose authority has its private key in the Mesh itself, as zones get them that do not sign for it. PURE.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message as _;
use prost_types::value::Kind as Value;

use torii_kds::SyncEntry;
use torii_kds::scope::SyncScope;
use torii_resource::kinds::Mesh;
use torii_resource::{Kind as _, Resource};
use torii_store::View;

/// The Secret that the key would be in: there is none of this name, and a zone that needs one says so.
const SECRET: &str = "ca-key-is-at-the-global";

/// Meshes among these that have a key, without it, by name.
pub(super) fn meshes(
    view: &View,
    scope: &SyncScope,
    has_home: impl Fn(&str) -> bool,
) -> BTreeMap<String, Arc<SyncEntry>> {
    let meshes = view.list(Mesh::DESCRIPTOR.name);
    let others = meshes.filter(|mesh| !has_home(&mesh.key.name));
    let bare = others.filter_map(|mesh| scope.entry(&without_key(mesh)?));
    bare.map(|entry| (entry.key.name.to_string(), Arc::new(entry)))
        .collect()
}

/// The same Mesh without private keys; `None`: it has none.
fn without_key(mesh: &Resource) -> Option<Resource> {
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
            let name = Value::StringValue(SECRET.to_owned()).into();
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
    use torii_resource::mesh_ca::{CaDataSource, authority};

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
    fn the_certificate_stays_and_the_key_goes() {
        for inline in ["inlineString: PRIVATE", "inline: UFJJVkFURQ=="] {
            let bare = without_key(&mesh(inline)).unwrap();
            let spec = bare.decode::<Mesh>().unwrap();
            assert!(!format!("{spec:?}").contains("PRIVATE"));
            assert!(!format!("{spec:?}").contains("UFJJVkFURQ"));
            let backend = &spec.mtls.unwrap().backends[0];
            let authority = authority("m", 0, backend).unwrap();
            assert_eq!(
                authority.certificate,
                CaDataSource::Inline(b"CERTIFICATE".to_vec())
            );
            assert_eq!(authority.key.to_string(), format!("Secret m/{SECRET}"));
        }
        assert_eq!(without_key(&mesh("secret: ca")), None);
    }
}
