//! Parses the Envoy messages embedded in a ProxyTemplate. Like Kuma, accepts YAML or JSON with Go
//! duration strings.
//!
//! The renderer applies the parsed messages.

use prost_reflect::{Kind, MessageDescriptor};
use serde_json::{Map, Value};

use torii_proto::descriptor::{self, Patch};

use crate::format::node::{DocumentKey, DocumentNode};
use crate::format::proto_json::duration;
use crate::format::yaml;

/// Resource types that a template may add.
const RESOURCE_TYPES: [&str; 6] = [
    "envoy.config.cluster.v3.Cluster",
    "envoy.config.endpoint.v3.ClusterLoadAssignment",
    "envoy.config.listener.v3.Listener",
    "envoy.config.route.v3.RouteConfiguration",
    "envoy.extensions.transport_sockets.tls.v3.Secret",
    "envoy.service.runtime.v3.Runtime",
];
/// The members of a modification, with the Envoy message that each one's `value` contains as text.
pub(crate) const MODIFICATION_TYPES: [(&str, &str); 5] = [
    ("cluster", "envoy.config.cluster.v3.Cluster"),
    ("listener", "envoy.config.listener.v3.Listener"),
    ("networkFilter", "envoy.config.listener.v3.Filter"),
    (
        "httpFilter",
        "envoy.extensions.filters.network.http_connection_manager.v3.HttpFilter",
    ),
    ("virtualHost", "envoy.config.route.v3.VirtualHost"),
];
const TYPE_KEY: &str = "@type";

/// Parses `text` as the message with the given full name and encodes it deterministically.
///
/// # Errors
/// Returns a user-facing reason if the text is not a document, or has an unknown field, unknown
/// type or mistyped value.
pub fn parse_message(name: &str, text: &str) -> Result<Vec<u8>, String> {
    let node = parse_document(text)?;
    let json = to_proto_json(Some(&find_descriptor(name)?), &node);
    descriptor::from_json(name, &json).map_err(|error| error.to_string())
}

/// Parses `text` as a patch for the message with the given full name.
///
/// # Errors
/// Same as [`parse_message`].
pub fn parse_patch(name: &str, text: &str) -> Result<Patch, String> {
    let json = to_proto_json(Some(&find_descriptor(name)?), &parse_document(text)?);
    Patch::from_json(name, json).map_err(|error| error.to_string())
}

/// Parses the `typedConfig` of a filter as a patch for the filter's configuration. `name` is the
/// full name of the filter message.
///
/// # Errors
/// Same as [`parse_message`]. Also fails if `typedConfig` is missing.
pub fn parse_config_patch(name: &str, text: &str) -> Result<Patch, String> {
    let mut json = to_proto_json(Some(&find_descriptor(name)?), &parse_document(text)?);
    descriptor::from_json(name, &json).map_err(|error| error.to_string())?;
    let config = json.as_object_mut().and_then(|filter| {
        let config = filter.remove("typedConfig");
        config.or_else(|| filter.remove("typed_config"))
    });
    let Some(Value::Object(mut config)) = config else {
        return Err("typedConfig is missing".to_owned());
    };
    let type_url = config.remove(TYPE_KEY);
    let type_url = type_url
        .as_ref()
        .and_then(Value::as_str)
        .unwrap_or_default();
    Patch::from_json(type_url, Value::Object(config)).map_err(|error| error.to_string())
}

/// Parses an xDS resource that declares its `@type`, and returns its full name and encoding.
///
/// # Errors
/// Same as [`parse_message`]. Also fails if the type is not a supported resource type.
pub fn parse_resource(text: &str) -> Result<(String, Vec<u8>), String> {
    let node = parse_document(text)?;
    let url = node
        .get(TYPE_KEY)
        .and_then(DocumentNode::as_text)
        .ok_or_else(|| format!("{TYPE_KEY} is missing"))?;
    let name = full_name(url);
    if !RESOURCE_TYPES.contains(&name) {
        return Err(format!(
            "{TYPE_KEY} must be one of {}",
            RESOURCE_TYPES
                .map(|name| format!("type.googleapis.com/{name}"))
                .join(", ")
        ));
    }
    let mut json = to_proto_json(Some(&find_descriptor(name)?), &node);
    if let Value::Object(fields) = &mut json {
        fields.remove(TYPE_KEY);
    }
    let bytes = descriptor::from_json(name, &json).map_err(|error| error.to_string())?;
    Ok((name.to_owned(), bytes))
}

