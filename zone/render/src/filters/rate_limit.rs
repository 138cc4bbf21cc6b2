//! Renders the token bucket of a route (gateway-xds §6.5).
//!
//! Envoy resets a per-route bucket whenever the route configuration changes. The `ecds` module
//! decides where the bucket is finally configured.

use prost::Message as _;

use torii_ir as ir;
use torii_proto::envoy::config::core::v3::RuntimeFractionalPercent;
use torii_proto::envoy::config::listener::v3::Filter;
use torii_proto::envoy::config::listener::v3::filter::ConfigType as FilterConfig;
use torii_proto::envoy::extensions::filters::http::local_ratelimit::v3::LocalRateLimit;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType;
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::r#type::v3::fractional_percent::DenominatorType;
use torii_proto::envoy::r#type::v3::{FractionalPercent, HttpStatus, TokenBucket};

use crate::{header, wire};

/// Name of the HTTP filter, and the key of its per-route configuration.
pub const FILTER: &str = "envoy.filters.http.local_ratelimit";
/// Key for the RateLimit policy's name in a route's metadata, in the filter's namespace.
pub(crate) const POLICY_KEY: &str = "policy";

/// Builds the HTTP filter. It is disabled except on routes that configure a token bucket.
pub fn filter() -> HttpFilter {
    let config = LocalRateLimit {
        stat_prefix: "rate_limit".to_owned(),
        ..LocalRateLimit::default()
    };
    HttpFilter {
        name: FILTER.to_owned(),
        config_type: Some(ConfigType::TypedConfig(wire::any(&config))),
        disabled: true,
        ..HttpFilter::default()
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
    // The fields `stat_prefix` and `token_bucket`.
    let mut value = Vec::new();
    wire::append(&mut value, 1, b"tcp_rate_limit");
    wire::append(&mut value, 2, &bucket.encode_to_vec());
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
