//! Parts as one document that people and programs read: by type and name, in protobuf's JSON form.
//!
//! For `torii translate` and `torii inspect`; nothing that goes to Envoy passes here.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use torii_proto::descriptor::{self, DescriptorError};
use torii_resource::redact;

use crate::resource::{TypeUrl, XdsSnapshot};

pub use torii_resource::redact::RedactionMode;

/// Configuration of one proxy's Envoy: for each type a map from resource name to the resource. Always in the same order.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ConfigDocument {
    /// LDS.
    pub listeners: BTreeMap<String, Value>,
    /// RDS.
    pub routes: BTreeMap<String, Value>,
    /// CDS.
    pub clusters: BTreeMap<String, Value>,
    /// EDS.
    pub endpoints: BTreeMap<String, Value>,
    /// SDS.
    pub secrets: BTreeMap<String, Value>,
    /// RTDS.
    pub runtimes: BTreeMap<String, Value>,
    /// SRDS; left out when there are none, as for most proxies.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub scoped_routes: BTreeMap<String, Value>,
    /// ECDS; left out when there are none.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub extension_configs: BTreeMap<String, Value>,
}

impl ConfigDocument {
    /// Parts in readable form.
    ///
    /// # Errors
    /// When a part holds a message that this build does not know.
    pub fn of(parts: &XdsSnapshot, keys: RedactionMode) -> Result<Self, DescriptorError> {
        let mut document = Self::default();
        for (of, part) in parts.iter() {
            let mut json = descriptor::to_json(of.as_str(), &part.body)?;
            if keys == RedactionMode::Masked {
                redact::hide_in_envoy(of.as_str(), &mut json);
            }
            write_whole_numbers(&mut json);
            document.of_type_mut(of).insert(part.name.clone(), json);
        }
        Ok(document)
    }

    fn of_type_mut(&mut self, of: TypeUrl) -> &mut BTreeMap<String, Value> {
        match of {
            TypeUrl::Cluster => &mut self.clusters,
            TypeUrl::Endpoint => &mut self.endpoints,
            TypeUrl::Listener => &mut self.listeners,
            TypeUrl::Route => &mut self.routes,
            TypeUrl::Secret => &mut self.secrets,
            TypeUrl::Runtime => &mut self.runtimes,
            TypeUrl::ScopedRoute => &mut self.scoped_routes,
            TypeUrl::ExtensionConfig => &mut self.extension_configs,
        }
    }
}

/// Numbers without a fraction as protobuf's own libraries write them: `10000`, not `10000.0`.
#[expect(
    clippy::cast_possible_truncation,
    reason = "a whole number in the range of an i64"
)]
fn write_whole_numbers(json: &mut Value) {
    /// Up to here every whole number is a double.
    const MOST: f64 = 9_007_199_254_740_992.0;

    match json {
        Value::Number(number) if number.is_f64() => {
            let whole = number.as_f64();
            let whole = whole.filter(|value| value.fract() == 0.0 && value.abs() <= MOST);
            if let Some(value) = whole {
                *json = Value::from(value as i64);
            }
        }
        Value::Object(fields) => fields.values_mut().for_each(write_whole_numbers),
        Value::Array(items) => items.iter_mut().for_each(write_whole_numbers),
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

    use super::*;
    use crate::resource::XdsResource;
    use torii_resource::redact::{MASK, MASK_BASE64};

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
        let mut parts = XdsSnapshot::new();
        parts.insert(TypeUrl::Secret, XdsResource::new("cert", &secret));
        parts
    }

    #[test]
    fn a_private_key_is_masked_and_its_certificate_is_not() {
        let document = ConfigDocument::of(&certificate(), RedactionMode::Masked).unwrap();
        let expected = json!({
            "name": "cert",
            "tlsCertificate": {
                "certificateChain": {"inlineBytes": "Y2hhaW4="},
                "privateKey": {"inlineBytes": MASK_BASE64},
            },
        });
        assert_eq!(document.secrets["cert"], expected);
        // Still the message that it says it is.
        descriptor::from_json(TypeUrl::Secret.as_str(), &document.secrets["cert"]).unwrap();
    }

    #[test]
    fn a_private_key_is_shown_on_request() {
        let document = ConfigDocument::of(&certificate(), RedactionMode::Shown).unwrap();
        let key = &document.secrets["cert"]["tlsCertificate"]["privateKey"];
        assert_eq!(*key, json!({"inlineBytes": "a2V5"}));
    }

    #[test]
    fn keys_inside_of_other_resources_are_masked_too() {
        const TLS: &str =
            "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext";
        let mut json = json!({"filterChains": [{"transportSocket": {"typedConfig": {"@type": TLS, "commonTlsContext": {
            "tlsCertificates": [{
                "certificateChain": {"inlineString": "chain"},
                "privateKey": {"inlineString": "key"},
                "password": {"filename": "/etc/password"},
            }],
        }}}}]});
        redact::hide_in_envoy(TypeUrl::Listener.as_str(), &mut json);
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
    fn a_number_without_a_fraction_is_written_without_one() {
        let mut json = json!({"limit": 10_000.0, "list": [0.5, -3.0, 7], "much": 1e300});
        write_whole_numbers(&mut json);
        let text = json.to_string();
        assert_eq!(text, r#"{"limit":10000,"list":[0.5,-3,7],"much":1e+300}"#);
    }

    #[test]
    fn the_keys_of_the_document_have_a_fixed_order() {
        let text = serde_json::to_string(&ConfigDocument::default()).unwrap();
        assert_eq!(
            text,
            r#"{"listeners":{},"routes":{},"clusters":{},"endpoints":{},"secrets":{},"runtimes":{}}"#
        );
    }
}
