//! The authorities of meshes, as the Secrets of a state have them. Read again only when their bytes differ.
//!
//! PURE but for a log line: a state in, authorities out.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use torii_auth::mesh_ca::{MeshCa, MeshCaError};
use torii_proto::kuma::system::v1alpha1::Secret;
use torii_resource::ResourceKey;
use torii_resource::kinds::Mesh;
use torii_resource::mesh_ca::{self, CaBackend, CaDataSource};
use torii_store::View;

/// An authority that can sign.
#[derive(Clone)]
pub(super) struct Signer {
    pub(super) ca: Arc<MeshCa>,
}

impl Signer {
    /// Whether both are the same authority, read once.
    pub(super) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.ca, &other.ca)
    }
}

/// Authorities of all meshes with mTLS, as far as they are known.
#[derive(Default)]
pub(super) struct MeshCaCache {
    meshes: BTreeMap<String, ReadAuthority>,
}

/// Certificate and key as they are stored; `None`: not there.
type Material = (Option<Bytes>, Option<Bytes>);

/// The authority of a mesh, read from the `material`.
struct ReadAuthority {
    material: Material,
    signer: Option<Signer>,
    fault: Option<String>,
}

impl MeshCaCache {
    /// The authority that signs for a mesh in this state.
    pub(super) fn signer(&mut self, view: &View, mesh: &str) -> Option<Signer> {
        self.of(view, mesh)?.signer.clone()
    }

    /// Why authorities cannot sign in this state, by mesh. Those with a fault are read again: whoever would need them may be away,
    /// or need them no more.
    pub(super) fn faults(&mut self, view: &View) -> BTreeMap<String, String> {
        let is_there = |mesh: &str| view.get(&ResourceKey::of::<Mesh>("", mesh)).is_some();
        self.meshes.retain(|mesh, _| is_there(mesh));
        let at_fault = self.meshes.iter().filter(|(_, one)| one.fault.is_some());
        let at_fault: Vec<String> = at_fault.map(|(mesh, _)| mesh.clone()).collect();
        for mesh in &at_fault {
            self.of(view, mesh);
        }
        let faults = self.meshes.iter();
        faults
            .filter_map(|(mesh, known)| Some((mesh.clone(), known.fault.clone()?)))
            .collect()
    }

    /// Authority of a mesh, brought up to this state; `None`: the mesh has no mTLS.
    fn of(&mut self, view: &View, mesh: &str) -> Option<&ReadAuthority> {
        let stored = view.get(&ResourceKey::of::<Mesh>("", mesh));
        let spec = stored.and_then(|stored| stored.decode::<Mesh>().ok());
        let Some(backend) = spec.as_ref().and_then(mesh_ca::enabled) else {
            self.meshes.remove(mesh);
            return None;
        };
        let known = self.meshes.remove(mesh);
        let known = match mesh_ca::authority(mesh, 0, backend) {
            Ok(authority) => bring_up(view, mesh, &authority, known),
            Err(violations) => unusable(mesh, violations.to_string(), known),
        };
        Some(self.meshes.entry(mesh.to_owned()).or_insert(known))
    }
}

/// The authority as the state has it: as known, if its bytes are the same.
fn bring_up(
    view: &View,
    mesh: &str,
    authority: &CaBackend,
    known: Option<ReadAuthority>,
) -> ReadAuthority {
    let material = (
        bytes(view, &authority.certificate),
        bytes(view, &authority.key),
    );
    if let Some(known) = known.filter(|known| known.material == material) {
        return known;
    }
    let read = read(authority, &material);
    if let Err(fault) = &read {
        tracing::warn!(mesh, fault, "the mesh's proxies get no new certificates");
    }
    ReadAuthority {
        fault: read.as_ref().err().cloned(),
        signer: read.ok(),
        material,
    }
}

/// A Mesh that describes no authority: it came by KDS, or with `skipValidation`.
fn unusable(mesh: &str, reason: String, known: Option<ReadAuthority>) -> ReadAuthority {
    let told = known.is_some_and(|known| known.fault.as_ref() == Some(&reason));
    if !told {
        tracing::warn!(
            mesh,
            fault = reason,
            "the mesh's proxies get no new certificates"
        );
    }
    ReadAuthority {
        material: (None, None),
        signer: None,
        fault: Some(reason),
    }
}

fn read(authority: &CaBackend, (certificate, key): &Material) -> Result<Signer, String> {
    let missing = |source: &CaDataSource| format!("{source} is not there");
    let certificate = certificate
        .as_ref()
        .ok_or_else(|| missing(&authority.certificate))?;
    let key = key.as_ref().ok_or_else(|| {
        format!(
            "{} is not there yet: the global sends it when a proxy of the mesh is connected with a token that the global has made; \
             is this zone connected?",
            authority.key
        )
    })?;
    let ca = MeshCa::from_pem(certificate, key).map_err(|error| {
        let source = match error {
            MeshCaError::Key(_) => &authority.key,
            _ => &authority.certificate,
        };
        format!("{source} is no certificate authority: {error}")
    })?;
    Ok(Signer { ca: Arc::new(ca) })
}

/// Bytes of a source; none for a Secret that is not there, is empty or cannot be read.
fn bytes(view: &View, source: &CaDataSource) -> Option<Bytes> {
    match source {
        CaDataSource::Inline(data) => Some(Bytes::from(data.clone())),
        CaDataSource::Secret(key) => {
            let secret = Secret::decode(view.get(key)?.spec.clone()).ok()?;
            secret.data.map(Bytes::from)
        }
    }
}
