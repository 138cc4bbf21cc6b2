//! Converts one of Kuma's documents to the resource that Torii stores.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};
use torii_resource::format::{self, ReadOptions, Strictness, universal};
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;
use torii_resource::{Mode, ParsedResource, Resource, ResourceKey, Stamp, admit, name};

use super::source::KumaDocument;
use super::text;

/// Top-level fields of a document whose spec is under `spec`, in either format.
pub(super) const ENVELOPE_FIELDS: [&str; 13] = [
    "apiVersion",
    "creationTime",
    "kind",
    "kri",
    "labels",
    "mesh",
    "metadata",
    "modificationTime",
    "name",
    "snis",
    "spec",
    "status",
    "type",
];

/// A resource that passes Torii's validation.
#[derive(Clone)]
pub(super) struct ImportedResource {
    pub(super) parsed: ParsedResource,
    /// The same in Universal format.
    pub(super) document: Value,
}

impl ImportedResource {
    /// Validates a Universal document, and returns all violations if it is invalid.
    pub(super) fn new(document: Value, mode: &Mode) -> Result<Self, String> {
        let parsed = parse(&document, Strictness::Strict).map_err(|errors| errors.join("; "))?;
        admit(&parsed, None, mode).map_err(|violations| violations.to_string())?;
        Ok(Self { parsed, document })
    }

    /// Converts a document of a known kind. Also returns the unknown fields that its stored form
    /// cannot hold. `stored` is what Torii has under the same key.
    pub(super) fn convert(
        source: &KumaDocument,
        stored: Option<&Value>,
        mode: &Mode,
    ) -> Result<(Self, Vec<String>), String> {
        let mut value = source.value.clone();
        let mut unknown = Vec::new();
        if let Some(fields) = value.as_object_mut().filter(|map| map.contains_key("spec")) {
            fields.retain(|field, _| {
                let is_known = ENVELOPE_FIELDS.contains(&field.as_str());
                unknown.extend((!is_known).then(|| format!("{field}: unknown field")));
                is_known
            });
        }
        let parsed = parse(&value, Strictness::Strict).or_else(|errors| {
            let parsed = parse(&value, Strictness::Lenient).map_err(|errors| errors.join("; "));
            unknown.extend(errors);
            parsed
        })?;

        let mut labels = parsed.labels;
        // Labels that describe where Kuma stored the resource. A user may set the zone label too.
        if source.label(label::ORIGIN) == Some(ORIGIN_ZONE)
            || source.label(label::ENV).is_some()
            || *mode != Mode::Global
        {
            labels.remove(label::ZONE);
        }
        for name in [label::ORIGIN, label::ENV, label::DISPLAY_NAME] {
            labels.remove(name);
        }
        if *mode != Mode::Global {
            labels.insert(label::ORIGIN, ORIGIN_ZONE);
        }
        // These cannot be removed from a stored resource.
        for name in [label::ORIGIN, label::DISPLAY_NAME] {
            if let Some(value) = stored.and_then(|stored| stored["labels"][name].as_str()) {
                labels.insert(name, value);
            }
        }
        let resource = Resource {
            key: source.key.clone(),
            labels,
            spec: parsed.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        let mut document = universal::to_json(&resource).map_err(|error| error.to_string())?;
        match source.kind() {
            // Prevents Torii's default policies, and deletes those that are stored and unmodified.
            "Mesh" => document["skipCreatingInitialPolicies"] = json!(["*"]),
            "Dataplane" => remove_zone_tags(&mut document["networking"]),
            _ => {}
        }
        Ok((Self::new(document, mode)?, unknown))
    }

    /// Returns a GlobalSecret that holds a document as it was received. It is a secret because
    /// nothing says that unknown fields are public.
    pub(super) fn archive(source: &KumaDocument, mode: &Mode) -> Result<Self, String> {
        let ResourceKey { kind, mesh, name } = &source.key;
        let kind = kind.as_str().to_lowercase();
        let name = name::hashed(mesh, &format!("migrated.{kind}"), &[name]);
        let mut document = secret(
            &ResourceKey::new("GlobalSecret", "", &name),
            source.value.to_string().as_bytes(),
        );
        document["labels"] = json!({label::KDS_SYNC: "disabled"});
        Self::new(document, mode)
    }

    pub(super) fn key(&self) -> &ResourceKey {
        &self.parsed.key
    }

    pub(super) fn kind(&self) -> &str {
        self.parsed.key.kind.as_str()
    }

    /// Returns the fields of the spec, wherever the kind puts them.
    pub(super) fn spec(&self) -> &Value {
        self.document.get("spec").unwrap_or(&self.document)
    }
}

/// Returns the document of a Secret or GlobalSecret.
pub(super) fn secret(key: &ResourceKey, data: &[u8]) -> Value {
    let kind = key.kind.as_str();
    let data = BASE64.encode(data);
    json!({"type": kind, "mesh": key.mesh, "name": key.name, "data": data})
}

/// Returns the data of a Secret or GlobalSecret in Universal format.
pub(super) fn secret_data(document: &Value) -> Vec<u8> {
    BASE64.decode(text(&document["data"])).unwrap_or_default()
}

/// Parses a document, or returns its violations.
pub(super) fn parse(value: &Value, strictness: Strictness) -> Result<ParsedResource, Vec<String>> {
    let options = ReadOptions {
        strictness,
        ..ReadOptions::default()
    };
    match format::from_json(value.to_string().as_bytes(), "", &options) {
        Ok(document) => Ok(document.resource),
        Err(error) => Err(error.violations().map_or_else(
            || vec![error.to_string()],
            |violations| violations.iter().map(ToString::to_string).collect(),
        )),
    }
}

/// Removes the tag that Kuma's zone has added, so that the Torii zone can add its own name.
fn remove_zone_tags(networking: &mut Value) {
    let remove = |holder: &mut Value| {
        if let Some(tags) = holder.get_mut("tags").and_then(Value::as_object_mut) {
            tags.remove(label::ZONE);
        }
    };
    let inbounds = networking.get_mut("inbound").and_then(Value::as_array_mut);
    inbounds.into_iter().flatten().for_each(remove);
    networking.get_mut("gateway").into_iter().for_each(remove);
}
