//! Describes the timeouts, retries, rate limit and fault injection that apply to a request.

use torii_api_types::explain::RequestLimits;
use torii_ir::{self as ir, Duration, Retry, Sourced};
use torii_resource::duration::DurationArg;

use crate::traffic_policies::{self, RouteCluster};

/// Formats a duration in the largest unit that divides it: `30m`, `90s`.
pub(crate) fn format_duration(time: Duration) -> String {
    let (seconds, nanos) = time.seconds_and_nanos();
    let exact = std::time::Duration::new(seconds.unsigned_abs(), nanos.unsigned_abs());
    // Envoy ignores fractions of a millisecond.
    let millis = u64::try_from(exact.as_millis()).unwrap_or(u64::MAX);
    DurationArg(std::time::Duration::from_millis(millis)).to_string()
}

/// Returns the limits for a request with `method` on a route that forwards it.
pub(crate) fn for_request(
    gateway: &ir::Gateway,
    forward: &ir::Forward,
    method: &str,
) -> RequestLimits {
    let clusters = forward.backends.iter().filter_map(|backend| {
        let name = backend.target.cluster();
        Some((
            &**gateway.clusters.get(name)?,
            gateway.endpoints.get(name).map(|endpoints| &**endpoints),
        ))
    });
    for_route(&forward.traffic, &clusters.collect::<Vec<_>>(), method)
}

pub(crate) fn for_route(
    traffic: &ir::TrafficPolicy,
    clusters: &[RouteCluster<'_>],
    method: &str,
) -> RequestLimits {
    let describe = |time: Duration| time.nonzero().map(format_duration);
    let timeout = |time: &Option<Sourced<Duration>>| describe(time.as_ref()?.value);
    let connect_timeout = clusters
        .iter()
        .map(|(cluster, _)| cluster.timeouts.connect.value)
        .max();
    let mut limits = RequestLimits {
        request_timeout: timeout(&traffic.request_timeout),
        stream_idle_timeout: timeout(&traffic.stream_idle_timeout),
        connect_timeout: connect_timeout.and_then(describe),
        rate: traffic.rate_limit.as_ref().map(describe_rate_limit),
        faults: traffic.fault.as_ref().map(describe_faults),
        upstream: traffic_policies::upstream(traffic, clusters),
        set_by: traffic_policies::set_by(traffic, clusters),
        ..RequestLimits::default()
    };
    let is_retriable = |retry: &&Retry| {
        // Whether a request matches `request_headers` is not evaluated.
        retry.methods.is_empty()
            || !retry.options.request_headers.is_empty()
            || retry.methods.iter().any(|listed| listed == method)
    };
    if let Some(retry) = traffic.retry.as_ref().filter(is_retriable) {
        limits.retries = retry.retries.unwrap_or(1);
        limits.retry_on.clone_from(&retry.retry_on);
        if retry.safe_methods && Retry::SAFE_METHODS.contains(&method) {
            limits
                .retry_on
                .push(Retry::SAFE_METHOD_CONDITION.to_owned());
        }
        if Retry::IDEMPOTENT_METHODS.contains(&method) {
            limits
                .retry_on
                .extend_from_slice(&retry.options.idempotent_retry_on);
        }
        limits.per_try_timeout = retry.per_try_timeout.and_then(describe);
    }
    limits
}

fn describe_rate_limit(limit: &ir::RateLimit) -> String {
    format!(
        "{} requests per {} for this route on each proxy, shared by all clients, then status {} ({})",
        limit.requests,
        format_duration(limit.interval),
        limit.status.unwrap_or(429),
        limit.source.resource
    )
}

pub(crate) fn describe_faults(faults: &ir::FaultInjection) -> String {
    let delay = faults.delay.map(|fault| {
        format!(
            "delay {} % by {}",
            fault.percentage.get(),
            format_duration(fault.value)
        )
    });
    let abort = faults.abort.map(|fault| {
        format!(
            "abort {} % with status {}",
            fault.percentage.get(),
            fault.value
        )
    });
    let bandwidth = faults.bandwidth_kbps.map(|fault| {
        let limit = match fault.value {
            kbps if kbps % 1_000 == 0 => format!("{} mbps", kbps / 1_000),
            kbps => format!("{kbps} kbps"),
        };
        format!("throttle {} % to {limit}", fault.percentage.get())
    });
    let parts: Vec<String> = delay.into_iter().chain(abort).chain(bandwidth).collect();
    format!("{} ({})", parts.join(", "), faults.source.resource)
}
