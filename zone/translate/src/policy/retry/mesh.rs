//! Applies MeshRetry (targetref §4.2). Unlike in Kuma, its section for a protocol overrides a Retry
//! field by field. Without a Retry, the fields that it omits have Kuma's defaults.

use torii_index::Protocol;
use torii_ir::{self as ir, Duration, Source, Sourced};
use torii_resource::kinds::mesh_retry::{
    MeshRetryAttempts, MeshRetryConf, MeshRetryGrpc, MeshRetryGrpcStatus, MeshRetryHeader,
    MeshRetryHttp, MeshRetryOn, MeshRetryPredicate, MeshRetryPredicateType, MeshRetryResetFormat,
};
use torii_resource::targetref::Merged;

use crate::policy::mesh::{positive_duration, source, sources};

/// Kuma's default conditions, by their names in Envoy.
const HTTP_CONDITIONS: [&str; 3] = ["gateway-error", "connect-failure", "refused-stream"];
const GRPC_CONDITIONS: [&str; 7] = [
    "cancelled",
    "connect-failure",
    "gateway-error",
    "refused-stream",
    "reset",
    "resource-exhausted",
    "unavailable",
];
/// The condition that enables the list of status codes.
const STATUS_CODES: &str = "retriable-status-codes";
const BASE_INTERVAL: Duration = Duration::from_millis(25);

/// Returns `base` with the values of the section for `protocol`, or `None` if there is no such
/// section. Unlike in Kuma, HTTP/2 uses the `http` section.
pub(super) fn for_route(
    merged: &Merged<'_, MeshRetryConf>,
    protocol: Protocol,
    base: Option<&ir::Retry>,
) -> Option<ir::Retry> {
    match protocol {
        Protocol::Http | Protocol::Http2 => {
            let http = merged.conf.http.as_ref()?;
            let has_conditions = http.retry_on.is_some()
                || http.retriable_request_headers.is_some()
                || http.retriable_response_headers.is_some();
            let retry = for_http(http, sources(merged, "http"));
            Some(inherit(retry, &http.attempts, has_conditions, base))
        }
        Protocol::Grpc => {
            let grpc = merged.conf.grpc.as_ref()?;
            let retry = for_grpc(grpc, sources(merged, "grpc"));
            Some(inherit(
                retry,
                &grpc.attempts,
                grpc.retry_on.is_some(),
                base,
            ))
        }
        Protocol::Tcp | Protocol::Kafka => None,
    }
}

/// Takes what a section omits from `base`. `has_conditions` is whether the section says which
/// requests or responses are retried.
fn inherit(
    mut retry: ir::Retry,
    attempts: &MeshRetryAttempts,
    has_conditions: bool,
    base: Option<&ir::Retry>,
) -> ir::Retry {
    let Some(base) = base else {
        return retry;
    };
    retry.sources.extend_from_slice(&base.sources);
    retry.retries = retry.retries.or(base.retries);
    retry.back_off = retry.back_off.or(base.back_off);
    // An explicit zero disables the timeout.
    if attempts.per_try_timeout.is_none() {
        retry.per_try_timeout = base.per_try_timeout;
    }
    if !has_conditions {
        retry.retry_on.clone_from(&base.retry_on);
        retry.safe_methods = base.safe_methods;
        let conditions = &base.options.idempotent_retry_on;
        retry.options.idempotent_retry_on.clone_from(conditions);
        retry.status_codes.clone_from(&base.status_codes);
        retry.methods.clone_from(&base.methods);
    }
    retry
}

/// Returns the number of connection attempts if the policies set one.
pub(super) fn max_connect_attempts(merged: &Merged<'_, MeshRetryConf>) -> Option<Sourced<u32>> {
    Some(Sourced {
        value: merged.conf.tcp.as_ref()?.max_connect_attempt?.max(1),
        source: Some(source(merged, "tcp.maxConnectAttempt")),
    })
}

