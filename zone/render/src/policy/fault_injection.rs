//! Translates a FaultInjection policy into per-route delays, aborts and bandwidth limits
//! (policies §4.3).
//!
//! Kuma renders nothing for this policy on gateways, although its documentation says that it does.
//! Torii configures faults per route. Unlike on sidecars there is no header matcher, because the
//! source was already matched during policy selection.

use torii_proto::envoy::extensions::filters::common::fault::v3::fault_delay::FaultDelaySecifier;
use torii_proto::envoy::extensions::filters::common::fault::v3::fault_rate_limit::{
    FixedLimit, LimitType,
};
use torii_proto::envoy::extensions::filters::common::fault::v3::{FaultDelay, FaultRateLimit};
use torii_proto::envoy::extensions::filters::http::fault::v3::fault_abort::ErrorType;
use torii_proto::envoy::extensions::filters::http::fault::v3::{FaultAbort, HttpFault};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType;
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::r#type::v3::FractionalPercent;
use torii_proto::kuma::mesh::v1alpha1::FaultInjection;
use torii_proto::kuma::mesh::v1alpha1::fault_injection::conf::{Abort, Delay, ResponseBandwidth};
use torii_resource::kinds;

use crate::policy::duration;
use crate::{fractional_percent, wire};

/// Name of the HTTP filter, and the key of its per-route configuration.
pub(crate) const FILTER: &str = "envoy.filters.http.fault";

/// About 4 TiB/s. Envoy multiplies the limit by 1024 without an overflow check.
const MAX_KBPS: u64 = u32::MAX as u64;

/// Builds the HTTP filter, which goes before the router. It has no effect on routes without faults.
pub(crate) fn filter() -> HttpFilter {
    HttpFilter {
        name: FILTER.to_owned(),
        config_type: Some(ConfigType::TypedConfig(wire::any(&HttpFault::default()))),
        ..HttpFilter::default()
    }
}

/// Builds the per-route filter configuration. Returns `None` if the policy never injects a fault.
///
/// # Errors
/// See [`faults`].
pub(crate) fn per_route(spec: &FaultInjection) -> Result<Option<Any>, String> {
    Ok(faults(spec)?.as_ref().map(wire::any))
}

/// Converts the faults of a policy. Returns `None` if the policy never injects a fault.
///
/// # Errors
/// Returns the field and reason if Envoy would reject a fault. The policy's other faults are then
/// not injected either, because a partial experiment could be mistaken for the complete one.
pub(crate) fn faults(spec: &FaultInjection) -> Result<Option<HttpFault>, String> {
    let Some(conf) = &spec.conf else {
        return Ok(None);
    };
    let faults = HttpFault {
        delay: conf
            .delay
            .as_ref()
            .map(convert_delay)
            .transpose()?
            .flatten(),
        abort: conf
            .abort
            .as_ref()
            .map(convert_abort)
            .transpose()?
            .flatten(),
        response_rate_limit: conf
            .response_bandwidth
            .as_ref()
            .map(convert_bandwidth)
            .transpose()?
            .flatten(),
        ..HttpFault::default()
    };
    Ok((faults != HttpFault::default()).then_some(faults))
}

fn convert_delay(delay: &Delay) -> Result<Option<FaultDelay>, String> {
    let Some(value) = duration::positive(delay.value) else {
        return Err("conf.delay.value: must be between 1ms and 292 years".to_owned());
    };
    Ok(probability(delay.percentage).map(|fraction| FaultDelay {
        percentage: Some(fraction),
        fault_delay_secifier: Some(FaultDelaySecifier::FixedDelay(value)),
    }))
}

fn convert_abort(abort: &Abort) -> Result<Option<FaultAbort>, String> {
    let Some(status) = abort
        .http_status
        .filter(|status| (200..600).contains(status))
    else {
        return Err("conf.abort.httpStatus: must be between 200 and 599".to_owned());
    };
    Ok(probability(abort.percentage).map(|fraction| FaultAbort {
        percentage: Some(fraction),
        error_type: Some(ErrorType::HttpStatus(status)),
        ..FaultAbort::default()
    }))
}

fn convert_bandwidth(bandwidth: &ResponseBandwidth) -> Result<Option<FaultRateLimit>, String> {
    let limit = bandwidth.limit.as_deref().unwrap_or_default();
    let Some(kbps) = kinds::FaultInjection::parse_kbps(limit).filter(|kbps| *kbps > 0) else {
        return Err(
            "conf.responseBandwidth.limit: must be a positive integer followed by kbps, mbps or gbps, e.g. 50 mbps"
                .to_owned(),
        );
    };
    Ok(
        probability(bandwidth.percentage).map(|fraction| FaultRateLimit {
            percentage: Some(fraction),
            limit_type: Some(LimitType::FixedLimit(FixedLimit {
                limit_kbps: kbps.min(MAX_KBPS),
            })),
        }),
    )
}

/// Converts a percentage. Returns `None` if the fault never occurs.
fn probability(percentage: Option<f64>) -> Option<FractionalPercent> {
    fractional_percent::from_percentage(percentage?)
}

#[cfg(test)]
mod tests;
