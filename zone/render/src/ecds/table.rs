//! Rewrites a route configuration so that the listener's ECDS filters enforce its rate limits.

use bytes::Bytes;
use prost::Message as _;

use torii_proto::envoy::config::core::v3::Metadata;
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::google::protobuf::value::Kind;

use crate::ecds::rate_limit::{BUCKET_KEY, RateLimitFilters};
use crate::filters::rate_limit::{FILTER, POLICY_KEY};
use crate::resource::XdsResourceVersion;
use crate::wire::tag;
use crate::wire::view;
use crate::{filter_config, wire};

/// Returns the converted virtual host, or `None` if nothing changes.
pub(super) fn convert_host(host: &Bytes, rate_limits: &RateLimitFilters) -> Option<Vec<u8>> {
    let name = view::values(host, tag::host::NAME).next()?;
    wire::rewrite_fields(host, &[tag::host::ROUTES], |route| {
        convert_route(name, route, rate_limits)
    })
}

/// Replaces a route's inline token bucket with a reference to a named bucket. Returns `None` if the
/// route has no rate limit or no filter is assigned to it.
fn convert_route(host: &[u8], route: &Bytes, rate_limits: &RateLimitFilters) -> Option<Vec<u8>> {
    let mut configs = view::values(route, tag::route::TYPED_PER_FILTER_CONFIG).map(view::map_entry);
    let (_, inline_limit) = configs.find(|(name, _)| *name == FILTER.as_bytes())?;
    let metadata = Metadata::decode(view::value(route, tag::route::METADATA)).ok()?;
    let policy_value = metadata
        .filter_metadata
        .get(FILTER)?
        .fields
        .get(POLICY_KEY)?;
    let Some(Kind::StringValue(policy)) = &policy_value.kind else {
        return None;
    };
    let filter = rate_limits.filter_for_route(policy, &Any::decode(inline_limit).ok()?)?;
    let mut encoded = view::retain(route, |field, entry| {
        field != tag::route::TYPED_PER_FILTER_CONFIG
            || view::map_entry(entry).0 != FILTER.as_bytes()
    });
    let route_match = view::value(route, tag::route::MATCH);
    // The bucket name depends only on the host and the match, so the bucket survives changes to the
    // route's destination and actions.
    let host = String::from_utf8_lossy(host);
    let bucket = format!("{host} {}", XdsResourceVersion::from_body(route_match));
    let bucket_metadata = [(BUCKET_KEY, bucket), (POLICY_KEY, policy.clone())]
        .map(|(key, value)| (key, Kind::StringValue(value)));
    let bucket_metadata = wire::encode_struct(&bucket_metadata.into());
    // Protobuf keeps the last map entry for a key, so this replaces the existing one.
    let bucket_metadata =
        wire::encode_map(tag::metadata::FILTER_METADATA, [(FILTER, bucket_metadata)]);
    wire::append(&mut encoded, tag::route::METADATA, &bucket_metadata);
    let overrides = [
        (FILTER, filter_config::disabled().encode_to_vec()),
        (&*filter, filter_config::enabled().encode_to_vec()),
    ];
    encoded.extend(wire::encode_map(
        tag::route::TYPED_PER_FILTER_CONFIG,
        overrides,
    ));
    Some(encoded)
}
