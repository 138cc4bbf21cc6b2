//! Finds and masks private keys in documents shown to users who may not see them.
//!
//! This is the only module that knows where keys can appear. It works on the JSON that all outputs
//! use (REST, history, the watch stream, `inspect`, `translate`), so it needs no list of kinds or
//! formats. It masks:
//! * inline data source content, unless it contains only certificates;
//! * any string that contains a private key, as PEM or base64-encoded PEM;
//! * fields that Envoy marks as sensitive, including in messages embedded as text in a
//!   ProxyTemplate;
//! * the entries of an OpaqueSecret, and the password hashes and symmetric keys that routes carry.

mod key;
mod sensitive;
#[cfg(test)]
mod tests;

use prost_reflect::{Kind, MessageDescriptor};
use serde_json::Value;

use torii_proto::descriptor;

use crate::format::{envoy, spec, yaml};
use crate::kind::Access;
use crate::registry::KindEntry;

use key::{is_private_key, is_public, may_contain_key_or_mask};

/// Placeholder for a redacted value.
pub const MASK: &str = "<masked>";
/// [`MASK`] for bytes fields, which are base64 in JSON.
pub const MASK_BASE64: &str = "PG1hc2tlZD4=";

/// Whether output includes private keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RedactionMode {
    /// Keys are shown.
    Shown,
    /// Keys are replaced with [`MASK`].
    Masked,
}

/// Field paths found during redaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RedactedFields {
    /// Fields that were masked by this pass.
    pub newly_masked: Vec<String>,
    /// Fields that already contained a [`MASK`].
    pub already_masked: Vec<String>,
}

/// Finds private data and existing masks in an encoded spec. Only scans kinds that non-admins can
/// read.
pub fn scan_spec(kind: &KindEntry, encoded: &[u8]) -> RedactedFields {
    if kind.descriptor.access != Access::Open || !may_contain_key_or_mask(encoded) {
        return RedactedFields::default();
    }
    // Validation reports specs that do not decode.
    spec::decode_fields(kind, encoded)
        .map(|spec| mask_document(&mut Value::Object(spec)))
        .unwrap_or_default()
}

/// Masks private data in a resource's document or spec, in Universal or Kubernetes format.
pub fn mask_document(document: &mut Value) -> RedactedFields {
    let mut redactor = Redactor::default();
    redactor.redact_document(document, "", false);
    redactor.found
}

/// Masks private data in the JSON of an Envoy message. `type_url` may also be a bare full name. If
/// this build does not know the type, only recognizable private keys are masked.
pub fn mask_envoy_message(type_url: &str, message: &mut Value) -> RedactedFields {
    let mut redactor = Redactor::default();
    redactor.redact_message(message, find_descriptor(type_url).as_ref(), false);
    redactor.found
}

fn find_descriptor(type_url: &str) -> Option<MessageDescriptor> {
    let name = type_url.rsplit_once('/').map_or(type_url, |(_, name)| name);
    descriptor::envoy().get_message_by_name(name)
}

#[derive(Default)]
struct Redactor {
    /// Path of the current field.
    path: String,
    found: RedactedFields,
}

impl Redactor {
    /// Runs `visit` with a field name or index appended to the path.
    fn descend(&mut self, step: &str, visit: impl FnOnce(&mut Self)) {
        let length = self.path.len();
        if !(self.path.is_empty() || step.starts_with('[')) {
            self.path.push('.');
        }
        self.path.push_str(step);
        visit(self);
        self.path.truncate(length);
    }

    fn for_each_item(&mut self, items: &mut [Value], mut visit: impl FnMut(&mut Self, &mut Value)) {
        for (index, item) in items.iter_mut().enumerate() {
            self.descend(&format!("[{index}]"), |redactor| visit(redactor, item));
        }
    }

    /// Redacts part of a resource. `name` is the enclosing field, and `inline` is whether this is
    /// inline data source content.
    fn redact_document(&mut self, node: &mut Value, name: &str, inline: bool) {
        match node {
            Value::Object(fields) => {
                let is_opaque = fields
                    .get("type")
                    .is_some_and(|kind| kind == "OpaqueSecret");
                for (field, value) in fields.iter_mut() {
                    self.descend(field, |redactor| match (field.as_str(), &mut *value) {
                        ("spec", _) if is_opaque => redactor.redact_entries(value),
                        ("inline" | "inlineString" | "inlineBytes", _) => {
                            redactor.redact_document(value, field, true);
                        }
                        // Kuma's newer data sources: `insecureInline: {value: …}`.
                        ("value", Value::String(_)) if name == "insecureInline" => {
                            redactor.redact_document(value, field, true);
                        }
                        ("resource", Value::String(text)) if text.contains("@type") => {
                            redactor.redact_embedded(text, None);
                        }
                        ("value", Value::String(text)) => {
                            match envoy::MODIFICATION_TYPES
                                .iter()
                                .find(|(member, _)| *member == name)
                            {
                                Some((_, message)) => redactor.redact_embedded(text, Some(message)),
                                None => redactor.redact_string(text, false, MASK),
                            }
                        }
                        _ => redactor.redact_document(value, field, false),
                    });
                }
            }
            Value::Array(items) => {
                self.for_each_item(items, |redactor, item| {
                    redactor.redact_document(item, name, inline)
                });
            }
            Value::String(text) => {
                let base64 = matches!(name, "inline" | "inlineBytes");
                let mask = if base64 { MASK_BASE64 } else { MASK };
                let secret = inline && !is_public(text, base64);
                self.redact_string(text, secret, mask);
            }
            _ => {}
        }
    }

