//! Rejects a RateLimit that selects an external service by additional tags, because an external
//! service has no instances to select (policies §4.2, §4.6).
//!
//! As in Kuma, the check runs when either resource is written through the API. Resources synced
//! over KDS are not checked.

use prost::Message as _;

use torii_api::{PlannedWrite, Problem, title};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_resource::kinds::{ExternalService, RateLimit};
use torii_resource::tags::SERVICE;
use torii_resource::{Kind as _, ResourceKey};

/// Validates an ExternalService against the RateLimits of its mesh.
///
/// # Errors
/// Fails if a RateLimit conflicts with the service.
pub(super) fn validate_external_service(write: &PlannedWrite<'_>) -> Result<(), Problem> {
    let Ok(spec) = write.resource.decode::<ExternalService>() else {
        return Ok(());
    };
    let Some(service) = spec.tags.get(SERVICE) else {
        return Ok(());
    };
    let limits = write
        .after
        .list_in(RateLimit::DESCRIPTOR.name, &write.resource.key.mesh);
    let conflict = limits.into_iter().find(|(_, spec)| {
        kuma::RateLimit::decode(*spec)
            .is_ok_and(|spec| RateLimit::conflicts_with_external_service(&spec, service))
    });
    conflict.map_or(Ok(()), |(limit, _)| {
        Err(conflict_problem(
            "externalservice",
            &write.resource.key,
            limit,
            service,
        ))
    })
}

/// Validates a RateLimit against the ExternalServices of its mesh.
///
/// # Errors
/// Fails if the RateLimit conflicts with one of them.
pub(super) fn validate_rate_limit(write: &PlannedWrite<'_>) -> Result<(), Problem> {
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
        if let Some(service) =
            service.filter(|name| RateLimit::conflicts_with_external_service(&spec, name))
        {
            return Err(conflict_problem(
                "ratelimit",
                external,
                &write.resource.key,
                &service,
            ));
        }
    }
    Ok(())
}

fn conflict_problem(
    field: &str,
    external: &ResourceKey,
    limit: &ResourceKey,
    service: &str,
) -> Problem {
    Problem::invalid_field(
        title::PROCESS,
        field,
        format!(
            "a destination of {limit} selects service {service:?} with additional tags, which is not supported for {external}. Match on kuma.io/service only"
        ),
    )
}
