use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use prost::Message as _;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, Value as Field,
};
use serde_json::{Value, json};

use super::*;
use crate::format::universal;
use crate::kind::Access;
use crate::meta::{Resource, ResourceKey, Stamp};
use crate::registry::KINDS;

const PEM: &str = "-----BEGIN PRIVATE KEY-----\nbm90IGEga2V5\n-----END PRIVATE KEY-----\n";
const CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----\nbm90IG9uZQ==\n-----END CERTIFICATE-----\n";

/// Builds a message with every field set. `variant` selects the member of each oneof.
fn populate(
    descriptor: &MessageDescriptor,
    variant: usize,
    text: &dyn Fn(&FieldDescriptor) -> String,
) -> DynamicMessage {
    let mut message = DynamicMessage::new(descriptor.clone());
    for field in descriptor.fields() {
        if let Some(oneof) = field.containing_oneof() {
            let members: Vec<_> = oneof.fields().collect();
            if members[variant % members.len()] != field {
                continue;
            }
        }
        let value_for = |kind: &Kind| match kind {
            Kind::String => Some(Field::String(text(&field))),
            Kind::Bytes => Some(Field::Bytes(text(&field).into_bytes().into())),
            Kind::Message(inner) if inner.full_name() == "google.protobuf.Struct" => {
                let open = json!({"key": {"inline": BASE64.encode(text(&field))}, "text": PEM});
                Some(Field::Message(
                    DynamicMessage::deserialize(inner.clone(), open).unwrap(),
                ))
            }
            Kind::Message(inner) if inner.full_name() == "google.protobuf.BytesValue" => {
                let bytes = text(&field).into_bytes();
                let mut value = DynamicMessage::new(inner.clone());
                value.set_field_by_name("value", Field::Bytes(bytes.into()));
                Some(Field::Message(value))
            }
            Kind::Message(inner) => Some(Field::Message(populate(inner, variant, text))),
            _ => None,
        };
        let value = match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                value_for(&entry.map_entry_value_field().kind())
                    .map(|value| Field::Map([(MapKey::String("key".into()), value)].into()))
            }
            kind if field.is_list() => value_for(&kind).map(|value| Field::List(vec![value])),
            kind => value_for(&kind),
        };
        if let Some(value) = value {
            message.try_set_field(&field, value).ok();
        }
    }
    message
}

/// Puts a key in every possible field of every kind that non-admins can read, so that new kinds are
/// covered automatically.
#[test]
fn private_keys_are_masked_in_every_field_of_every_kind() {
    let opaque = "neither PEM nor known";
    let everywhere = |_: &FieldDescriptor| PEM.to_owned();
    let in_sources = |field: &FieldDescriptor| match field.name() {
        "inline" | "inlineString" => opaque.to_owned(),
        _ => "x".to_owned(),
    };
    let fills: [&dyn Fn(&FieldDescriptor) -> String; 2] = [&everywhere, &in_sources];
    for kind in KINDS
        .iter()
        .filter(|kind| kind.descriptor.access == Access::Open)
    {
        let message = descriptor::kuma().get_message_by_name(kind.descriptor.message);
        let spec = |variant, fill| match &message {
            Some(message) => populate(message, variant, fill).encode_to_vec(),
            // Opaque kinds have no message, so they can contain any field.
            None => json!({"tls": {"key": PEM, "clientKey": {"inlineString": opaque}}})
                .to_string()
                .into_bytes(),
        };
        for (variant, fill) in (0..12).flat_map(|variant| fills.map(|fill| (variant, fill))) {
            let resource = Resource {
                key: ResourceKey::new(kind.descriptor.name, "default", "a"),
                labels: [("note".to_owned(), PEM.to_owned())].into(),
                spec: spec(variant, fill).into(),
                created: Stamp::default(),
                modified: Stamp::default(),
            };
            let mut document = universal::to_json(&resource).unwrap();
            let found = mask_document(&mut document);
            assert!(!found.newly_masked.is_empty());
            let text = document.to_string();
            for secret in [PEM, opaque] {
                let quoted = Value::from(secret).to_string();
                for form in [quoted.trim_matches('"'), &BASE64.encode(secret)] {
                    assert!(
                        !text.contains(form),
                        "{} leaks {form}: {text}",
                        resource.key
                    );
                }
            }
        }
    }
}

