//! Helpers for Envoy's messages in JSON, and the rewrites that apply at any depth.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};

use crate::{items, text};

const TAGS_HEADER: &str = "x-kuma-tags";

/// Removes a field and returns it, or `null`.
pub(super) fn take(object: &mut Value, field: &str) -> Value {
    let fields = object.as_object_mut();
    fields
        .and_then(|fields| fields.remove(field))
        .unwrap_or_default()
}

/// Removes a list and returns its items.
pub(super) fn take_items(object: &mut Value, field: &str) -> Vec<Value> {
    match take(object, field) {
        Value::Array(list) => list,
        _ => Vec::new(),
    }
}

/// Sets a field, unless the value is `null` or an object without fields.
pub(super) fn set(object: &mut Value, field: &str, value: Value) {
    if let Some(fields) = object.as_object_mut()
        && !is_empty(&value)
    {
        fields.insert(field.to_owned(), value);
    }
}

pub(super) fn is_empty(value: &Value) -> bool {
    value.is_null() || value.as_object().is_some_and(Map::is_empty)
}

/// Returns the fields of an object, or none if the value is anything else.
pub(super) fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// Returns the values of all fields with this name, at any depth.
pub(super) fn find_all<'a>(value: &'a Value, name: &str) -> Vec<&'a Value> {
    let children = entries(value).map(|(_, child)| child).chain(items(value));
    let below = children.flat_map(|child| find_all(child, name));
    value.get(name).into_iter().chain(below).collect()
}

/// Returns `lua` for the type `envoy.extensions.filters.http.lua.v3.Lua`.
pub(super) fn package(config: &Value) -> &str {
    let type_url = config.get("typeUrl").unwrap_or_else(|| &config["@type"]);
    text(type_url).rsplit('.').nth(2).unwrap_or_default()
}

/// Returns the SHA-256 of a value in hexadecimal. The order of its fields does not matter.
pub(crate) fn digest(value: &Value) -> String {
    let mut sorted = value.clone();
    sorted.sort_all_objects();
    let hash = Sha256::digest(sorted.to_string());
    hash.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Converts a field name as the protobuf JSON mapping does. The keys of maps change too, in both
/// configurations alike.
pub(super) fn camel(key: &str) -> String {
    let mut words = key.split('_');
    let mut converted = words.next().unwrap_or_default().to_owned();
    for mut letters in words.map(str::chars) {
        converted.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        converted.extend(letters);
    }
    converted
}

/// Gives a message one spelling.
pub(super) fn normalize(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields = fields.into_iter();
            fields
                .filter_map(|(key, value)| normalize_field(camel(&key), normalize(value)))
                .collect()
        }
        Value::Array(list) => list.into_iter().map(normalize).collect(),
        // The YAML parsers of the products end the last block scalar of a patch differently.
        Value::String(text) => text.trim_end_matches('\n').into(),
        other => other,
    }
}

fn normalize_field(key: String, mut value: Value) -> Option<(String, Value)> {
    match key.as_str() {
        // Envoy has one engine for regular expressions.
        "googleRe2" => return None,
        "safeRegexMatch" => return Some(("stringMatch".to_owned(), json!({"safeRegex": value}))),
        "inlineBytes" => {
            let bytes = BASE64.decode(text(&value)).ok();
            if let Some(decoded) = bytes.and_then(|bytes| String::from_utf8(bytes).ok()) {
                return Some(("inlineString".to_owned(), normalize(decoded.into())));
            }
        }
        "trustedCa" | "certificateChain" => {
            if let Some(pem) = value["inlineString"].as_str() {
                value = certificates(pem);
            }
        }
        "retryOn" => {
            let conditions = text(&value).split(',');
            value = conditions.map(|name| (name.to_owned(), true)).collect();
        }
        "headers" => {
            if let Some(matchers) = value.as_array_mut() {
                matchers.retain_mut(normalize_tags_matcher);
                if matchers.is_empty() {
                    return None;
                }
            }
        }
        _ => {}
    }
    Some((key, value))
}

/// Identifies the certificates of a PEM file, in any order and with any line length.
fn certificates(pem: &str) -> Value {
    let compact: String = pem.split_whitespace().collect();
    let blocks: BTreeSet<_> = compact
        .split("-----BEGINCERTIFICATE-----")
        .skip(1)
        .filter_map(|block| block.split('-').next())
        .collect();
    digest(&json!(blocks)).into()
}

/// Writes a condition on the client's tags as Kuma does (policies §6.4). Returns `false` for the
/// condition with which a Torii sidecar skips what a gateway has already applied.
fn normalize_tags_matcher(matcher: &mut Value) -> bool {
    if matcher["name"] != TAGS_HEADER {
        return true;
    }
    if let Some(Value::String(regex)) = matcher.pointer_mut("/stringMatch/safeRegex/regex") {
        *regex = regex.replace("([^&]*,)?", "[^&]*").replace("\\.", ".");
    }
    matcher["invertMatch"] != true || matcher["stringMatch"]["contains"].is_null()
}