/// Converts `text` to JSON without a message descriptor. Durations are left unchanged.
///
/// # Errors
/// Fails if the text is not a document.
pub(crate) fn parse_to_json(text: &str) -> Result<Value, String> {
    parse_document(text).map(|node| to_proto_json(None, &node))
}

/// Parses `text`, which must be a single document containing an object.
pub(crate) fn parse_document(text: &str) -> Result<DocumentNode, String> {
    let mut documents = yaml::parse(text, "value").map_err(|error| error.to_string())?;
    match (documents.pop(), documents.is_empty()) {
        // The text is nested in a resource field, so a warning would not reach the user.
        (Some(document), true) if !document.duplicates.is_empty() => {
            Err(format!("has a duplicate key: {}", document.duplicates))
        }
        (Some(document), true) if matches!(document.node, DocumentNode::Map(_)) => {
            Ok(document.node)
        }
        (Some(document), true) => Err(format!(
            "must be an object, not {}",
            document.node.describe()
        )),
        (Some(_), false) => Err("must be a single document".to_owned()),
        (None, _) => Err("is empty".to_owned()),
    }
}

fn find_descriptor(name: &str) -> Result<MessageDescriptor, String> {
    descriptor::envoy()
        .get_message_by_name(name)
        .ok_or_else(|| format!("{name} is not an Envoy API message"))
}

fn full_name(url: &str) -> &str {
    url.rsplit_once('/').map_or(url, |(_, name)| name)
}

/// Converts a node to canonical protobuf JSON: durations in seconds, and strings for string fields.
/// `descriptor` is `None` if the type is unknown; the protobuf decoder reports any errors later.
fn to_proto_json(descriptor: Option<&MessageDescriptor>, node: &DocumentNode) -> Value {
    match node {
        DocumentNode::Null => Value::Null,
        DocumentNode::Bool(value, _) => Value::Bool(*value),
        DocumentNode::Number(value, _) => Value::Number(value.clone()),
        DocumentNode::String(text) if descriptor.is_some_and(is_duration) => duration::parse(text)
            .map_or_else(
                || Value::String(text.clone()),
                |value| Value::String(duration::print(value.seconds, value.nanos)),
            ),
        DocumentNode::String(text) => Value::String(text.clone()),
        DocumentNode::List(items) => Value::Array(
            items
                .iter()
                .map(|item| to_proto_json(descriptor, item))
                .collect(),
        ),
        DocumentNode::Map(entries) => Value::Object(object_to_json(descriptor, node, entries)),
    }
}

fn object_to_json(
    descriptor: Option<&MessageDescriptor>,
    node: &DocumentNode,
    entries: &[(DocumentKey, DocumentNode)],
) -> Map<String, Value> {
    // An `Any` is described by its `@type`.
    let inner = node
        .get(TYPE_KEY)
        .and_then(DocumentNode::as_text)
        .and_then(|url| find_descriptor(full_name(url)).ok());
    // The keys of a `Struct` are arbitrary and must not be looked up as fields of the `Struct`
    // message.
    let descriptor = inner
        .as_ref()
        .or(descriptor)
        .filter(|descriptor| descriptor.parent_file().package_name() != "google.protobuf");
    entries
        .iter()
        .map(|(key, value)| {
            let kind = descriptor
                .and_then(|descriptor| {
                    descriptor
                        .get_field_by_json_name(key)
                        .or_else(|| descriptor.get_field_by_name(key))
                })
                .map(|field| field.kind());
            (key.to_string(), field_to_json(kind, value))
        })
        .collect()
}

fn field_to_json(kind: Option<Kind>, node: &DocumentNode) -> Value {
    match (kind, node) {
        (Some(Kind::Message(entry)), DocumentNode::Map(entries)) if entry.is_map_entry() => {
            let kind = entry.map_entry_value_field().kind();
            Value::Object(
                entries
                    .iter()
                    .map(|(key, value)| (key.to_string(), field_to_json(Some(kind.clone()), value)))
                    .collect(),
            )
        }
        (Some(Kind::Message(descriptor)), _) => to_proto_json(Some(&descriptor), node),
        (Some(Kind::String), DocumentNode::List(items)) => Value::Array(
            items
                .iter()
                .map(|item| field_to_json(Some(Kind::String), item))
                .collect(),
        ),
        (Some(Kind::String), _) => node.as_text().map_or_else(
            || to_proto_json(None, node),
            |text| Value::String(text.to_owned()),
        ),
        _ => to_proto_json(None, node),
    }
}

fn is_duration(descriptor: &MessageDescriptor) -> bool {
    descriptor.full_name() == "google.protobuf.Duration"
}

#[cfg(test)]
mod tests;
