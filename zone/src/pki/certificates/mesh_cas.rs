//! Loads mesh CAs from their Secrets and caches them until the Secret contents change.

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

/// A mesh CA that can sign certificates.
#[derive(Clone)]
pub(super) struct Signer {
    pub(super) ca: Arc<MeshCa>,
}

impl Signer {
    /// Returns whether both refer to the same loaded CA.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.ca, &other.ca)
    }
}

/// Cached CAs of meshes with mTLS.
#[derive(Default)]
pub(super) struct MeshCaCache {
    meshes: BTreeMap<String, CachedCa>,
}

/// The stored certificate and key. `None` if missing.
type Material = (Option<Bytes>, Option<Bytes>);

/// The result of loading a mesh CA from `material`.
struct CachedCa {
    material: Material,
    signer: Option<Signer>,
    error: Option<String>,
}

impl MeshCaCache {
    /// Returns the signer of a mesh, if it has a usable CA.
    pub(super) fn signer(&mut self, view: &View, mesh: &str) -> Option<Signer> {
        self.refresh(view, mesh)?.signer.clone()
    }

    /// Returns the error of each unusable CA, by mesh. Failed CAs are reloaded first, because no
    /// proxy may have requested them since they were fixed.
    pub(super) fn errors(&mut self, view: &View) -> BTreeMap<String, String> {
        let exists = |mesh: &str| view.get(&ResourceKey::of::<Mesh>("", mesh)).is_some();
        self.meshes.retain(|mesh, _| exists(mesh));
        let failed: Vec<String> = self
            .meshes
            .iter()
            .filter(|(_, entry)| entry.error.is_some())
            .map(|(mesh, _)| mesh.clone())
            .collect();
        for mesh in &failed {
            self.refresh(view, mesh);
        }
        self.meshes
            .iter()
            .filter_map(|(mesh, cached)| Some((mesh.clone(), cached.error.clone()?)))
            .collect()
    }

    /// Refreshes and returns a mesh's cache entry, or `None` if the mesh has no mTLS.
    fn refresh(&mut self, view: &View, mesh: &str) -> Option<&CachedCa> {
        let stored = view.get(&ResourceKey::of::<Mesh>("", mesh));
        let spec = stored.and_then(|stored| stored.decode::<Mesh>().ok());
        let Some(backend) = spec.as_ref().and_then(mesh_ca::enabled_backend) else {
            self.meshes.remove(mesh);
            return None;
        };
        let cached = self.meshes.remove(mesh);
        let cached = match mesh_ca::parse_backend(mesh, 0, backend) {
            Ok(ca_backend) => load(view, mesh, &ca_backend, cached),
            Err(violations) => invalid_backend_entry(mesh, violations.to_string(), cached),
        };
        Some(self.meshes.entry(mesh.to_owned()).or_insert(cached))
    }
}

/// Loads a CA, reusing `cached` if the certificate and key are unchanged.
fn load(view: &View, mesh: &str, ca_backend: &CaBackend, cached: Option<CachedCa>) -> CachedCa {
    let material = (
        source_bytes(view, &ca_backend.certificate),
        source_bytes(view, &ca_backend.key),
    );
    if let Some(cached) = cached.filter(|cached| cached.material == material) {
        return cached;
    }
    let result = parse_ca(ca_backend, &material);
    match (&result, &material) {
        (Ok(_), _) => {}
        // A zone receives the key only after the mesh's first proxy has connected (decision 007).
        (Err(reason), (Some(_), None)) => {
            tracing::info!(mesh, reason, "waiting for the mesh CA key")
        }
        (Err(reason), _) => tracing::warn!(
            mesh,
            error = reason,
            "mesh CA is unusable; cannot issue workload certificates"
        ),
    }
    CachedCa {
        error: result.as_ref().err().cloned(),
        signer: result.ok(),
        material,
    }
}

/// Returns the entry for a Mesh with invalid CA settings, which can arrive over KDS or with
/// `skipValidation`.
fn invalid_backend_entry(mesh: &str, reason: String, cached: Option<CachedCa>) -> CachedCa {
    let already_logged = cached.is_some_and(|cached| cached.error.as_ref() == Some(&reason));
    if !already_logged {
        tracing::warn!(
            mesh,
            error = reason,
            "mesh CA is unusable; cannot issue workload certificates"
        );
    }
    CachedCa {
        material: (None, None),
        signer: None,
        error: Some(reason),
    }
}

fn parse_ca(ca_backend: &CaBackend, (certificate, key): &Material) -> Result<Signer, String> {
    let missing = |source: &CaDataSource| format!("{source} not found");
    let certificate = certificate
        .as_ref()
        .ok_or_else(|| missing(&ca_backend.certificate))?;
    let key = key.as_ref().ok_or_else(|| {
        format!(
            "{} has not been synced yet. The global control plane withholds it until the Mesh's torii.io/zones label (on Kubernetes, an annotation) names this zone, or a proxy of the mesh connects with a token that the global issued. List all zones of the mesh there, and check that this zone is connected",
            ca_backend.key
        )
    })?;
    let ca = MeshCa::from_pem(certificate, key).map_err(|error| {
        let source = match error {
            MeshCaError::Key(_) => &ca_backend.key,
            _ => &ca_backend.certificate,
        };
        format!("{source} is not a valid CA: {error}")
    })?;
    Ok(Signer { ca: Arc::new(ca) })
}

/// Returns the contents of a data source, or `None` if its Secret is missing, empty or invalid.
fn source_bytes(view: &View, source: &CaDataSource) -> Option<Bytes> {
    match source {
        CaDataSource::Inline(data) => Some(Bytes::from(data.clone())),
        CaDataSource::Secret(key) => {
            let secret = Secret::decode(view.get(key)?.spec.clone()).ok()?;
            secret.data.map(Bytes::from)
        }
    }
}
