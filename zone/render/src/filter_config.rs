//! Builds Envoy's `FilterConfig`, which enables or disables any HTTP filter for a route.

use prost::encoding;

use torii_proto::envoy::google::protobuf::Any;

/// Field number of `FilterConfig.config`.
const CONFIG_FIELD: u32 = 1;
/// Field number of `FilterConfig.disabled`.
const DISABLED_FIELD: u32 = 3;

/// Returns a configuration that disables a filter.
pub(crate) fn disabled() -> Any {
    let mut value = Vec::new();
    encoding::bool::encode(DISABLED_FIELD, &true, &mut value);
    to_any(value)
}

/// Returns a configuration that enables a filter that is disabled by default. The `config` field
/// must be present but empty.
pub(crate) fn enabled() -> Any {
    let mut value = Vec::new();
    encoding::message::encode(CONFIG_FIELD, &Any::default(), &mut value);
    to_any(value)
}

fn to_any(value: Vec<u8>) -> Any {
    Any {
        type_url: "type.googleapis.com/envoy.config.route.v3.FilterConfig".to_owned(),
        value,
    }
}
