//! Serializes stored resources for responses. Every response must use this module, so that private
//! keys are masked for callers who may not see them, and their disclosure is an audit event.

use serde_json::Value;
use torii_audit::note;
use torii_resource::format::{kubernetes, universal};
use torii_resource::redact::{self, RedactionMode};
use torii_resource::{Access, Resource, Scope, registry};

use crate::resources::kri;

/// Returns a resource in Universal format. If this build cannot decode the spec, for example
/// because a peer has another version of the kind, only the metadata is returned, so that one bad
/// resource does not break a list.
pub(crate) fn universal(resource: &Resource, redaction: RedactionMode) -> Value {
    let document = redacted(resource, redaction, || Some(unredacted(resource)));
    document.unwrap_or_else(|| metadata(resource))
}

fn unredacted(resource: &Resource) -> Value {
    let mut document = universal::to_json(resource).unwrap_or_else(|error| {
        tracing::warn!(%error, "failed to decode stored resource");
        metadata(resource)
    });
    if let (Some(kri), Value::Object(fields)) = (kri::for_resource(resource), &mut document) {
        fields.insert("kri".to_owned(), Value::from(kri));
    }
    document
}

fn metadata(resource: &Resource) -> Value {
    let key = &resource.key;
    let mut document = serde_json::json!({
        "type": key.kind.as_str(),
        "name": key.name,
        "creationTime": resource.created.time.to_string(),
        "modificationTime": resource.modified.time.to_string(),
        "labels": resource.labels,
    });
    let scope = registry::by_name(key.kind.as_str()).map(|kind| kind.descriptor.scope);
    if scope == Some(Scope::Mesh) {
        document["mesh"] = Value::from(key.mesh.as_str());
    }
    document
}

/// Returns a resource in Kubernetes format, or `None` if its spec cannot be decoded.
pub(crate) fn kubernetes(resource: &Resource, redaction: RedactionMode) -> Option<Value> {
    redacted(resource, redaction, || {
        kubernetes::to_object(resource, kubernetes::SYSTEM_NAMESPACE).ok()
    })
}

/// Returns the document that `render` creates. It has secret data only if their disclosure is part
/// of the request's audit event.
fn redacted(
    resource: &Resource,
    redaction: RedactionMode,
    render: impl Fn() -> Option<Value>,
) -> Option<Value> {
    let kind = registry::by_name(resource.key.kind.as_str());
    let is_secret = kind.is_some_and(|kind| kind.descriptor.access == Access::Admin);
    if is_secret && !note::secret(&resource.key) {
        return None;
    }
    let mut document = render()?;
    let has_keys = !redact::mask_document(&mut document).newly_masked.is_empty();
    // Few documents have keys, so rendering those again is cheaper than copying each one.
    if has_keys && redaction == RedactionMode::Shown && note::secret(&resource.key) {
        return render();
    }
    Some(document)
}
