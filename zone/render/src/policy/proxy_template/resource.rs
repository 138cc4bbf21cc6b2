//! Applies the ProxyTemplate operations on whole resources: raw resources, and cluster and listener
//! modifications.

use torii_proto::envoy::config::listener::v3::Listener;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::kuma::mesh::v1alpha1::proxy_template::modifications::{cluster, listener};
use torii_resource::format::envoy;
use torii_resource::tags::Tags;

use crate::policy::proxy_template::edit::{
    ORIGIN_MODIFICATIONS, ORIGIN_RAW, PatchMatch, SnapshotEditor, decode,
};
use crate::policy::proxy_template::effect::Effect;
use crate::policy::proxy_template::{TemplateError, invalid_value, unknown_operation};
use crate::resource::{TypeUrl, XdsResource};

/// The listener metadata namespace that holds the listener's tags.
const TAGS_NAMESPACE: &str = "io.kuma.tags";

/// Adds a raw resource, whose type is given by its `@type` field.
pub(super) fn add_raw(edit: &mut SnapshotEditor<'_>, text: &str) -> Result<(), String> {
    let (name, body) = envoy::parse_resource(text)?;
    let type_url = TypeUrl::parse(&format!("type.googleapis.com/{name}"))
        .ok_or_else(|| format!("{name} is not served over xDS"))?;
    edit.add(type_url, body, ORIGIN_RAW).map(drop)
}

/// Adds, removes or patches clusters.
pub(super) fn cluster(
    edit: &mut SnapshotEditor<'_>,
    matcher: Option<&cluster::Match>,
    operation: &str,
    value: &str,
) -> Result<Effect, TemplateError> {
    let matcher = matcher.map_or_else(PatchMatch::default, |matcher| PatchMatch {
        origin: &matcher.origin,
        name: &matcher.name,
    });
    apply_operation(
        edit,
        TypeUrl::Cluster,
        matcher,
        |_| Ok(true),
        operation,
        value,
    )
}

/// Adds, removes or patches listeners.
pub(super) fn listener(
    edit: &mut SnapshotEditor<'_>,
    matcher: Option<&listener::Match>,
    operation: &str,
    value: &str,
) -> Result<Effect, TemplateError> {
    let no_tags = Tags::new();
    let tags = matcher.map_or(&no_tags, |matcher| &matcher.tags);
    let matcher = matcher.map_or_else(PatchMatch::default, |matcher| PatchMatch {
        origin: &matcher.origin,
        name: &matcher.name,
    });
    let tagged =
        |resource: &XdsResource| Ok(tags.is_empty() || has_tags(&decode(&resource.body)?, tags));
    apply_operation(edit, TypeUrl::Listener, matcher, tagged, operation, value)
}

fn apply_operation(
    edit: &mut SnapshotEditor<'_>,
    type_url: TypeUrl,
    matcher: PatchMatch<'_>,
    predicate: impl Fn(&XdsResource) -> Result<bool, String>,
    operation: &str,
    value: &str,
) -> Result<Effect, TemplateError> {
    if operation == "add" {
        let added = envoy::parse_message(message_name(type_url), value);
        return added
            .and_then(|body| edit.add(type_url, body, ORIGIN_MODIFICATIONS))
            .map_err(invalid_value);
    }
    let mut matched = Vec::new();
    for resource in edit.matching(type_url, matcher) {
        if predicate(&resource).map_err(|reason| ("match".to_owned(), reason))? {
            matched.push(resource);
        }
    }
    let found = !matched.is_empty();
    match operation {
        "remove" => {
            for resource in matched {
                edit.remove(type_url, &resource);
            }
            Ok(if found {
                Effect::Changed
            } else {
                Effect::NoMatch
            })
        }
        "patch" => {
            let patch = envoy::parse_patch(message_name(type_url), value).map_err(invalid_value)?;
            let mut bodies = Vec::with_capacity(matched.len());
            for resource in matched {
                let body = patch
                    .apply(&resource.body)
                    .map_err(|error| invalid_value(error.to_string()))?;
                bodies.extend(body.map(|body| (resource, body)));
            }
            let changed = !bodies.is_empty();
            edit.replace(type_url, bodies).map_err(invalid_value)?;
            Ok(if found {
                Effect::from_changed(changed)
            } else {
                Effect::NoMatch
            })
        }
        other => Err(unknown_operation(other, "add, remove, patch")),
    }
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
