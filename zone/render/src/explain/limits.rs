//! Limits of a request on its way: times, retries, a rate, injected faults. As policies say it, and the defaults below them.

use torii_mesh::ListenerPolicies;
use torii_proto::envoy::google::protobuf::Duration;
use torii_proto::kuma::mesh::v1alpha1::fault_injection::Conf as Faults;
use torii_proto::kuma::mesh::v1alpha1::rate_limit::conf::Http as Rate;

use crate::explain::trace::RequestLimits;
use crate::gateway::policies::{self, PolicyTarget, RoutePolicies};
use crate::policy::retry::{FOR_SAFE_METHODS, Retries, SAFE_METHODS};
use crate::upstream::policies::PolicySource;

/// The limits of a request with this method on a route with these effects and backends.
pub(super) fn of(
    effects: &RoutePolicies,
    method: &str,
    policies: &ListenerPolicies,
    backends: &[PolicyTarget<'_>],
) -> RequestLimits {
    let times = effects.times;
    let connecting = backends.iter().map(|one| {
        let times = PolicySource::Listener(policies).times(one.destination, one.protocol);
        (times.connect.seconds, times.connect.nanos)
    });
    let connecting = connecting.max();
    let rate = policies::rate_limit(policies, backends);
    let faults = policies::faults(policies, backends);
    let mut limits = RequestLimits {
        request_timeout: times.and_then(|times| written(times.request)),
        stream_idle_timeout: times.and_then(|times| written(times.stream_idle)),
        connect_timeout: connecting
            .and_then(|(seconds, nanos)| written(Duration { seconds, nanos })),
        rate: rate.and_then(|policy| {
            let http = policy.spec.conf.as_ref()?.http.as_ref()?;
            Some(format!("{} ({})", rated(http)?, policy.key))
        }),
        faults: faults.and_then(|policy| {
            let faults = injected(policy.spec.conf.as_ref()?);
            Some(format!("{faults} ({})", policy.key))
        }),
        ..RequestLimits::default()
    };
    if let Some(retries) = effects.retries.as_ref().filter(|one| repeats(one, method)) {
        let policy = &retries.policy;
        limits.retries = policy.num_retries.map_or(1, |number| number.value);
        limits.retry_on = policy.retry_on.split(',').map(str::to_owned).collect();
        if retries.by_method && SAFE_METHODS.contains(&method) {
            limits.retry_on.push(FOR_SAFE_METHODS.to_owned());
        }
        limits.per_try_timeout = policy.per_try_timeout.and_then(written);
    }
    limits
}

/// Whether requests with this method are repeated at all.
fn repeats(retries: &Retries, method: &str) -> bool {
    use torii_proto::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
    use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

    let methods = &retries.policy.retriable_request_headers;
    let is_named = methods.iter().any(|header| {
        let Some(HeaderMatchSpecifier::StringMatch(matcher)) = &header.header_match_specifier
        else {
            return false;
        };
        matches!(&matcher.match_pattern, Some(MatchPattern::Exact(name)) if name == method)
    });
    methods.is_empty() || is_named
}

/// Time as in a policy; none: no limit.
fn written(time: Duration) -> Option<String> {
    let Duration { seconds, nanos } = time;
    match (seconds, nanos) {
        (0, 0) => None,
        (_, 0) => Some(format!("{seconds}s")),
        _ => Some(format!(
            "{}ms",
            seconds * 1_000 + i64::from(nanos / 1_000_000)
        )),
    }
}

fn rated(http: &Rate) -> Option<String> {
    let interval = http.interval?;
    let interval = written(Duration {
        seconds: interval.seconds,
        nanos: interval.nanos,
    });
    let status = http.on_rate_limit.as_ref().and_then(|on| on.status);
    Some(format!(
        "{} requests in {}, all clients together; then {}",
        http.requests,
        interval?,
        status.unwrap_or(429)
    ))
}

fn injected(faults: &Faults) -> String {
    let percent = |share: Option<f64>| share.unwrap_or_default();
    let delay = faults.delay.as_ref().and_then(|delay| {
        let time = delay.value?;
        let time = written(Duration {
            seconds: time.seconds,
            nanos: time.nanos,
        });
        Some(format!("{} % wait {}", percent(delay.percentage), time?))
    });
    let abort = faults.abort.as_ref().map(|abort| {
        let status = abort.http_status.unwrap_or_default();
        format!("{} % are answered {status}", percent(abort.percentage))
    });
    let slow = faults.response_bandwidth.as_ref().map(|slow| {
        let limit = slow.limit.as_deref().unwrap_or_default();
        format!("{} % are answered with {limit}", percent(slow.percentage))
    });
    let all: Vec<String> = delay.into_iter().chain(abort).chain(slow).collect();
    all.join(", ")
}
