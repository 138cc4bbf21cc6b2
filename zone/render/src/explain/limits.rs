//! Describes the timeouts, retries, rate limit and fault injection that apply to a request, from
//! policies or their defaults.

use torii_mesh::ListenerPolicies;
use torii_proto::envoy::google::protobuf::Duration;
use torii_proto::kuma::mesh::v1alpha1::fault_injection::Conf as Faults;
use torii_proto::kuma::mesh::v1alpha1::rate_limit::conf::Http as Rate;

use crate::gateway::policies::{self, PolicyTarget, RoutePolicies};
use crate::policy::retry::{RETRY_ON_SAFE_METHODS, Retries, SAFE_METHODS};
use crate::upstream::policies::PolicySource;
use torii_api_types::explain::RequestLimits;

/// Returns the limits for a request with `method` on a route with these policies and backends.
pub(super) fn for_request(
    route_policies: &RoutePolicies,
    method: &str,
    policies: &ListenerPolicies,
    backends: &[PolicyTarget<'_>],
) -> RequestLimits {
    let timeouts = route_policies.timeouts;
    let connect_timeouts = backends.iter().map(|backend| {
        let timeouts =
            PolicySource::Listener(policies).timeouts(backend.destination, backend.protocol);
        (timeouts.connect.seconds, timeouts.connect.nanos)
    });
    let connect_timeouts = connect_timeouts.max();
    let rate = policies::rate_limit(policies, backends);
    let faults = policies::fault_injection_policy(policies, backends);
    let mut limits = RequestLimits {
        request_timeout: timeouts.and_then(|timeouts| format_duration(timeouts.request)),
        stream_idle_timeout: timeouts.and_then(|timeouts| format_duration(timeouts.stream_idle)),
        connect_timeout: connect_timeouts
            .and_then(|(seconds, nanos)| format_duration(Duration { seconds, nanos })),
        rate: rate.and_then(|policy| {
            let http = policy.spec.conf.as_ref()?.http.as_ref()?;
            Some(format!("{} ({})", describe_rate_limit(http)?, policy.key))
        }),
        faults: faults.and_then(|policy| {
            let faults = describe_faults(policy.spec.conf.as_ref()?);
            Some(format!("{faults} ({})", policy.key))
        }),
        ..RequestLimits::default()
    };
    if let Some(retries) = route_policies
        .retries
        .as_ref()
        .filter(|item| is_retriable(item, method))
    {
        let policy = &retries.policy;
        limits.retries = policy.num_retries.map_or(1, |number| number.value);
        limits.retry_on = policy.retry_on.split(',').map(str::to_owned).collect();
        if retries.by_method && SAFE_METHODS.contains(&method) {
            limits.retry_on.push(RETRY_ON_SAFE_METHODS.to_owned());
        }
        limits.per_try_timeout = policy.per_try_timeout.and_then(format_duration);
    }
    limits
}

/// Returns whether requests with `method` can be retried.
fn is_retriable(retries: &Retries, method: &str) -> bool {
    use torii_proto::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
    use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

    let methods = &retries.policy.retriable_request_headers;
    let is_listed = methods.iter().any(|header| {
        let Some(HeaderMatchSpecifier::StringMatch(matcher)) = &header.header_match_specifier
        else {
            return false;
        };
        matches!(&matcher.match_pattern, Some(MatchPattern::Exact(name)) if name == method)
    });
    methods.is_empty() || is_listed
}

/// Formats a duration in policy syntax. Returns `None` for zero, which means no limit.
fn format_duration(duration: Duration) -> Option<String> {
    let Duration { seconds, nanos } = duration;
    match (seconds, nanos) {
        (0, 0) => None,
        (_, 0) => Some(format!("{seconds}s")),
        _ => Some(format!(
            "{}ms",
            seconds * 1_000 + i64::from(nanos / 1_000_000)
        )),
    }
}

fn describe_rate_limit(http: &Rate) -> Option<String> {
    let interval = http.interval?;
    let interval = format_duration(Duration {
        seconds: interval.seconds,
        nanos: interval.nanos,
    });
    let status = http.on_rate_limit.as_ref().and_then(|on| on.status);
    Some(format!(
        "{} requests per {} across all clients, then status {}",
        http.requests,
        interval?,
        status.unwrap_or(429)
    ))
}

fn describe_faults(faults: &Faults) -> String {
    let percent = |share: Option<f64>| share.unwrap_or_default();
    let delay = faults.delay.as_ref().and_then(|delay| {
        let duration = delay.value?;
        let duration = format_duration(Duration {
            seconds: duration.seconds,
            nanos: duration.nanos,
        });
        Some(format!(
            "delay {} % by {}",
            percent(delay.percentage),
            duration?
        ))
    });
    let abort = faults.abort.as_ref().map(|abort| {
        let status = abort.http_status.unwrap_or_default();
        format!("abort {} % with status {status}", percent(abort.percentage))
    });
    let bandwidth = faults.response_bandwidth.as_ref().map(|bandwidth| {
        let limit = bandwidth.limit.as_deref().unwrap_or_default();
        format!("throttle {} % to {limit}", percent(bandwidth.percentage))
    });
    let parts: Vec<String> = delay.into_iter().chain(abort).chain(bandwidth).collect();
    parts.join(", ")
}
