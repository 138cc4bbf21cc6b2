//! Measures routes as they were rendered, so that it needs to know no feature.

use serde_json::Value;
use torii_resource::gateway_api::budget::GatewayCost;
use torii_resource::re2;

use super::cost::{MATCH, TEXT, config, regex};

/// A message in a list, or the configuration of a filter.
const MESSAGE: GatewayCost = config(256);
/// One byte of a generated expression that is longer than a user's may be.
const LONG_PATTERN_BYTE: GatewayCost = regex(32);

/// Returns what a part of Envoy's `RouteConfiguration` costs in its memory. `json` has protobuf's JSON mapping.
pub fn rendered_cost(json: &Value) -> GatewayCost {
    let mut cost = GatewayCost::default();
    match json {
        Value::String(text) => cost = TEXT.times(text.len()),
        Value::Array(items) => {
            for item in items {
                cost = cost.plus(MESSAGE).plus(rendered_cost(item));
            }
        }
        Value::Object(fields) => {
            for (name, value) in fields {
                let extra = match (name.as_str(), value) {
                    ("routes", Value::Array(routes)) => MATCH.times(routes.len()),
                    ("regex", Value::String(pattern)) => {
                        let by_length = LONG_PATTERN_BYTE.times(pattern.len());
                        re2::program_bytes(pattern).map_or(by_length, regex)
                    }
                    ("@type", _) => MESSAGE,
                    _ => GatewayCost::default(),
                };
                cost = cost.plus(extra).plus(rendered_cost(value));
            }
        }
        _ => {}
    }
    cost
}
