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

use crate::filters::{Activation, Configs, FilterKind, enabled_filter};
use crate::{fractional_percent, wire};

/// Name of the HTTP filter, and the key of its per-route configuration.
pub const FILTER: &str = "envoy.filters.http.fault";

pub(super) const KIND: FilterKind = FilterKind {
    name: FILTER,
    is_extra_name: |name| name.starts_with(FILTER),
    activation: Activation::DisabledByDefault(filter),
    for_chain,
    for_host,
    for_route,
    covers_unmatched_requests: true,
    keeps_state: false,
};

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
        disabled: true,
        ..enabled_filter(FILTER, wire::any(&HttpFault::default()))
    }
}

/// The second and later faults of a virtual host each have a further filter.
fn for_chain(_: &ir::Gateway, chain: &ir::Chain) -> Vec<HttpFilter> {
    let extra = (1..=chain.extra_fault_filters)
        .map(|index| enabled_filter(&filter_name(index), wire::any(&HttpFault::default())));
    [filter()].into_iter().chain(extra).collect()
}

fn for_host(host: &ir::VirtualHost) -> Configs {
    host.faults
        .iter()
        .enumerate()
        .map(|(index, faults)| (filter_name(index), wire::any(&config(faults))))
        .collect()
}

fn for_route(route: &ir::Route, _: &ir::VirtualHost) -> Configs {
    let faults = route.traffic().and_then(|traffic| traffic.fault.as_ref());
    faults
        .map(|faults| (FILTER.to_owned(), wire::any(&config(faults))))
        .into_iter()
        .collect()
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
