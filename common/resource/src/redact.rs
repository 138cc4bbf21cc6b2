//! Private keys in documents that people read: found, and hidden from whoever may not see them.
//!
//! The one place that knows where a key can be. Works on the JSON that every way out writes (REST, history, the change feed,
//! `inspect`, `translate`), so that no kind and no format has to be listed:
//! * what a data source holds inline is hidden, unless it is certificates alone;
//! * so is every text in which a private key is seen, in PEM or in base64 of it;
//! * of Envoy's messages, also those that a ProxyTemplate has as text, what Envoy itself marks as sensitive.

mod key;
mod sensitive;
#[cfg(test)]
mod tests;

use prost_reflect::{Kind, MessageDescriptor};
use serde_json::Value;

use torii_proto::descriptor;

use crate::format::{envoy, spec, yaml};
use crate::kind::{Access, KindEntry};

use key::{is_conspicuous, is_private_key, is_public};

/// Text in the place of something private.
pub const MASK: &str = "<masked>";
/// The same where bytes are wanted: JSON has them in base64.
pub const MASK_BASE64: &str = "PG1hc2tlZD4=";

/// Whether private keys are written out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RedactionMode {
    /// Keys as they are.
    Shown,
    /// [`MASK`] stands in their place.
    Masked,
}

/// Field paths of what was found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RedactedFields {
    /// Something private, hidden now.
    pub private: Vec<String>,
    /// A [`MASK`] that was there already.
    pub masks: Vec<String>,
}

/// Finds what is private in an encoded spec of a kind that people other than admins read, and which masks it has.
pub fn in_spec(kind: &KindEntry, encoded: &[u8]) -> RedactedFields {
    if kind.descriptor.access != Access::Open || !is_conspicuous(encoded) {
        return RedactedFields::default();
    }
    // What is wrong with a spec that cannot be read is another rule's.
    spec::fields(kind, encoded)
        .map(|spec| hide(&mut Value::Object(spec)))
        .unwrap_or_default()
}

/// Hides what is private in a resource's document or spec, Universal or Kubernetes.
pub fn hide(document: &mut Value) -> RedactedFields {
    let mut search = Search::default();
    search.document(document, "", false);
    search.found
}

/// Hides what is private in the JSON of a message of Envoy's. `type_url` may also be the full name alone; one that is unknown
/// to this build has only its private keys hidden.
pub fn hide_in_envoy(type_url: &str, message: &mut Value) -> RedactedFields {
    let mut search = Search::default();
    search.message(message, find(type_url).as_ref(), false);
    search.found
}

fn find(type_url: &str) -> Option<MessageDescriptor> {
    let name = type_url.rsplit_once('/').map_or(type_url, |(_, name)| name);
    descriptor::envoy().get_message_by_name(name)
}

/// Members of a modification of Envoy's resources, whose `value` is the text of such a message.
const MODIFIED: [(&str, &str); 5] = [
    ("cluster", "envoy.config.cluster.v3.Cluster"),
    ("listener", "envoy.config.listener.v3.Listener"),
    ("networkFilter", "envoy.config.listener.v3.Filter"),
    (
        "httpFilter",
        "envoy.extensions.filters.network.http_connection_manager.v3.HttpFilter",
    ),
    ("virtualHost", "envoy.config.route.v3.VirtualHost"),
];

#[derive(Default)]
struct Search {
    /// Path of the field where the search is.
    path: String,
    found: RedactedFields,
}

impl Search {
    /// Below a name or an index.
    fn below(&mut self, step: &str, look: impl FnOnce(&mut Self)) {
        let length = self.path.len();
        if !(self.path.is_empty() || step.starts_with('[')) {
            self.path.push('.');
        }
        self.path.push_str(step);
        look(self);
        self.path.truncate(length);
    }

    fn each(&mut self, items: &mut [Value], mut look: impl FnMut(&mut Self, &mut Value)) {
        for (index, item) in items.iter_mut().enumerate() {
            self.below(&format!("[{index}]"), |search| look(search, item));
        }
    }