    /// Masks every value of an OpaqueSecret, whatever its key.
    fn redact_entries(&mut self, node: &mut Value) {
        match node {
            Value::Object(fields) => {
                for (name, value) in fields {
                    self.descend(name, |redactor| redactor.redact_entries(value));
                }
            }
            other => self.redact_message(other, None, true),
        }
    }

    /// Redacts an Envoy message that is embedded as text. The text keeps its formatting unless
    /// something in it is masked.
    fn redact_embedded(&mut self, text: &mut String, message: Option<&str>) {
        let count_before = self.found.newly_masked.len();
        let path = self.path.clone();
        let masked = envoy::parse_to_json(text).ok().and_then(|mut json| {
            let message = message.and_then(find_descriptor);
            self.redact_message(&mut json, message.as_ref(), false);
            yaml::to_text(&json).ok()
        });
        match masked {
            Some(masked) if self.found.newly_masked.len() > count_before => *text = masked,
            // A YAML comment can also contain a key.
            Some(_) => self.redact_string(text, false, MASK),
            // The text does not parse, so it could contain anything.
            None => self.redact_string(text, true, MASK),
        }
        // Paths inside the embedded text are not meaningful to the user, so report the enclosing
        // field.
        let masked_count = self.found.newly_masked.drain(count_before..).count();
        if masked_count > 0 {
            self.found.newly_masked.push(path);
        }
    }

    /// Redacts all or part of an Envoy message. `secret` is true below a field that Envoy marks as
    /// sensitive.
    fn redact_message(
        &mut self,
        node: &mut Value,
        parent: Option<&MessageDescriptor>,
        secret: bool,
    ) {
        match node {
            Value::Object(fields) => {
                // An `Any` is described by its `@type`.
                let inner = fields
                    .get("@type")
                    .and_then(Value::as_str)
                    .and_then(find_descriptor);
                let parent = inner.as_ref().or(parent);
                for (name, value) in fields.iter_mut() {
                    let field = parent.and_then(|parent| {
                        parent
                            .fields()
                            .find(|field| field.json_name() == name || field.name() == name)
                    });
                    // The location of a secret is not itself secret.
                    let is_location = matches!(
                        name.as_str(),
                        "@type"
                            | "filename"
                            | "watchedDirectory"
                            | "watched_directory"
                            | "environmentVariable"
                            | "environment_variable"
                    );
                    let secret = !is_location
                        && (secret || field.as_ref().is_some_and(sensitive::is_sensitive));
                    let kind = field.map(|field| field.kind());
                    self.descend(name, |redactor| {
                        redactor.redact_field(value, kind.as_ref(), secret)
                    });
                }
            }
            Value::Array(items) => {
                self.for_each_item(items, |redactor, item| {
                    redactor.redact_message(item, parent, secret)
                });
            }
            Value::String(text) => {
                let secret = secret || crate::edge::credentials::contains_secret(text);
                self.redact_string(text, secret, MASK);
            }
            _ => {}
        }
    }

    fn redact_field(&mut self, value: &mut Value, kind: Option<&Kind>, secret: bool) {
        match (kind, value) {
            (Some(Kind::Message(entry)), Value::Object(entries)) if entry.is_map_entry() => {
                let kind = entry.map_entry_value_field().kind();
                for (key, value) in entries.iter_mut() {
                    self.descend(key, |redactor| {
                        redactor.redact_field(value, Some(&kind), secret)
                    });
                }
            }
            (Some(Kind::Message(parent)), value) => {
                self.redact_message(value, Some(parent), secret)
            }
            (Some(Kind::Bytes), Value::String(text)) => {
                self.redact_string(text, secret, MASK_BASE64)
            }
            (_, value) => self.redact_message(value, None, secret),
        }
    }

    /// Masks a string at the current path if it is `secret` or contains a private key.
    fn redact_string(&mut self, text: &mut String, secret: bool, mask: &str) {
        if text == MASK || text == MASK_BASE64 {
            self.found.already_masked.push(self.path.clone());
        } else if !text.is_empty() && (secret || is_private_key(text)) {
            mask.clone_into(text);
            self.found.newly_masked.push(self.path.clone());
        }
    }
}