#[test]
fn certificates_are_kept_and_masked_keys_are_reported() {
    let both = format!("{CERTIFICATE}{PEM}");
    let mut document = json!({
        "networking": {"tls": {
            "caCert": {"inlineString": CERTIFICATE},
            "clientCert": {"inline": BASE64.encode(CERTIFICATE)},
            "clientKey": {"secret": "key"},
        }},
        "conf": {"certificates": [{"secret": "a"}, {"inlineString": both}, {"inline": BASE64.encode(&both)}]},
        "newer": {"insecureInline": {"value": "opaque"}},
    });
    let mut expected = document.clone();
    expected["conf"]["certificates"][1] = json!({"inlineString": MASK});
    expected["conf"]["certificates"][2] = json!({"inline": MASK_BASE64});
    expected["newer"]["insecureInline"]["value"] = json!(MASK);
    let found = mask_document(&mut document);
    assert_eq!(document, expected);
    let paths = [
        "conf.certificates[1].inlineString",
        "conf.certificates[2].inline",
        "newer.insecureInline.value",
    ];
    assert_eq!(found.newly_masked, paths);
    let again = mask_document(&mut document);
    assert_eq!(
        (again.newly_masked, again.already_masked),
        (Vec::new(), paths.map(str::to_owned).to_vec())
    );
}

#[test]
fn only_sensitive_envoy_fields_are_masked_in_template_text() {
    let secret = "\
# the site's
\"@type\": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret
name: site
tls_certificate:
  certificate_chain: {filename: /etc/site.pem}
  private_key: {inline_bytes: c2VjcmV0}
";
    let plain = "# a comment\nconnect_timeout: 3s\n";
    let socket = r#"{"transportSocket": {"name": "tls", "typedConfig": {
        "@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
        "commonTlsContext": {"tlsCertificates": [{"password": {"inlineString": "hunter2"}}]}}}}"#;
    let mut document = json!({"conf": {
        "resources": [{"name": "site", "resource": secret}],
        "modifications": [
            {"cluster": {"operation": "patch", "value": plain}},
            {"cluster": {"operation": "patch", "value": socket}},
            {"listener": {"operation": "patch", "value": "name: ["}},
        ],
    }});
    let found = mask_document(&mut document);
    assert_eq!(
        found.newly_masked,
        [
            "conf.resources[0].resource",
            "conf.modifications[1].cluster.value",
            "conf.modifications[2].listener.value",
        ]
    );
    let conf = &document["conf"];
    let redacted = conf["resources"][0]["resource"].as_str().unwrap();
    assert!(
        redacted.contains("/etc/site.pem") && redacted.contains(MASK_BASE64),
        "{redacted}"
    );
    assert!(!redacted.contains("c2VjcmV0"), "{redacted}");
    assert_eq!(conf["modifications"][0]["cluster"]["value"], plain);
    let socket = conf["modifications"][1]["cluster"]["value"]
        .as_str()
        .unwrap();
    assert!(
        socket.contains("typedConfig") && !socket.contains("hunter2"),
        "{socket}"
    );
    assert_eq!(conf["modifications"][2]["listener"]["value"], MASK);
}

#[test]
fn key_is_detected_at_any_base64_alignment() {
    for before in ["", "x", "xy"] {
        let encoded = BASE64.encode(format!("{before}{PEM}"));
        let lines: Vec<String> = encoded
            .as_bytes()
            .chunks(7)
            .map(|line| String::from_utf8_lossy(line).into())
            .collect();
        for text in [encoded.clone(), lines.join("\n  ")] {
            assert!(is_private_key(&text), "{text}");
        }
        assert!(may_contain_key_or_mask(encoded.as_bytes()));
    }
    assert!(!is_private_key(CERTIFICATE));
    assert!(!may_contain_key_or_mask(CERTIFICATE.as_bytes()));
}