    /// A part of a resource. `name` is the field that has it, `inline` whether it is what a data source holds.
    fn document(&mut self, part: &mut Value, name: &str, inline: bool) {
        match part {
            Value::Object(fields) => {
                for (field, value) in fields.iter_mut() {
                    self.below(field, |search| match (field.as_str(), &mut *value) {
                        ("inline" | "inlineString" | "inlineBytes", _) => {
                            search.document(value, field, true);
                        }
                        // Kuma's newer data sources: `insecureInline: {value: …}`.
                        ("value", Value::String(_)) if name == "insecureInline" => {
                            search.document(value, field, true);
                        }
                        ("resource", Value::String(text)) if text.contains("@type") => {
                            search.embedded(text, None);
                        }
                        ("value", Value::String(text)) => {
                            match MODIFIED.iter().find(|(member, _)| *member == name) {
                                Some((_, message)) => search.embedded(text, Some(message)),
                                None => search.text(text, false, MASK),
                            }
                        }
                        _ => search.document(value, field, false),
                    });
                }
            }
            Value::Array(items) => {
                self.each(items, |search, item| search.document(item, name, inline));
            }
            Value::String(text) => {
                let base64 = matches!(name, "inline" | "inlineBytes");
                let mask = if base64 { MASK_BASE64 } else { MASK };
                let secret = inline && !is_public(text, base64);
                self.text(text, secret, mask);
            }
            _ => {}
        }
    }

    /// A message of Envoy's as text in a resource. It stays as it was written unless something in it is hidden.
    fn embedded(&mut self, text: &mut String, message: Option<&str>) {
        let hidden = self.found.private.len();
        let path = self.path.clone();
        let masked = envoy::json(text).ok().and_then(|mut json| {
            let message = message.and_then(find);
            self.message(&mut json, message.as_ref(), false);
            yaml::to_text(&json).ok()
        });
        match masked {
            Some(masked) if self.found.private.len() > hidden => *text = masked,
            // A comment may have a key too.
            Some(_) => self.text(text, false, MASK),
            // Nobody can tell what is in it.
            None => self.text(text, true, MASK),
        }
        // A place within the text means nothing to its writer's eyes.
        let within = self.found.private.drain(hidden..).count();
        if within > 0 {
            self.found.private.push(path);
        }
    }

    /// A message of Envoy's, or a part of one. `secret`: below a field that Envoy marks as sensitive.
    fn message(&mut self, part: &mut Value, of: Option<&MessageDescriptor>, secret: bool) {
        match part {
            Value::Object(fields) => {
                // An Any is what its type says.
                let inner = fields.get("@type").and_then(Value::as_str).and_then(find);
                let of = inner.as_ref().or(of);
                for (name, value) in fields.iter_mut() {
                    let field = of.and_then(|of| {
                        of.fields()
                            .find(|field| field.json_name() == name || field.name() == name)
                    });
                    // Where a secret is, is none.
                    let place = matches!(
                        name.as_str(),
                        "@type"
                            | "filename"
                            | "watchedDirectory"
                            | "watched_directory"
                            | "environmentVariable"
                            | "environment_variable"
                    );
                    let secret = !place && (secret || field.as_ref().is_some_and(sensitive::is));
                    let kind = field.map(|field| field.kind());
                    self.below(name, |search| search.field(value, kind.as_ref(), secret));
                }
            }
            Value::Array(items) => {
                self.each(items, |search, item| search.message(item, of, secret));
            }
            Value::String(text) => self.text(text, secret, MASK),
            _ => {}
        }
    }

    fn field(&mut self, value: &mut Value, kind: Option<&Kind>, secret: bool) {
        match (kind, value) {
            (Some(Kind::Message(entry)), Value::Object(entries)) if entry.is_map_entry() => {
                let kind = entry.map_entry_value_field().kind();
                for (key, value) in entries.iter_mut() {
                    self.below(key, |search| search.field(value, Some(&kind), secret));
                }
            }
            (Some(Kind::Message(of)), value) => self.message(value, Some(of), secret),
            (Some(Kind::Bytes), Value::String(text)) => self.text(text, secret, MASK_BASE64),
            (_, value) => self.message(value, None, secret),
        }
    }

    /// A text at the present place: hidden when it is `secret` or has a private key in it.
    fn text(&mut self, text: &mut String, secret: bool, mask: &str) {
        if text == MASK || text == MASK_BASE64 {
            self.found.masks.push(self.path.clone());
        } else if !text.is_empty() && (secret || is_private_key(text)) {
            mask.clone_into(text);
            self.found.private.push(self.path.clone());
        }
    }
}
