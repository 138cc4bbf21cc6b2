//! Converts an xDS snapshot to one JSON document, grouped by type and name, using the protobuf JSON
//! mapping.
//!
//! Used by `torii translate` and `torii inspect`. Configuration that is sent to Envoy does not pass
//! through here.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use torii_proto::descriptor::{self, DescriptorError};
use torii_render::{TypeUrl, XdsResource, XdsSnapshot, slot};
use torii_resource::redact;

pub use torii_resource::redact::RedactionMode;

/// The Envoy configuration of one proxy, with a map from name to resource for each xDS type. The
/// order is deterministic.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ConfigDocument {
    /// LDS resources.
    pub listeners: BTreeMap<String, Value>,
    /// RDS resources.
    pub routes: BTreeMap<String, Value>,
    /// CDS resources.
    pub clusters: BTreeMap<String, Value>,
    /// EDS resources.
    pub endpoints: BTreeMap<String, Value>,
    /// SDS resources, including those that Envoy gets on demand.
    pub secrets: BTreeMap<String, Value>,
    /// RTDS resources.
    pub runtimes: BTreeMap<String, Value>,
    /// SRDS resources. Omitted if empty, as for most proxies.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub scoped_routes: BTreeMap<String, Value>,
    /// ECDS resources. Omitted if empty.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub extension_configs: BTreeMap<String, Value>,
}

impl ConfigDocument {
    /// Converts a snapshot to JSON. `redaction` controls whether private keys and credentials are masked.
    ///
    /// # Errors
    /// Returns an error if a resource contains a message type that this build has no descriptor
    /// for.
    pub fn from_snapshot(
        snapshot: &XdsSnapshot,
        redaction: RedactionMode,
    ) -> Result<Self, DescriptorError> {
        let mut document = Self::default();
        for (type_url, resource) in snapshot.iter() {
            let json = Self::resource(type_url, resource, redaction)?;
            document
                .of_type_mut(type_url)
                .insert(resource.name.clone(), json);
        }
        Ok(document)
    }

    /// Converts one resource, as [`Self::from_snapshot`] does.
    ///
    /// # Errors
    /// Returns an error if it contains a message type that this build has no descriptor for.
    pub fn resource(
        type_url: TypeUrl,
        resource: &XdsResource,
        redaction: RedactionMode,
    ) -> Result<Value, DescriptorError> {
        let mut json = descriptor::to_json(type_url.message_type(), &resource.body)?;
        if redaction == RedactionMode::Masked {
            redact::mask_envoy_message(type_url.message_type(), &mut json);
        }
        normalize_whole_numbers(&mut json);
        Ok(json)
    }

    /// Moves the content of each [slot] into its listeners, so that the document needs no ECDS.
    pub fn inline_slots(&mut self) {
        let slots = self
            .extension_configs
            .extract_if(.., |name, _| slot::is_slot(name))
            .collect();
        for listener in self.listeners.values_mut() {
            inline_filters(listener, &slots);
        }
    }

    fn of_type_mut(&mut self, type_url: TypeUrl) -> &mut BTreeMap<String, Value> {
        match type_url {
            TypeUrl::Cluster => &mut self.clusters,
            TypeUrl::Endpoint => &mut self.endpoints,
            TypeUrl::Listener => &mut self.listeners,
            TypeUrl::Route => &mut self.routes,
            TypeUrl::Secret | TypeUrl::Certificate => &mut self.secrets,
            TypeUrl::Runtime => &mut self.runtimes,
            TypeUrl::ScopedRoute => &mut self.scoped_routes,
            TypeUrl::ExtensionConfig => &mut self.extension_configs,
        }
    }
}

/// Gives the filters below `node` that have the name of one of `extensions` its configuration.
fn inline_filters(node: &mut Value, extensions: &BTreeMap<String, Value>) {
    match node {
        Value::Object(fields) => {
            let extension = fields
                .get("name")
                .and_then(|name| extensions.get(name.as_str()?));
            if let Some(extension) = extension
                && fields.remove("configDiscovery").is_some()
            {
                fields.insert("typedConfig".to_owned(), extension["typedConfig"].clone());
            }
            fields
                .values_mut()
                .for_each(|child| inline_filters(child, extensions));
        }
        Value::Array(items) => items
            .iter_mut()
            .for_each(|child| inline_filters(child, extensions)),
        _ => {}
    }
}

