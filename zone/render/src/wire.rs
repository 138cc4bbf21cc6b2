//! Protobuf encoding helpers for deterministic output and for message fragments that are encoded
//! once and reused.
//!
//! The generated map types are unordered, so a map with more than one key is encoded here in key
//! order. Protobuf fields can appear in any order, so a field can be added to an encoded message by
//! appending it.

mod fields;
pub mod tag;
pub(crate) mod view;

use std::collections::BTreeMap;

use ipnet::IpNet;
use prost::encoding::{WireType, encode_key, encode_varint};
use prost::{Message, Name};
use torii_proto::envoy::config::core::v3::data_source::Specifier;

use torii_proto::envoy::config::core::v3::address::Address as AddressKind;
use torii_proto::envoy::config::core::v3::config_source::ConfigSourceSpecifier;
use torii_proto::envoy::config::core::v3::socket_address::PortSpecifier;
use torii_proto::envoy::config::core::v3::{
    Address, AggregatedConfigSource, ApiVersion, CidrRange, ConfigSource, DataSource,
    ExtensionConfigSource, SocketAddress, TypedExtensionConfig,
};
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{Any, Duration, UInt32Value, Value};

pub(crate) use fields::rewrite_fields;

/// Appends an encoded message as field `tag`.
pub fn append(buffer: &mut Vec<u8>, tag: u32, body: &[u8]) {
    append_header(buffer, tag, body.len());
    buffer.extend_from_slice(body);
}

/// Appends the key and length prefix of field `tag`. The caller must then append `length` bytes.
pub(crate) fn append_header(buffer: &mut Vec<u8>, tag: u32, length: usize) {
    encode_key(tag, WireType::LengthDelimited, buffer);
    encode_varint(length as u64, buffer);
}

/// Encodes a `google.protobuf.Struct`, whose field 1 is `map<string, Value>`.
pub fn encode_struct(fields: &BTreeMap<&str, Kind>) -> Vec<u8> {
    let values = fields.iter().map(|(key, kind)| {
        let value = Value {
            kind: Some(kind.clone()),
        };
        (*key, value.encode_to_vec())
    });
    encode_map(tag::structure::FIELDS, values)
}

/// Encodes a `map<string, message>` as field `tag`. The caller must pass the entries in key order.
pub fn encode_map<'a>(tag: u32, entries: impl IntoIterator<Item = (&'a str, Vec<u8>)>) -> Vec<u8> {
    let mut buffer = Vec::new();
    for (key, value) in entries {
        let mut entry = Vec::with_capacity(key.len() + value.len() + 8);
        append(&mut entry, 1, key.as_bytes());
        append(&mut entry, 2, &value);
        append(&mut buffer, tag, &entry);
    }
    buffer
}

/// Packs a message into an `Any`.
pub fn any<M: Message + Name>(message: &M) -> Any {
    Any {
        type_url: M::type_url(),
        value: message.encode_to_vec(),
    }
}

/// Builds a TCP socket address.
pub fn address(host: &str, port: u32) -> Address {
    Address {
        address: Some(AddressKind::SocketAddress(SocketAddress {
            address: host.to_owned(),
            port_specifier: Some(PortSpecifier::PortValue(port)),
            ..SocketAddress::default()
        })),
    }
}

/// Returns a config source that uses the ADS stream.
pub fn ads() -> ConfigSource {
    ConfigSource {
        resource_api_version: ApiVersion::V3 as i32,
        config_source_specifier: Some(
            ConfigSourceSpecifier::Ads(AggregatedConfigSource::default()),
        ),
        ..ConfigSource::default()
    }
}

/// Returns a config source for ECDS resources of this type on the ADS stream.
pub(crate) fn ecds_source(type_url: String) -> ExtensionConfigSource {
    ExtensionConfigSource {
        config_source: Some(ads()),
        type_urls: vec![type_url],
        ..ExtensionConfigSource::default()
    }
}

/// Names a message as an extension.
pub(crate) fn extension<M: Message + Name>(name: &str, message: &M) -> TypedExtensionConfig {
    TypedExtensionConfig {
        name: name.to_owned(),
        typed_config: Some(any(message)),
    }
}

/// Builds a data source that holds `text`.
pub(crate) fn inline(text: &str) -> Option<DataSource> {
    Some(DataSource {
        specifier: Some(Specifier::InlineString(text.to_owned())),
        ..DataSource::default()
    })
}

/// Converts address ranges. Each IPv4 range is followed by its IPv4-mapped form, which a proxy can
/// write into `X-Forwarded-For`.
pub(crate) fn cidr_ranges<'a>(ranges: impl IntoIterator<Item = &'a IpNet>) -> Vec<CidrRange> {
    let forms = ranges.into_iter().flat_map(|range| {
        let mapped = match range {
            IpNet::V4(range) => Some((
                range.addr().to_ipv6_mapped().to_string(),
                range.prefix_len() + 96,
            )),
            IpNet::V6(_) => None,
        };
        [(range.addr().to_string(), range.prefix_len())]
            .into_iter()
            .chain(mapped)
    });
    let unique: std::collections::BTreeSet<_> = forms.collect();
    unique
        .into_iter()
        .map(|(address_prefix, length)| CidrRange {
            address_prefix,
            prefix_len: uint32(length.into()),
        })
        .collect()
}

/// Converts milliseconds to a protobuf `Duration`.
pub fn millis(millis: u32) -> Option<Duration> {
    #[expect(clippy::cast_possible_wrap, reason = "the value is below 1e9")]
    Some(Duration {
        seconds: i64::from(millis / 1000),
        nanos: ((millis % 1000) * 1_000_000) as i32,
    })
}

/// Converts a duration of the IR to a protobuf `Duration`.
pub fn duration(duration: torii_ir::Duration) -> Duration {
    let (seconds, nanos) = duration.seconds_and_nanos();
    Duration { seconds, nanos }
}

/// Converts an optional timeout.
pub fn timeout(time: Option<&torii_ir::Sourced<torii_ir::Duration>>) -> Option<Duration> {
    time.map(|time| duration(time.value))
}

/// Wraps a value for an optional `UInt32Value` field.
pub fn uint32(value: u32) -> Option<UInt32Value> {
    Some(UInt32Value { value })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use prost::Message as _;

    use torii_proto::envoy::config::core::v3::Metadata;
    use torii_proto::envoy::google::protobuf::Struct;
    use torii_proto::envoy::google::protobuf::value::Kind;

    use super::{encode_map, encode_struct, millis};

    #[test]
    fn encoded_struct_round_trips() {
        let fields = BTreeMap::from([
            ("b", Kind::NumberValue(2.0)),
            ("a", Kind::StringValue("x".to_owned())),
        ]);
        let decoded = Struct::decode(&*encode_struct(&fields)).unwrap();
        assert_eq!(decoded.fields.len(), 2);
        assert_eq!(
            decoded.fields["a"].kind,
            Some(Kind::StringValue("x".to_owned()))
        );
        assert_eq!(decoded.fields["b"].kind, Some(Kind::NumberValue(2.0)));
    }

    #[test]
    fn encoded_map_round_trips() {
        let bytes = encode_map(1, [("x", Vec::new()), ("y", Vec::new())]);
        let decoded = Metadata::decode(&*bytes).unwrap();
        assert_eq!(decoded.filter_metadata.len(), 2);
    }

    #[test]
    fn millis_converts_to_seconds_and_nanos() {
        assert_eq!(millis(500).unwrap().nanos, 500_000_000);
        assert_eq!(millis(5_000).unwrap().seconds, 5);
    }
}