fn for_http(http: &MeshRetryHttp, sources: Vec<Source>) -> ir::Retry {
    let mut retry = without_conditions(&http.attempts, sources);
    for item in http
        .retry_on
        .iter()
        .flatten()
        .filter_map(|item| MeshRetryOn::parse(item))
    {
        match item {
            MeshRetryOn::Condition(name) => retry.retry_on.push(name.to_owned()),
            MeshRetryOn::Method(name) => retry.methods.push(name.to_owned()),
            MeshRetryOn::Status(status) => retry.status_codes.push(status),
        }
    }
    if retry.retry_on.is_empty() {
        retry.retry_on = HTTP_CONDITIONS.map(str::to_owned).into();
    }
    if !retry.status_codes.is_empty() {
        retry.retry_on.push(STATUS_CODES.to_owned());
    }
    let options = &mut retry.options;
    options.request_headers = http
        .retriable_request_headers
        .iter()
        .flatten()
        .map(header)
        .collect();
    options.response_headers = http
        .retriable_response_headers
        .iter()
        .flatten()
        .map(header)
        .collect();
    options.host_selection = http.host_selection.as_deref().map(host_selection);
    options.host_selection_attempts = http
        .host_selection_max_attempts
        .and_then(|attempts| attempts.try_into().ok());
    retry
}

fn for_grpc(grpc: &MeshRetryGrpc, sources: Vec<Source>) -> ir::Retry {
    let statuses = grpc.retry_on.iter().flatten().map(|status| match status {
        // Kuma sends `canceled`, which Envoy does not know.
        MeshRetryGrpcStatus::Canceled => "cancelled",
        MeshRetryGrpcStatus::DeadlineExceeded => "deadline-exceeded",
        MeshRetryGrpcStatus::Internal => "internal",
        MeshRetryGrpcStatus::ResourceExhausted => "resource-exhausted",
        MeshRetryGrpcStatus::Unavailable => "unavailable",
    });
    let mut conditions: Vec<_> = statuses.collect();
    if conditions.is_empty() {
        conditions = GRPC_CONDITIONS.into();
    }
    ir::Retry {
        retry_on: conditions.into_iter().map(str::to_owned).collect(),
        ..without_conditions(&grpc.attempts, sources)
    }
}

fn without_conditions(attempts: &MeshRetryAttempts, sources: Vec<Source>) -> ir::Retry {
    let back_off = attempts.back_off.as_ref().map(|back_off| {
        let max = positive_duration(back_off.max_interval);
        let base = positive_duration(back_off.base_interval).unwrap_or(BASE_INTERVAL);
        // Envoy rejects a base above the maximum, which two policies can produce together.
        let base = max.map_or(base, |max| base.min(max));
        ir::BackOff { base, max }
    });
    let rate_limited = attempts
        .rate_limited_back_off
        .as_ref()
        .and_then(|back_off| {
            let headers = back_off
                .reset_headers
                .as_ref()?
                .iter()
                .map(|header| ir::ResetHeader {
                    name: header.name.clone(),
                    is_timestamp: header.format == MeshRetryResetFormat::UnixTimestamp,
                });
            Some(ir::RateLimitedBackOff {
                reset_headers: headers.collect(),
                max: positive_duration(back_off.max_interval),
            })
        });
    ir::Retry {
        sources,
        retries: attempts.num_retries,
        retry_on: Vec::new(),
        safe_methods: false,
        zone_failover: false,
        status_codes: Vec::new(),
        methods: Vec::new(),
        per_try_timeout: positive_duration(attempts.per_try_timeout),
        back_off,
        options: ir::RetryOptions {
            rate_limited_back_off: rate_limited,
            ..ir::RetryOptions::default()
        },
    }
}

fn header(header: &MeshRetryHeader) -> ir::HeaderMatch {
    ir::HeaderMatch {
        name: header.name.clone(),
        value: header.condition(),
    }
}

fn host_selection(predicates: &[MeshRetryPredicate]) -> ir::HostSelection {
    let mut selection = ir::HostSelection::default();
    for item in predicates {
        match item.predicate {
            MeshRetryPredicateType::OmitPreviousHosts => selection.omit_previous = true,
            MeshRetryPredicateType::OmitHostsWithTags => {
                selection.omit_tags.extend(item.tags.clone())
            }
            MeshRetryPredicateType::OmitPreviousPriorities => {
                selection.attempts_per_priority = Some(item.update_frequency.max(1).unsigned_abs());
            }
        }
    }
    selection
}