/// Rewrites whole numbers without a fraction, as the protobuf libraries do: `10000`, not `10000.0`.
#[expect(
    clippy::cast_possible_truncation,
    reason = "the value is a whole number within the range of i64"
)]
fn normalize_whole_numbers(json: &mut Value) {
    /// 2^53, up to which an `f64` represents every integer exactly.
    const MAX_EXACT_INTEGER: f64 = 9_007_199_254_740_992.0;

    match json {
        Value::Number(number) if number.is_f64() => {
            let whole = number
                .as_f64()
                .filter(|value| value.fract() == 0.0 && value.abs() <= MAX_EXACT_INTEGER);
            if let Some(value) = whole {
                *json = Value::from(value as i64);
            }
        }
        Value::Object(fields) => fields.values_mut().for_each(normalize_whole_numbers),
        Value::Array(items) => items.iter_mut().for_each(normalize_whole_numbers),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use torii_proto::envoy::config::core::v3::DataSource;
    use torii_proto::envoy::config::core::v3::data_source::Specifier;
    use torii_proto::envoy::extensions::transport_sockets::tls::v3::secret::Type;
    use torii_proto::envoy::extensions::transport_sockets::tls::v3::{Secret, TlsCertificate};
    use torii_resource::redact::{MASK, MASK_BASE64};

    use super::*;

    fn certificate() -> XdsSnapshot {
        let inline = |text: &str| {
            Some(DataSource {
                specifier: Some(Specifier::InlineBytes(text.as_bytes().to_vec())),
                ..DataSource::default()
            })
        };
        let secret = Secret {
            name: "cert".to_owned(),
            r#type: Some(Type::TlsCertificate(TlsCertificate {
                certificate_chain: inline("chain"),
                private_key: inline("key"),
                ..TlsCertificate::default()
            })),
        };
        let mut snapshot = XdsSnapshot::new();
        snapshot.insert(TypeUrl::Secret, XdsResource::new("cert", &secret));
        snapshot
    }

    #[test]
    fn private_key_is_masked_but_certificate_is_not() {
        let document =
            ConfigDocument::from_snapshot(&certificate(), RedactionMode::Masked).unwrap();
        let expected = json!({
            "name": "cert",
            "tlsCertificate": {
                "certificateChain": {"inlineBytes": "Y2hhaW4="},
                "privateKey": {"inlineBytes": MASK_BASE64},
            },
        });
        assert_eq!(document.secrets["cert"], expected);
        // The masked secret is still a valid message.
        descriptor::from_json(TypeUrl::Secret.as_str(), &document.secrets["cert"]).unwrap();
    }

    #[test]
    fn private_key_is_shown_on_request() {
        let document = ConfigDocument::from_snapshot(&certificate(), RedactionMode::Shown).unwrap();
        let key = &document.secrets["cert"]["tlsCertificate"]["privateKey"];
        assert_eq!(*key, json!({"inlineBytes": "a2V5"}));
    }

    #[test]
    fn keys_nested_in_other_resources_are_masked() {
        const TLS: &str =
            "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext";
        let mut json = json!({"filterChains": [{"transportSocket": {"typedConfig": {"@type": TLS, "commonTlsContext": {
            "tlsCertificates": [{
                "certificateChain": {"inlineString": "chain"},
                "privateKey": {"inlineString": "key"},
                "password": {"filename": "/etc/password"},
            }],
        }}}}]});
        redact::mask_envoy_message(TypeUrl::Listener.as_str(), &mut json);
        let context =
            &json["filterChains"][0]["transportSocket"]["typedConfig"]["commonTlsContext"];
        let expected = json!({
            "certificateChain": {"inlineString": "chain"},
            "privateKey": {"inlineString": MASK},
            "password": {"filename": "/etc/password"},
        });
        assert_eq!(context["tlsCertificates"][0], expected);
    }

    #[test]
    fn whole_numbers_have_no_fraction() {
        let mut json = json!({"limit": 10_000.0, "list": [0.5, -3.0, 7], "much": 1e300});
        normalize_whole_numbers(&mut json);
        let text = json.to_string();
        assert_eq!(text, r#"{"limit":10000,"list":[0.5,-3,7],"much":1e+300}"#);
    }

    #[test]
    fn document_keys_have_fixed_order() {
        let text = serde_json::to_string(&ConfigDocument::default()).unwrap();
        assert_eq!(
            text,
            r#"{"listeners":{},"routes":{},"clusters":{},"endpoints":{},"secrets":{},"runtimes":{}}"#
        );
    }
}
