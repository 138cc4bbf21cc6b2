//! Manages mesh CAs (mesh-traffic §1.1-§1.3): generates builtin CAs with the Mesh, validates
//! provided CAs, and protects the Secrets of both from deletion while a Mesh uses them.
//!
//! Zones never generate a mesh CA. They receive its Secrets over KDS.

use prost::Message as _;

use torii_api::resources::system_change::create_secret;
use torii_api::{PlannedWrite, Problem, ProjectedState, title};
use torii_auth::mesh_ca::{self, MeshCaError};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::system::v1alpha1::Secret;
use torii_resource::kinds::Mesh;
use torii_resource::mesh_ca::{
    BuiltinCaConfig, CaBackend, CaDataSource, parse_backend, referenced_secrets,
};
use torii_resource::{ResourceKey, Violations};
use torii_runtime::clock;
use torii_store::Change;

/// Returns changes that create the missing Secrets of the Mesh's builtin CAs.
///
/// # Errors
/// Fails if the CA configuration is invalid or a CA cannot be generated.
pub(super) fn dependent_changes(
    write: &PlannedWrite<'_>,
    spec: &kuma::Mesh,
) -> Result<Vec<Change>, Problem> {
    check_backend_unchanged(write, spec)?;
    let mesh = &write.resource.key.name;
    let Some(mtls) = &spec.mtls else {
        return Ok(Vec::new());
    };
    let mut changes = Vec::new();
    let mut violations = Violations::new();
    for (index, backend) in mtls.backends.iter().enumerate() {
        // Validation has already rejected backends that do not parse, unless the Mesh sets
        // `skipValidation`.
        let Ok(ca) = parse_backend(mesh, index, backend) else {
            continue;
        };
        match ca.builtin {
            Some(builtin) => {
                changes.extend(create_builtin_ca(mesh, index, write.after, &ca, builtin)?)
            }
            None if mtls.skip_validation => {}
            None => check_provided(index, write.after, &ca, &mut violations),
        }
    }
    if violations.is_empty() {
        Ok(changes)
    } else {
        Err(Problem::invalid(title::PROCESS, violations))
    }
}

/// Rejects switching the CA while mTLS is enabled, because proxies with certificates from different
/// CAs cannot connect (resources §3.4).
fn check_backend_unchanged(write: &PlannedWrite<'_>, spec: &kuma::Mesh) -> Result<(), Problem> {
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

/// Returns changes that create the certificate and key of a builtin CA if both are missing. If only
/// one exists, the operator must resolve it, because signing material is never overwritten.
fn create_builtin_ca(
    mesh: &str,
    index: usize,
    after: &ProjectedState<'_>,
    ca: &CaBackend,
    builtin: BuiltinCaConfig,
) -> Result<Vec<Change>, Problem> {
    let (CaDataSource::Secret(certificate), CaDataSource::Secret(key)) = (&ca.certificate, &ca.key)
    else {
        return Ok(Vec::new());
    };
    let exists = |key: &ResourceKey| after.get(key).is_some();
    let (existing, absent) = match (exists(certificate), exists(key)) {
        (true, true) => return Ok(Vec::new()),
        (true, false) => (certificate, key),
        (false, true) => (key, certificate),
        (false, false) => {
            let generate = || mesh_ca::generate(mesh, builtin.bits, builtin.validity, clock::now());
            // Key generation takes 100 ms or more, so move the worker's other tasks to another
            // thread.
            let pair = tokio::task::block_in_place(generate).map_err(|error| {
                Problem::unavailable(format!("failed to generate the mesh CA: {error}"))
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
        format!(
            "{existing} exists but {absent} does not. Create the missing Secret or delete the existing one"
        ),
    ))
}

/// Validates a provided CA and reports violations at Kuma's field paths. A load failure is reported
/// for both the certificate and the key (resources §3.4).
fn check_provided(
    index: usize,
    after: &ProjectedState<'_>,
    ca: &CaBackend,
    violations: &mut Violations,
) {
    let path = format!("mtls.backends[{index}].conf");
    let loaded = load_data_source(after, &ca.certificate)
        .and_then(|certificate| Ok((certificate, load_data_source(after, &ca.key)?)));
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

fn load_data_source(after: &ProjectedState<'_>, source: &CaDataSource) -> Result<Vec<u8>, String> {
    let key = match source {
        CaDataSource::Inline(data) => return Ok(data.clone()),
        CaDataSource::Secret(key) => key,
    };
    let spec = after.get(key).ok_or_else(|| {
        format!(
            "could not load data: {key} not found. Create it before the Mesh, or in the same request"
        )
    })?;
    let secret = Secret::decode(spec)
        .map_err(|error| format!("could not load data: failed to decode {key}: {error}"))?;
    Ok(secret.data.unwrap_or_default())
}

/// Rejects the deletion of a Secret that holds part of a mesh CA (mesh-traffic §1.2). Disabled
/// backends count too.
///
/// # Errors
/// Fails if a backend of the Mesh references the Secret.
pub(super) fn check_not_in_use(
    key: &ResourceKey,
    after: &ProjectedState<'_>,
) -> Result<(), Problem> {
    let mesh = &key.mesh;
    let spec = after
        .get(&ResourceKey::of::<Mesh>("", mesh))
        .and_then(|spec| kuma::Mesh::decode(spec).ok());
    let backends = spec.iter().flat_map(|spec| &spec.mtls);
    let referrer = backends
        .flat_map(|mtls| &mtls.backends)
        .find(|backend| referenced_secrets(mesh, backend).contains(key));
    let Some(backend) = referrer.map(|backend| &backend.name) else {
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
