//! Renders the token bucket of a route (gateway-xds §6.5).
//!
//! Envoy resets a per-route bucket whenever the route configuration changes. The `ecds` module
//! decides where the bucket is finally configured.

use prost::Message as _;

use torii_ir as ir;
use torii_proto::envoy::config::core::v3::{Metadata, RuntimeFractionalPercent};
use torii_proto::envoy::config::listener::v3::Filter;
use torii_proto::envoy::config::listener::v3::filter::ConfigType as FilterConfig;
use torii_proto::envoy::extensions::filters::http::local_ratelimit::v3::LocalRateLimit;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{Any, Struct, Value};
use torii_proto::envoy::r#type::v3::fractional_percent::DenominatorType;
use torii_proto::envoy::r#type::v3::{FractionalPercent, HttpStatus, TokenBucket};

use crate::filters::{Activation, Configs, FilterKind, enabled_filter};
use crate::wire::tag;
use crate::{header, wire};

/// Name of the HTTP filter, and the key of its per-route configuration.
pub const FILTER: &str = "envoy.filters.http.local_ratelimit";
/// Key for the RateLimit policy's name in a route's metadata, in the filter's namespace.
pub(crate) const POLICY_KEY: &str = "policy";
/// Number of ECDS filters per listener. Changing it replaces every listener. Envoy's NACK
/// prints the whole listener before the reason and is truncated at 4 KiB, so with eight filters the
/// reason would be cut off.
pub(crate) const ECDS_FILTER_COUNT: usize = 4;

pub(super) const KIND: FilterKind = FilterKind {
    name: FILTER,
    is_extra_name: |name| ecds_filter_names().any(|filter| filter == name),
    activation: Activation::DisabledByDefault(filter),
    for_chain: |_, _| vec![filter()],
    for_host: |_| Vec::new(),
    for_route,
    covers_unmatched_requests: false,
    keeps_state: true,
};

/// Returns the names of the filters that the `ecds` module adds after this one, in order.
pub(crate) fn ecds_filter_names() -> impl Iterator<Item = String> {
    (0..ECDS_FILTER_COUNT).map(ecds_filter_name)
}

/// Returns the name of the ECDS filter with this index.
pub(crate) fn ecds_filter_name(index: usize) -> String {
    format!("rate-limit-{}", index + 1)
}

/// Builds the HTTP filter. It is disabled except on routes that configure a token bucket.
pub fn filter() -> HttpFilter {
    let config = LocalRateLimit {
        stat_prefix: "rate_limit".to_owned(),
        ..LocalRateLimit::default()
    };
    HttpFilter {
        disabled: true,
        ..enabled_filter(FILTER, wire::any(&config))
    }
}

fn for_route(route: &ir::Route, _: &ir::VirtualHost) -> Configs {
    let limit = route
        .traffic()
        .and_then(|traffic| traffic.rate_limit.as_ref());
    limit
        .map(|limit| (FILTER.to_owned(), wire::any(&config(limit))))
        .into_iter()
        .collect()
}

/// Returns route metadata with the name of the RateLimit policy, for the `ecds` module and for
/// readers of a config dump.
pub(crate) fn route_metadata(policy: &str) -> Metadata {
    let name = Value {
        kind: Some(Kind::StringValue(policy.to_owned())),
    };
    let policy = Struct {
        fields: [(POLICY_KEY.to_owned(), name)].into(),
    };
    Metadata {
        filter_metadata: [(FILTER.to_owned(), policy)].into(),
        ..Metadata::default()
    }
}

/// Builds the per-route filter configuration.
pub fn config(limit: &ir::RateLimit) -> LocalRateLimit {
    LocalRateLimit {
        stat_prefix: "rate_limit".to_owned(),
        status: limit.status.map(|code| HttpStatus { code: code.into() }),
        token_bucket: Some(TokenBucket {
            max_tokens: limit.requests,
            tokens_per_fill: wire::uint32(limit.requests),
            fill_interval: Some(wire::duration(limit.interval)),
        }),
        // Otherwise gRPC calls would get UNAVAILABLE, which clients retry immediately.
        rate_limited_as_resource_exhausted: true,
        filter_enabled: Some(always("local_rate_limit_enabled")),
        filter_enforced: Some(always("local_rate_limit_enforced")),
        response_headers_to_add: header::options(&limit.headers),
        ..LocalRateLimit::default()
    }
}

/// Builds the network filter that closes connections over the limit.
pub fn connection_filter(limit: &ir::ConnectionRate) -> Filter {
    const MESSAGE: &str = "envoy.extensions.filters.network.local_ratelimit.v3.LocalRateLimit";
    let bucket = TokenBucket {
        max_tokens: limit.connections,
        tokens_per_fill: wire::uint32(limit.connections),
        fill_interval: Some(wire::duration(limit.interval)),
    };
    let mut value = Vec::new();
    wire::append(
        &mut value,
        tag::local_rate_limit::STAT_PREFIX,
        b"tcp_rate_limit",
    );
    wire::append(
        &mut value,
        tag::local_rate_limit::TOKEN_BUCKET,
        &bucket.encode_to_vec(),
    );
    let type_url = format!("type.googleapis.com/{MESSAGE}");
    Filter {
        // Kuma's name for the filter, which patches may match.
        name: MESSAGE.to_owned(),
        config_type: Some(FilterConfig::TypedConfig(Any { type_url, value })),
    }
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
