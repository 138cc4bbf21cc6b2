//! Builds Envoy's `FilterConfig`, which enables or disables any HTTP filter for a route.

use prost::encoding;

use crate::wire::tag;
use torii_proto::envoy::google::protobuf::Any;

/// Returns a configuration that disables a filter.
pub(crate) fn disabled() -> Any {
    let mut value = Vec::new();
    encoding::bool::encode(tag::filter_config::DISABLED, &true, &mut value);
    to_any(value)
}

/// Returns a configuration that enables a filter that is disabled by default. The `config` field
/// must be present but empty.
pub(crate) fn enabled() -> Any {
    let mut value = Vec::new();
    encoding::message::encode(tag::filter_config::CONFIG, &Any::default(), &mut value);
    to_any(value)
}

fn to_any(value: Vec<u8>) -> Any {
    Any {
        type_url: "type.googleapis.com/envoy.config.route.v3.FilterConfig".to_owned(),
        value,
    }
}
