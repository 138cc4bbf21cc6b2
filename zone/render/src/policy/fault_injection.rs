//! FaultInjection: delays, errors and slow answers of a route (policies §4.3).
//!
//! Kuma renders nothing on gateways although its documentation says so; here a route has its own faults, without the
//! header matcher of sidecars: the source was decided when the policy was chosen.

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

/// The filter that reads the configuration of a route under this name.
pub(crate) const FILTER: &str = "envoy.filters.http.fault";

/// Some 4 TiB a second. Envoy multiplies the limit by 1024 without looking for an overflow.
const MAX_KBPS: u64 = u32::MAX as u64;

/// The filter of a connection manager, before the router: does nothing where a route has no faults.
pub(crate) fn filter() -> HttpFilter {
    HttpFilter {
        name: FILTER.to_owned(),
        config_type: Some(ConfigType::TypedConfig(wire::any(&HttpFault::default()))),
        ..HttpFilter::default()
    }
}

/// Configuration that a route has for the filter; nothing when no fault ever happens.
///
/// # Errors
/// As [`faults`].
pub(crate) fn per_route(spec: &FaultInjection) -> Result<Option<Any>, String> {
    Ok(faults(spec)?.as_ref().map(wire::any))
}

/// The faults of a policy; nothing when none ever happens.
///
/// # Errors
/// For a fault that Envoy refuses: field and reason. The others of the policy are not injected either, so that nobody
/// takes half of an experiment for the whole.
pub(crate) fn faults(spec: &FaultInjection) -> Result<Option<HttpFault>, String> {
    let Some(conf) = &spec.conf else {
        return Ok(None);
    };
    let faults = HttpFault {
        delay: conf.delay.as_ref().map(delay).transpose()?.flatten(),
        abort: conf.abort.as_ref().map(abort).transpose()?.flatten(),
        response_rate_limit: conf
            .response_bandwidth
            .as_ref()
            .map(bandwidth)
            .transpose()?
            .flatten(),
        ..HttpFault::default()
    };
    Ok((faults != HttpFault::default()).then_some(faults))
}

fn delay(delay: &Delay) -> Result<Option<FaultDelay>, String> {
    let Some(value) = duration::positive(delay.value) else {
        return Err("conf.delay.value: must be from 1ms to 292 years".to_owned());
    };
    Ok(portion(delay.percentage).map(|share| FaultDelay {
        percentage: Some(share),
        fault_delay_secifier: Some(FaultDelaySecifier::FixedDelay(value)),
    }))
}

fn abort(abort: &Abort) -> Result<Option<FaultAbort>, String> {
    let Some(status) = abort
        .http_status
        .filter(|status| (200..600).contains(status))
    else {
        return Err("conf.abort.httpStatus: must be from 200 to 599".to_owned());
    };
    Ok(portion(abort.percentage).map(|share| FaultAbort {
        percentage: Some(share),
        error_type: Some(ErrorType::HttpStatus(status)),
        ..FaultAbort::default()
    }))
}

fn bandwidth(bandwidth: &ResponseBandwidth) -> Result<Option<FaultRateLimit>, String> {
    let limit = bandwidth.limit.as_deref().unwrap_or_default();
    let Some(kbps) = kinds::FaultInjection::kbps(limit).filter(|kbps| *kbps > 0) else {
        return Err(
            "conf.responseBandwidth.limit: must be a whole number above zero and one of kbps, mbps, gbps, \
             e.g. 50 mbps"
                .to_owned(),
        );
    };
    Ok(portion(bandwidth.percentage).map(|share| FaultRateLimit {
        percentage: Some(share),
        limit_type: Some(LimitType::FixedLimit(FixedLimit {
            limit_kbps: kbps.min(MAX_KBPS),
        })),
    }))
}

/// None for a fault that never happens.
fn portion(percentage: Option<f64>) -> Option<FractionalPercent> {
    fractional_percent::of(percentage?)
}

#[cfg(test)]
mod tests;
