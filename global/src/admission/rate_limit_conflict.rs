//! ExternalServices and RateLimits that may not stand beside each other (policies §4.2, §4.6): a limit for some instances
//! of an external service, which has none.
//!
//! Looked at when either is written, as in Kuma; what comes by KDS is not.

use prost::Message as _;

use torii_api::{PlannedWrite, Problem, title};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_resource::kinds::{ExternalService, RateLimit};
use torii_resource::tags::SERVICE;
use torii_resource::{Kind as _, ResourceKey};

/// Judges an ExternalService that is written.
///
/// # Errors
/// When a RateLimit of the mesh excludes the service.
pub(super) fn of_external_service(write: &PlannedWrite<'_>) -> Result<(), Problem> {
    let Ok(spec) = write.resource.decode::<ExternalService>() else {
        return Ok(());
    };
    let Some(service) = spec.tags.get(SERVICE) else {
        return Ok(());
    };
    let limits = write
        .after
        .list_in(RateLimit::DESCRIPTOR.name, &write.resource.key.mesh);
    let excludes = limits.into_iter().find(|(_, spec)| {
        kuma::RateLimit::decode(*spec)
            .is_ok_and(|spec| RateLimit::excludes_external(&spec, service))
    });
    excludes.map_or(Ok(()), |(limit, _)| {
        Err(refusal(
            "externalservice",
            &write.resource.key,
            limit,
            service,
        ))
    })
}

/// Judges a RateLimit that is written.
///
/// # Errors
/// When it excludes the service of an ExternalService of the mesh.
pub(super) fn of_rate_limit(write: &PlannedWrite<'_>) -> Result<(), Problem> {
    let Ok(spec) = write.resource.decode::<RateLimit>() else {
        return Ok(());
    };
    let services = write
        .after
        .list_in(ExternalService::DESCRIPTOR.name, &write.resource.key.mesh);
    for (external, encoded) in services {
        let service = kuma::ExternalService::decode(encoded)
            .ok()
            .and_then(|external| external.tags.get(SERVICE).cloned());
        if let Some(service) = service.filter(|name| RateLimit::excludes_external(&spec, name)) {
            return Err(refusal(
                "ratelimit",
                external,
                &write.resource.key,
                &service,
            ));
        }
    }
    Ok(())
}

fn refusal(field: &str, external: &ResourceKey, limit: &ResourceKey, service: &str) -> Problem {
    Problem::invalid_field(
        title::PROCESS,
        field,
        format!(
            "a destination of {limit} is service {service:?} with further tags, which cannot be told of {external}: \
             name the service alone"
        ),
    )
}
