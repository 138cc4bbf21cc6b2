//! A route configuration whose limits are counted by filters of the listener.

use bytes::Bytes;
use prost::Message as _;

use torii_proto::envoy::config::core::v3::Metadata;
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::google::protobuf::value::Kind;

use crate::ecds::rate_limit::{BUCKET, RateLimitFilters};
use crate::gateway::route::{ROUTES, TYPED_PER_FILTER_CONFIG, VIRTUAL_HOSTS};
use crate::policy::rate_limit::{FILTER, POLICY};
use crate::resource::{XdsResource, XdsResourceVersion};
use crate::{filter_config, wire};

/// `VirtualHost.name`
const NAME: u32 = 1;
/// `Route.match`
const MATCH: u32 = 1;
/// `Route.metadata`
const METADATA: u32 = 4;
/// `Metadata.filter_metadata`
const FILTER_METADATA: u32 = 1;

/// The same route configuration; none when nothing differs.
pub(super) fn counted(part: &XdsResource, counters: &RateLimitFilters) -> Option<XdsResource> {
    if counters.is_empty() {
        return None;
    }
    let body = wire::edited(&part.body, &[VIRTUAL_HOSTS], |host| {
        let mut fields = wire::fields(host);
        let name = fields.find(|field| field.tag == NAME)?.content;
        wire::edited(host, &[ROUTES], |route| limited(&name, route, counters))
    })?;
    let body = Bytes::from(body);
    Some(XdsResource {
        version: XdsResourceVersion::of(&body),
        body,
        ..part.clone()
    })
}

/// A route that names its bucket; none when it has no limit, or one that nobody else counts.
fn limited(host: &[u8], route: &Bytes, counters: &RateLimitFilters) -> Option<Vec<u8>> {
    let mut matching = Bytes::new();
    let mut metadata = Metadata::default();
    let mut own = None;
    let mut written = Vec::with_capacity(route.len());
    for field in wire::fields(route) {
        match field.tag {
            MATCH => matching = field.content,
            METADATA => metadata = Metadata::decode(field.content).ok()?,
            TYPED_PER_FILTER_CONFIG => {
                let (name, config) = entry(&field.content);
                if *name == *FILTER.as_bytes() {
                    own = Some(Any::decode(config).ok()?);
                    continue;
                }
            }
            _ => {}
        }
        written.extend_from_slice(&field.whole);
    }
    let said = metadata.filter_metadata.get(FILTER)?.fields.get(POLICY)?;
    let Some(Kind::StringValue(policy)) = &said.kind else {
        return None;
    };
    let filter = counters.filter(policy, &own?)?;
    // Where requests go and what is done to them changes; which ones they are is what they are counted by.
    let host = String::from_utf8_lossy(host);
    let bucket = format!("{host} {}", XdsResourceVersion::of(&matching));
    let names = [(BUCKET, bucket), (POLICY, policy.clone())];
    let names = names.map(|(key, value)| (key, Kind::StringValue(value)));
    let names = wire::structure(&names.into());
    // Comes after what is there, and so in its place.
    let names = wire::map(FILTER_METADATA, [(FILTER, names)]);
    wire::append(&mut written, METADATA, &names);
    let switches = [
        (FILTER, filter_config::off().encode_to_vec()),
        (&*filter, filter_config::on().encode_to_vec()),
    ];
    written.extend(wire::map(TYPED_PER_FILTER_CONFIG, switches));
    Some(written)
}

/// Key and value of a map's encoded entry.
fn entry(entry: &Bytes) -> (Bytes, Bytes) {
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
