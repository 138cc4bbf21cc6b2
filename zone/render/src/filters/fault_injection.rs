//! Renders injected delays, aborts and bandwidth limits (policies §4.3).

use torii_ir as ir;
use torii_proto::envoy::extensions::filters::common::fault::v3::fault_delay::FaultDelaySecifier;
use torii_proto::envoy::extensions::filters::common::fault::v3::fault_rate_limit::{
    FixedLimit, LimitType,
};
use torii_proto::envoy::extensions::filters::common::fault::v3::{FaultDelay, FaultRateLimit};
use torii_proto::envoy::extensions::filters::http::fault::v3::fault_abort::ErrorType;
use torii_proto::envoy::extensions::filters::http::fault::v3::{FaultAbort, HttpFault};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType;

use crate::{fractional_percent, wire};

/// Name of the HTTP filter, and the key of its per-route configuration.
pub const FILTER: &str = "envoy.filters.http.fault";

/// Returns the name of the filter for the faults at `index`. A filter has only one configuration, so
/// each entry of a list needs its own.
pub fn filter_name(index: usize) -> String {
    match index {
        0 => FILTER.to_owned(),
        _ => format!("{FILTER}.{}", index + 1),
    }
}

/// Builds the HTTP filter, which goes before the router. It is disabled on routes without faults.
pub fn filter() -> HttpFilter {
    HttpFilter {
        name: FILTER.to_owned(),
        config_type: Some(ConfigType::TypedConfig(wire::any(&HttpFault::default()))),
        disabled: true,
        ..HttpFilter::default()
    }
}

/// Builds the filters for the second and later faults of a virtual host.
pub(crate) fn extra_filters(count: usize) -> impl Iterator<Item = HttpFilter> {
    (1..=count).map(|index| HttpFilter {
        name: filter_name(index),
        disabled: false,
        ..filter()
    })
}

/// Builds the configuration of the filter, for a route or for a sidecar's inbound.
pub fn config(faults: &ir::FaultInjection) -> HttpFault {
    let fraction = |percentage| Some(fractional_percent::from_percentage(percentage));
    HttpFault {
        delay: faults.delay.map(|delay| FaultDelay {
            percentage: fraction(delay.percentage),
            fault_delay_secifier: Some(FaultDelaySecifier::FixedDelay(wire::duration(delay.value))),
        }),
        abort: faults.abort.map(|abort| FaultAbort {
            percentage: fraction(abort.percentage),
            error_type: Some(ErrorType::HttpStatus(abort.value)),
            ..FaultAbort::default()
        }),
        response_rate_limit: faults.bandwidth_kbps.map(|bandwidth| FaultRateLimit {
            percentage: fraction(bandwidth.percentage),
            limit_type: Some(LimitType::FixedLimit(FixedLimit {
                limit_kbps: bandwidth.value.into(),
            })),
        }),
        ..HttpFault::default()
    }
}
