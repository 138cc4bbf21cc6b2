//! Reads resources for display. The console never shows a secret, not even to an admin.

use axum::http::Request;
use axum::http::header::ETAG;
use serde_json::Value;
use torii_resource::format::gateway_api::to_manifest;
use torii_resource::format::yaml;
use torii_resource::http_path::encode_segment;
use torii_resource::redact::{MASK, mask_document};
use torii_resource::{Access, Descriptor, Scope, gateway_api, registry};

use crate::links;
use crate::page::{ConsoleError, PageRequest};

/// Fields that identify a resource, in either format.
const METADATA: [&str; 7] = [
    "type",
    "mesh",
    "name",
    "labels",
    "apiVersion",
    "kind",
    "metadata",
];

/// The resource that a page is about.
pub(crate) struct ResourceAddress {
    pub(crate) kind: &'static Descriptor,
    pub(crate) mesh: String,
    pub(crate) name: String,
}

/// A resource as it is displayed and edited.
pub(crate) struct DisplayedResource {
    pub(crate) yaml: String,
    /// Whether anything was masked, so that the text cannot be applied.
    pub(crate) is_masked: bool,
    pub(crate) etag: String,
    document: Value,
}

impl DisplayedResource {
    /// Gives a Gateway API object or an edge policy the form in which users write it.
    pub(crate) fn into_written_form(mut self) -> Self {
        if let Some(manifest) = to_manifest(&self.document)
            && let Ok(text) = yaml::to_text(&manifest)
        {
            self.yaml = text;
        }
        self
    }
}

pub(crate) fn find_kind(name: &str) -> Result<&'static Descriptor, ConsoleError> {
    let kind = registry::by_name(name).map(|kind| &kind.descriptor);
    kind.ok_or_else(|| ConsoleError::not_found(format!("kind {name:?} not found")))
}

impl ResourceAddress {
    /// Reads the parameters `kind`, `mesh` and `name`.
    pub(crate) fn from_request(request: &PageRequest) -> Result<Self, ConsoleError> {
        let kind = find_kind(&request.parameter("kind"))?;
        Ok(Self {
            kind,
            mesh: request.parameter("mesh"),
            name: request.parameter("name"),
        })
    }

    /// Returns the name that the resource was written with.
    pub(crate) fn shown_name(&self) -> &str {
        gateway_api::original_name(self.kind.name, &self.name)
    }

    /// Returns the path of the resource in the REST API.
    pub(crate) fn path(&self) -> String {
        let plural = self.kind.plural;
        let name = encode_segment(&self.name);
        match self.kind.scope {
            Scope::Mesh => format!("/meshes/{}/{plural}/{name}", encode_segment(&self.mesh)),
            Scope::Global => format!("/{plural}/{name}"),
        }
    }

    /// Returns the URL of a console page about the resource.
    pub(crate) fn url(&self, path: &str) -> String {
        let kind = self.kind.name;
        let mesh = &self.mesh;
        let name = &self.name;
        links::with_query(path, &[("kind", kind), ("mesh", mesh), ("name", name)])
    }

    /// Returns `torii VERB KIND NAME`.
    pub(crate) fn command(&self, verb: &str) -> String {
        let flag = if self.mesh.is_empty() { "" } else { "--mesh" };
        let kind = self.kind.name.to_lowercase();
        links::command(&["torii", verb, &kind, self.shown_name(), flag, &self.mesh])
    }

    /// Reads the resource from this node. `format` is `kubernetes`, or empty for Universal.
    pub(crate) async fn read(
        &self,
        request: &PageRequest,
        format: &str,
    ) -> Result<DisplayedResource, ConsoleError> {
        if self.name.is_empty() {
            return Err(ConsoleError::bad_request("the parameter `name` is missing"));
        }
        let get = |path: String| {
            let path = links::with_query(&path, &[("consistency", "stale"), ("format", format)]);
            request.rest.call(Request::get(path), String::new())
        };
        let (headers, document) = match get(self.path()).await {
            // A zone may have the object only as a copy from the global control plane.
            Err(error)
                if matches!(error.status.as_u16(), 403 | 404)
                    && gateway_api::is_kind(self.kind.name) =>
            {
                let copy = get(gateway_api::copy_name(&self.path())).await;
                copy.map_err(|_| error)?
            }
            result => result?,
        };
        let etag = headers.get(ETAG).and_then(|etag| etag.to_str().ok());
        Ok(DisplayedResource {
            etag: etag.unwrap_or_default().to_owned(),
            ..display(self.kind.name, document)
        })
    }
}

/// Removes the generated fields of a resource and masks its secrets.
pub(crate) fn display(kind: &str, mut document: Value) -> DisplayedResource {
    let is_open =
        registry::by_name(kind).is_some_and(|kind| kind.descriptor.access == Access::Open);
    if let Value::Object(fields) = &mut document {
        for generated in ["creationTime", "modificationTime", "kri"] {
            fields.shift_remove(generated);
        }
        for (name, value) in fields {
            if !is_open && !METADATA.contains(&name.as_str()) {
                *value = MASK.into();
            }
        }
    }
    let masked = mask_document(&mut document);
    DisplayedResource {
        yaml: yaml::to_text(&document).unwrap_or_else(|error| format!("# {error}")),
        is_masked: !is_open || !masked.newly_masked.is_empty() || !masked.already_masked.is_empty(),
        etag: String::new(),
        document,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_gateway_api_kinds_are_edited_as_manifests() {
        for (kind, line) in [("HTTPRoute", "namespace: shop"), ("Mesh", "type: Mesh")] {
            let document = json!({"type": kind, "name": "web.shop", "spec": {}});
            let text = display(kind, document).into_written_form().yaml;
            assert!(text.contains(line), "{text}");
        }
    }

    #[test]
    fn secrets_and_inline_keys_are_masked() {
        let inline = json!({"name": "a", "tls": {"clientKey": {"inlineString": "hunter2"}}});
        for (kind, document) in [
            ("Secret", json!({"name": "a", "data": "hunter2"})),
            (
                "KindOfLaterVersion",
                json!({"name": "a", "spec": {"key": "hunter2"}}),
            ),
            ("ExternalService", inline),
        ] {
            let shown = display(kind, document);
            assert!(shown.is_masked && shown.yaml.contains("name: a"), "{kind}");
            assert!(!shown.yaml.contains("hunter2"), "{kind}");
        }
        assert!(!display("Mesh", json!({"name": "a"})).is_masked);
    }
}
