//! Whole resources: raw ones, and changes of clusters and listeners.

use torii_proto::envoy::config::listener::v3::Listener;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::kuma::mesh::v1alpha1::proxy_template::modifications::{cluster, listener};
use torii_resource::format::envoy;
use torii_resource::tags::Tags;

use crate::policy::proxy_template::edit::{ADDED, Edit, PatchMatch, RAW, decode};
use crate::policy::proxy_template::effect::Effect;
use crate::policy::proxy_template::{Fault, bad_value, unknown_operation};
use crate::resource::{TypeUrl, XdsResource};

/// Namespace of listener metadata in which its tags are.
const TAGS: &str = "io.kuma.tags";

/// Adds a resource given with its `@type`.
pub(super) fn add_raw(edit: &mut Edit<'_>, text: &str) -> Result<(), String> {
    let (name, body) = envoy::resource(text)?;
    let of = TypeUrl::parse(&format!("type.googleapis.com/{name}"))
        .ok_or_else(|| format!("{name} is not served over xDS"))?;
    edit.add(of, body, RAW).map(drop)
}

/// Adds, removes or patches clusters.
pub(super) fn cluster(
    edit: &mut Edit<'_>,
    wanted: Option<&cluster::Match>,
    operation: &str,
    value: &str,
) -> Result<Effect, Fault> {
    let wanted = wanted.map_or_else(PatchMatch::default, |wanted| PatchMatch {
        origin: &wanted.origin,
        name: &wanted.name,
    });
    change(
        edit,
        TypeUrl::Cluster,
        wanted,
        |_| Ok(true),
        operation,
        value,
    )
}

/// Adds, removes or patches listeners.
pub(super) fn listener(
    edit: &mut Edit<'_>,
    wanted: Option<&listener::Match>,
    operation: &str,
    value: &str,
) -> Result<Effect, Fault> {
    let none = Tags::new();
    let tags = wanted.map_or(&none, |wanted| &wanted.tags);
    let wanted = wanted.map_or_else(PatchMatch::default, |wanted| PatchMatch {
        origin: &wanted.origin,
        name: &wanted.name,
    });
    let tagged = |part: &XdsResource| Ok(tags.is_empty() || has_tags(&decode(&part.body)?, tags));
    change(edit, TypeUrl::Listener, wanted, tagged, operation, value)
}

fn change(
    edit: &mut Edit<'_>,
    of: TypeUrl,
    wanted: PatchMatch<'_>,
    also: impl Fn(&XdsResource) -> Result<bool, String>,
    operation: &str,
    value: &str,
) -> Result<Effect, Fault> {
    if operation == "add" {
        let added = envoy::message(message_name(of), value);
        return added
            .and_then(|body| edit.add(of, body, ADDED))
            .map_err(bad_value);
    }
    let mut meant = Vec::new();
    for part in edit.matching(of, wanted) {
        if also(&part).map_err(|reason| ("match".to_owned(), reason))? {
            meant.push(part);
        }
    }
    let found = !meant.is_empty();
    match operation {
        "remove" => {
            for part in meant {
                edit.remove(of, &part);
            }
            Ok(if found {
                Effect::Changed
            } else {
                Effect::Missed
            })
        }
        "patch" => {
            let patch = envoy::patch(message_name(of), value).map_err(bad_value)?;
            let mut bodies = Vec::with_capacity(meant.len());
            for part in meant {
                let body = patch
                    .apply(&part.body)
                    .map_err(|error| bad_value(error.to_string()))?;
                bodies.extend(body.map(|body| (part, body)));
            }
            let changed = !bodies.is_empty();
            edit.replace(of, bodies).map_err(bad_value)?;
            Ok(if found {
                Effect::of(changed)
            } else {
                Effect::Missed
            })
        }
        other => Err(unknown_operation(other, "add, remove, patch")),
    }
}

fn message_name(of: TypeUrl) -> &'static str {
    let url = of.as_str();
    url.rsplit_once('/').map_or(url, |(_, name)| name)
}

/// Whether a listener's metadata has these tags; `*` is any value. Listeners of gateways have none.
pub(super) fn has_tags(listener: &Listener, tags: &Tags) -> bool {
    let metadata = listener.metadata.as_ref();
    let known = metadata.and_then(|metadata| metadata.filter_metadata.get(TAGS));
    tags.iter().all(|(key, wanted)| {
        let value = known.and_then(|known| known.fields.get(key));
        match value.and_then(|value| value.kind.as_ref()) {
            Some(Kind::StringValue(value)) => wanted == "*" || value == wanted,
            _ => false,
        }
    })
}
