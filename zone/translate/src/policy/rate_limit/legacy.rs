//! Translates a RateLimit policy into a route's token bucket (policies §4.6, gateway-xds §6.5).

use torii_ir::{self as ir, Duration};
use torii_resource::kinds::{MeshRateLimit, RateLimit};
use torii_resource::policy::Policy;

use crate::policy::{InvalidField, header_edit, positive_duration, source};

/// Shortest fill interval that Envoy accepts (gateway-xds §11.2).
pub(crate) const MIN_INTERVAL: Duration = Duration::from_millis(50);

/// Translates a policy. Returns `None` if it has no HTTP limit.
///
/// # Errors
/// Returns the field and reason if Envoy would reject the bucket. The bucket is not adjusted,
/// because that would allow a different request rate than the policy specifies. An invalid status
/// or header affects only the response, so it is omitted instead.
pub fn translate(policy: &Policy<RateLimit>) -> Result<Option<ir::RateLimit>, InvalidField> {
    let Some(http) = policy
        .spec
        .conf
        .as_ref()
        .and_then(|conf| conf.http.as_ref())
    else {
        return Ok(None);
    };
    if http.requests == 0 {
        return Err(InvalidField {
            field: "conf.http.requests",
            reason: "must be greater than 0",
        });
    }
    let interval = positive_duration(http.interval).filter(|interval| *interval >= MIN_INTERVAL);
    let Some(interval) = interval else {
        return Err(InvalidField {
            field: "conf.http.interval",
            reason: "must be between 50ms and 292 years: allow more requests over a longer interval",
        });
    };
    let response = http.on_rate_limit.as_ref();
    let headers = response
        .into_iter()
        .flat_map(|response| &response.headers)
        .filter_map(|header| {
            header_edit(&header.key, &header.value, header.append.unwrap_or(false))
        });
    let status = response.and_then(|response| u16::try_from(response.status?).ok());
    Ok(Some(ir::RateLimit {
        source: source(policy, "conf.http"),
        requests: http.requests,
        interval,
        status: status.filter(|status| MeshRateLimit::is_known_status(*status)),
        headers: headers.take(MeshRateLimit::MAX_HEADERS).collect(),
    }))
}
