//! Rewrites a route configuration so that the listener's ECDS filters enforce its rate limits.

use bytes::Bytes;
use prost::Message as _;

use torii_proto::envoy::config::core::v3::Metadata;
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::google::protobuf::value::Kind;

use crate::ecds::rate_limit::{BUCKET_KEY, RateLimitFilters};
use crate::filters::rate_limit::{FILTER, POLICY_KEY};
use crate::gateway::route::{ROUTES, TYPED_PER_FILTER_CONFIG};
use crate::resource::XdsResourceVersion;
use crate::{filter_config, wire};

/// Field number of `VirtualHost.name`.
const NAME_FIELD: u32 = 1;
/// Field number of `Route.match`.
const MATCH_FIELD: u32 = 1;
/// Field number of `Route.metadata`.
const METADATA_FIELD: u32 = 4;
/// Field number of `Metadata.filter_metadata`.
const FILTER_METADATA_FIELD: u32 = 1;

/// Returns the converted virtual host, or `None` if nothing changes.
pub(super) fn convert_host(host: &Bytes, rate_limits: &RateLimitFilters) -> Option<Vec<u8>> {
    let mut fields = wire::fields(host);
    let name = fields.find(|field| field.tag == NAME_FIELD)?.content;
    wire::rewrite_fields(host, &[ROUTES], |route| {
        convert_route(&name, route, rate_limits)
    })
}

/// Replaces a route's inline token bucket with a reference to a named bucket. Returns `None` if the
/// route has no rate limit or no filter is assigned to it.
fn convert_route(host: &[u8], route: &Bytes, rate_limits: &RateLimitFilters) -> Option<Vec<u8>> {
    let mut route_match = Bytes::new();
    let mut metadata = Metadata::default();
    let mut inline_limit = None;
    let mut encoded = Vec::with_capacity(route.len());
    for field in wire::fields(route) {
        match field.tag {
            MATCH_FIELD => route_match = field.content,
            METADATA_FIELD => metadata = Metadata::decode(field.content).ok()?,
            TYPED_PER_FILTER_CONFIG => {
                let (name, config) = decode_map_entry(&field.content);
                if *name == *FILTER.as_bytes() {
                    inline_limit = Some(Any::decode(config).ok()?);
                    continue;
                }
            }
            _ => {}
        }
        encoded.extend_from_slice(field.raw);
    }
    let policy_value = metadata
        .filter_metadata
        .get(FILTER)?
        .fields
        .get(POLICY_KEY)?;
    let Some(Kind::StringValue(policy)) = &policy_value.kind else {
        return None;
    };
    let filter = rate_limits.filter_for_route(policy, &inline_limit?)?;
    // The bucket name depends only on the host and the match, so the bucket survives changes to the
    // route's destination and actions.
    let host = String::from_utf8_lossy(host);
    let bucket = format!("{host} {}", XdsResourceVersion::from_body(&route_match));
    let bucket_metadata = [(BUCKET_KEY, bucket), (POLICY_KEY, policy.clone())];
    let bucket_metadata = bucket_metadata.map(|(key, value)| (key, Kind::StringValue(value)));
    let bucket_metadata = wire::encode_struct(&bucket_metadata.into());
    // Protobuf keeps the last map entry for a key, so this replaces the existing one.
    let bucket_metadata = wire::encode_map(FILTER_METADATA_FIELD, [(FILTER, bucket_metadata)]);
    wire::append(&mut encoded, METADATA_FIELD, &bucket_metadata);
    let overrides = [
        (FILTER, filter_config::disabled().encode_to_vec()),
        (&*filter, filter_config::enabled().encode_to_vec()),
    ];
    encoded.extend(wire::encode_map(TYPED_PER_FILTER_CONFIG, overrides));
    Some(encoded)
}

/// Returns the key and value of an encoded map entry.
fn decode_map_entry(entry: &Bytes) -> (Bytes, Bytes) {
    let (mut key, mut value) = (Bytes::new(), Bytes::new());
    for field in wire::fields(entry) {
        match field.tag {
            1 => key = field.content,
            2 => value = field.content,
            _ => {}
        }
    }
    (key, value)
}
