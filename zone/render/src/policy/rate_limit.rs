//! Translates a RateLimit policy into a route's token bucket (policies §4.6, gateway-xds §6.5).
//!
//! Envoy resets a per-route bucket whenever the route configuration changes. The `ecds` module
//! decides where the bucket is finally configured.

use torii_proto::envoy::config::core::v3::RuntimeFractionalPercent;
use torii_proto::envoy::extensions::filters::http::local_ratelimit::v3::LocalRateLimit;
use torii_proto::envoy::google::protobuf::{Any, Duration};
use torii_proto::envoy::r#type::v3::fractional_percent::DenominatorType;
use torii_proto::envoy::r#type::v3::{FractionalPercent, HttpStatus, StatusCode, TokenBucket};
use torii_proto::kuma::mesh::v1alpha1::RateLimit;
use torii_proto::kuma::mesh::v1alpha1::rate_limit::conf::Http;
use torii_proto::kuma::mesh::v1alpha1::rate_limit::conf::http::OnRateLimit;

use crate::policy::{duration, header};
use crate::wire;

/// Name of the HTTP filter, and the key of its per-route configuration.
pub(crate) const FILTER: &str = "envoy.filters.http.local_ratelimit";
/// Key for the RateLimit policy's name in a route's metadata, in the filter's namespace.
pub(crate) const POLICY_KEY: &str = "policy";

/// Shortest fill interval that Envoy accepts (gateway-xds §11.2).
const MIN_INTERVAL: Duration = Duration {
    seconds: 0,
    nanos: 50_000_000,
};
/// Maximum number of headers that Envoy adds to a rate-limited response.
const MAX_HEADERS: usize = 10;

/// Builds the per-route filter configuration. Returns `None` if the policy has no HTTP limit.
///
/// # Errors
/// Returns the field and reason if Envoy would reject the bucket. The bucket is not adjusted,
/// because that would allow a different request rate than the policy specifies. An invalid status
/// or header affects only the response, so it is omitted instead.
pub(crate) fn per_route(spec: &RateLimit) -> Result<Option<Any>, String> {
    Ok(limit(spec)?.map(|limit| wire::any(&limit)))
}

/// Like [`per_route`], but returns the message instead of an `Any`.
///
/// # Errors
/// See [`per_route`].
pub(crate) fn limit(spec: &RateLimit) -> Result<Option<LocalRateLimit>, String> {
    let Some(http) = spec.conf.as_ref().and_then(|conf| conf.http.as_ref()) else {
        return Ok(None);
    };
    let on_rate_limit = http.on_rate_limit.as_ref();
    let limit = LocalRateLimit {
        stat_prefix: "rate_limit".to_owned(),
        status: on_rate_limit.and_then(response_status),
        token_bucket: Some(token_bucket(http)?),
        // Otherwise gRPC calls would get UNAVAILABLE, which clients retry immediately.
        rate_limited_as_resource_exhausted: true,
        filter_enabled: Some(always("local_rate_limit_enabled")),
        filter_enforced: Some(always("local_rate_limit_enforced")),
        response_headers_to_add: header::options(
            on_rate_limit
                .into_iter()
                .flat_map(|on_rate_limit| &on_rate_limit.headers)
                .map(|header| {
                    let append = header.append.unwrap_or(false);
                    (header.key.as_str(), header.value.as_str(), append)
                }),
            MAX_HEADERS,
        ),
        ..LocalRateLimit::default()
    };
    Ok(Some(limit))
}

fn token_bucket(http: &Http) -> Result<TokenBucket, String> {
    if http.requests == 0 {
        return Err("conf.http.requests: must be greater than 0".to_owned());
    }
    let interval = duration::positive(http.interval).filter(|interval| {
        (interval.seconds, interval.nanos) >= (MIN_INTERVAL.seconds, MIN_INTERVAL.nanos)
    });
    let Some(interval) = interval else {
        return Err(
            "conf.http.interval: must be between 50ms and 292 years: allow more requests over a longer interval".to_owned(),
        );
    };
    Ok(TokenBucket {
        max_tokens: http.requests,
        tokens_per_fill: wire::uint32(http.requests),
        fill_interval: Some(interval),
    })
}

/// Returns the response status. Returns `None`, which selects Envoy's default of 429, if the status
/// is unset or unknown to Envoy.
fn response_status(on_rate_limit: &OnRateLimit) -> Option<HttpStatus> {
    let code = i32::try_from(on_rate_limit.status?).ok()?;
    let code = StatusCode::try_from(code).ok()?;
    (code != StatusCode::Empty).then_some(HttpStatus { code: code as i32 })
}

/// Returns 100%, which an operator can override with the Envoy runtime key `key`.
fn always(key: &str) -> RuntimeFractionalPercent {
    RuntimeFractionalPercent {
        default_value: Some(FractionalPercent {
            numerator: 100,
            denominator: DenominatorType::Hundred as i32,
        }),
        runtime_key: key.to_owned(),
    }
}

#[cfg(test)]
mod tests;
