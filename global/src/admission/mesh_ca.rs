//! Certificate authorities of meshes at the global (mesh-traffic §1.1-§1.3): builtin ones are made with the Mesh, provided
//! ones are checked, and the Secrets of both are kept as long as a Mesh needs them.
//!
//! Zones never make an authority: they get its Secrets by KDS.

use prost::Message as _;

use torii_api::resources::system_change::create_secret;
use torii_api::{PlannedWrite, Problem, ProjectedState, title};
use torii_auth::mesh_ca::{self, MeshCaError};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::system::v1alpha1::Secret;
use torii_resource::kinds::Mesh;
use torii_resource::mesh_ca::{BuiltinCaConfig, CaBackend, CaDataSource, authority, secrets};
use torii_resource::{ResourceKey, Violations};
use torii_runtime::clock;
use torii_store::Change;

/// The Secrets of builtin authorities that a written Mesh needs and that do not exist.
///
/// # Errors
/// When the Mesh may not have these authorities, or one cannot be made.
pub(super) fn companions(
    write: &PlannedWrite<'_>,
    spec: &kuma::Mesh,
) -> Result<Vec<Change>, Problem> {
    keeps_backend(write, spec)?;
    let mesh = &write.resource.key.name;
    let Some(mtls) = &spec.mtls else {
        return Ok(Vec::new());
    };
    let mut changes = Vec::new();
    let mut violations = Violations::new();
    for (index, backend) in mtls.backends.iter().enumerate() {
        // What cannot be read was refused before, unless the Mesh says `skipValidation`.
        let Ok(found) = authority(mesh, index, backend) else {
            continue;
        };
        match found.builtin {
            Some(builtin) => changes.extend(missing(mesh, index, write.after, &found, builtin)?),
            None if mtls.skip_validation => {}
            None => check_provided(index, write.after, &found, &mut violations),
        }
    }
    if violations.is_empty() {
        Ok(changes)
    } else {
        Err(Problem::invalid(title::PROCESS, violations))
    }
}

/// Proxies with certificates of two authorities could not talk (resources §3.4).
fn keeps_backend(write: &PlannedWrite<'_>, spec: &kuma::Mesh) -> Result<(), Problem> {
    let enabled = |spec: &kuma::Mesh| {
        spec.mtls
            .as_ref()
            .map(|mtls| mtls.enabled_backend.clone())
            .filter(|name| !name.is_empty())
    };
    let before = write.stored.and_then(|mesh| mesh.decode::<Mesh>().ok());
    match (before.as_ref().and_then(enabled), enabled(spec)) {
        (Some(before), Some(after)) if before != after => Err(Problem::invalid_field(
            title::PROCESS,
            "mtls.enabledBackend",
            "Changing CA when mTLS is enabled is forbidden. Disable mTLS first and then change the CA",
        )),
        _ => Ok(()),
    }
}

/// Certificate and key of a builtin authority, if they are missing. One without the other is the operator's business:
/// nothing that signs is ever replaced.
fn missing(
    mesh: &str,
    index: usize,
    after: &ProjectedState<'_>,
    authority: &CaBackend,
    builtin: BuiltinCaConfig,
) -> Result<Vec<Change>, Problem> {
    let (CaDataSource::Secret(certificate), CaDataSource::Secret(key)) =
        (&authority.certificate, &authority.key)
    else {
        return Ok(Vec::new());
    };
    let exists = |key: &ResourceKey| after.get(key).is_some();
    let (there, lacking) = match (exists(certificate), exists(key)) {
        (true, true) => return Ok(Vec::new()),
        (true, false) => (certificate, key),
        (false, true) => (key, certificate),
        (false, false) => {
            let make = || mesh_ca::make(mesh, builtin.bits, builtin.validity, clock::now());
            // A key takes a tenth of a second or more: let other tasks of this worker move on.
            let pair = tokio::task::block_in_place(make).map_err(|error| {
                Problem::unavailable(format!("no certificate authority for the mesh: {error}"))
            })?;
            return Ok(vec![
                create_secret(certificate.clone(), &pair.certificate_pem),
                create_secret(key.clone(), &pair.key_pem),
            ]);
        }
    };
    Err(Problem::invalid_field(
        title::PROCESS,
        format!("mtls.backends[{index}].conf"),
        format!("there is {there} without {lacking}: create the other as well, or remove it"),
    ))
}

/// A provided authority at Kuma's paths; for a pair that cannot be loaded, both (resources §3.4).
fn check_provided(
    index: usize,
    after: &ProjectedState<'_>,
    authority: &CaBackend,
    violations: &mut Violations,
) {
    let path = format!("mtls.backends[{index}].conf");
    let loaded = load(after, &authority.certificate)
        .and_then(|certificate| Ok((certificate, load(after, &authority.key)?)));
    let (certificate, key) = match loaded {
        Ok(loaded) => loaded,
        Err(reason) => {
            violations.add(format!("{path}.cert"), reason.as_str());
            violations.add(format!("{path}.key"), reason);
            return;
        }
    };
    for problem in mesh_ca::problems(&certificate, &key) {
        match problem {
            MeshCaError::Chain { index, reason } => {
                violations.add(format!("{path}.cert[{index}]"), reason);
            }
            MeshCaError::Key(reason) => violations.add(format!("{path}.key"), reason),
            other => violations.add(
                format!("{path}.cert"),
                format!("not a valid TLS key pair: {other}"),
            ),
        }
    }
}

fn load(after: &ProjectedState<'_>, source: &CaDataSource) -> Result<Vec<u8>, String> {
    let key = match source {
        CaDataSource::Inline(data) => return Ok(data.clone()),
        CaDataSource::Secret(key) => key,
    };
    let spec = after.get(key).ok_or_else(|| {
        format!(
            "could not load data: there is no {key}: create it before the Mesh says so, or in the same request"
        )
    })?;
    let secret = Secret::decode(spec)
        .map_err(|error| format!("could not load data: {key} cannot be read: {error}"))?;
    Ok(secret.data.unwrap_or_default())
}

/// Refuses the removal of a Secret that an authority of its Mesh is in (mesh-traffic §1.2). All backends count, enabled
/// or not.
///
/// # Errors
/// When it is.
pub(super) fn not_in_use(key: &ResourceKey, after: &ProjectedState<'_>) -> Result<(), Problem> {
    let mesh = &key.mesh;
    let spec = after
        .get(&ResourceKey::of::<Mesh>("", mesh))
        .and_then(|spec| kuma::Mesh::decode(spec).ok());
    let backends = spec.iter().flat_map(|spec| &spec.mtls);
    let user = backends
        .flat_map(|mtls| &mtls.backends)
        .find(|backend| secrets(mesh, backend).contains(key));
    let Some(backend) = user.map(|backend| &backend.name) else {
        return Ok(());
    };
    Err(Problem::invalid_field(
        title::DELETE,
        "name",
        format!(
            "The secret {:?} that you are trying to remove is currently in use in Mesh {mesh:?} in mTLS backend \
             {backend:?}. Please remove the reference from the {backend:?} backend before removing the secret.",
            key.name
        ),
    ))
}
