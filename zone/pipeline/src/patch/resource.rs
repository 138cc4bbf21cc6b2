//! Applies the patches on whole resources: raw resources, and cluster and listener
//! modifications.

use torii_ir::{ResourceOperation, ResourceSelector};
use torii_proto::envoy::config::listener::v3::Listener;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_resource::format::envoy;
use torii_resource::tags::Tags;

use crate::patch::change::{MessageChange, PatchText};
use crate::patch::edit::{ORIGIN_MODIFICATIONS, ORIGIN_RAW, PatchMatch, SnapshotEditor, decode};
use crate::patch::effect::Effect;
use torii_render::TypeUrl;

/// The listener metadata namespace that holds the listener's tags.
const TAGS_NAMESPACE: &str = "io.kuma.tags";

/// Adds a raw resource, whose type is given by its `@type` field.
pub(super) fn add_raw(edit: &mut SnapshotEditor<'_>, text: &str) -> Result<(), String> {
    let (name, body) = envoy::parse_resource(text)?;
    let type_url = TypeUrl::parse(&format!("type.googleapis.com/{name}"))
        .ok_or_else(|| format!("{name} is not served over xDS"))?;
    edit.add(type_url, body, ORIGIN_RAW).map(drop)
}

/// Adds, removes or patches clusters or listeners.
pub(super) fn change(
    edit: &mut SnapshotEditor<'_>,
    type_url: TypeUrl,
    selector: &ResourceSelector,
    operation: ResourceOperation,
    value: PatchText<'_>,
) -> Result<Effect, String> {
    if operation == ResourceOperation::Add {
        let added = envoy::parse_message(message_name(type_url), value.text);
        return added.and_then(|body| edit.add(type_url, body, ORIGIN_MODIFICATIONS));
    }
    let mut matched = Vec::new();
    for resource in edit.matching(type_url, PatchMatch::from(selector)) {
        if selector.tags.is_empty() || has_tags(&decode(&resource.body)?, &selector.tags) {
            matched.push(resource);
        }
    }
    if matched.is_empty() && operation == ResourceOperation::Remove {
        return Ok(Effect::NoMatch);
    }
    if operation == ResourceOperation::Remove {
        for resource in matched {
            edit.remove(type_url, &resource);
        }
        return Ok(Effect::Changed);
    }
    // An invalid value is reported even if nothing matches.
    let message = message_name(type_url);
    let patch = MessageChange::parse(value, |text| envoy::parse_patch(message, text))?;
    if matched.is_empty() {
        return Ok(Effect::NoMatch);
    }
    let mut bodies = Vec::with_capacity(matched.len());
    for resource in matched {
        let body = patch.apply(message, &resource.body)?;
        bodies.extend(body.map(|body| (resource, body)));
    }
    let effect = Effect::from_changed(!bodies.is_empty());
    edit.replace(type_url, bodies)?;
    Ok(effect)
}

fn message_name(type_url: TypeUrl) -> &'static str {
    let url = type_url.as_str();
    url.rsplit_once('/').map_or(url, |(_, name)| name)
}

/// Returns whether a listener's metadata has all of these tags. `*` matches any value. Gateway
/// listeners have no tags.
pub(super) fn has_tags(listener: &Listener, tags: &Tags) -> bool {
    let metadata = listener.metadata.as_ref();
    let listener_tags = metadata.and_then(|metadata| metadata.filter_metadata.get(TAGS_NAMESPACE));
    tags.iter().all(|(key, expected)| {
        let value = listener_tags.and_then(|listener_tags| listener_tags.fields.get(key));
        match value.and_then(|value| value.kind.as_ref()) {
            Some(Kind::StringValue(value)) => expected == "*" || value == expected,
            _ => false,
        }
    })
}
