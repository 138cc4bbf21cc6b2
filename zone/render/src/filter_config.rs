//! Envoy's `FilterConfig`: whether an HTTP filter acts on the requests of a route, whatever it does.

use prost::encoding;

use torii_proto::envoy::google::protobuf::Any;

/// `FilterConfig.config`
const CONFIG: u32 = 1;
/// `FilterConfig.disabled`
const DISABLED: u32 = 3;

/// Switches a filter off.
pub(crate) fn off() -> Any {
    let mut value = Vec::new();
    encoding::bool::encode(DISABLED, &true, &mut value);
    of(value)
}

/// Switches a filter on that is off by itself: a configuration that is there, and empty.
pub(crate) fn on() -> Any {
    let mut value = Vec::new();
    encoding::message::encode(CONFIG, &Any::default(), &mut value);
    of(value)
}

fn of(value: Vec<u8>) -> Any {
    Any {
        type_url: "type.googleapis.com/envoy.config.route.v3.FilterConfig".to_owned(),
        value,
    }
}
