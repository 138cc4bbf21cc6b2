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

/// A message with every field set, and of each oneof the `turn`-th member.
fn full(
    of: &MessageDescriptor,
    turn: usize,
    text: &dyn Fn(&FieldDescriptor) -> String,
) -> DynamicMessage {
    let mut message = DynamicMessage::new(of.clone());
    for field in of.fields() {
        if let Some(oneof) = field.containing_oneof() {
            let members: Vec<_> = oneof.fields().collect();
            if members[turn % members.len()] != field {
                continue;
            }
        }
        let one = |kind: &Kind| match kind {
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
            Kind::Message(inner) => Some(Field::Message(full(inner, turn, text))),
            _ => None,
        };
        let value = match field.kind() {
            Kind::Message(entry) if field.is_map() => one(&entry.map_entry_value_field().kind())
                .map(|value| Field::Map([(MapKey::String("key".into()), value)].into())),
            kind if field.is_list() => one(&kind).map(|value| Field::List(vec![value])),
            kind => one(&kind),
        };
        if let Some(value) = value {
            message.try_set_field(&field, value).ok();
        }
    }
    message
}

/// Every kind that users without rights read, with a key wherever one fits: a new kind is looked at too.
#[test]
fn no_kind_shows_a_private_key_wherever_it_is() {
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
        let spec = |turn, fill| match &message {
            Some(message) => full(message, turn, fill).encode_to_vec(),
            // Kinds that are only carried have no message: any field may stand in them.
            None => json!({"tls": {"key": PEM, "clientKey": {"inlineString": opaque}}})
                .to_string()
                .into_bytes(),
        };
        for (turn, fill) in (0..12).flat_map(|turn| fills.map(|fill| (turn, fill))) {
            let resource = Resource {
                key: ResourceKey::new(kind.descriptor.name, "default", "a"),
                labels: [("note".to_owned(), PEM.to_owned())].into(),
                spec: spec(turn, fill).into(),
                created: Stamp::default(),
                modified: Stamp::default(),
            };
            let mut document = universal::to_json(&resource).unwrap();
            let found = hide(&mut document);
            assert!(!found.private.is_empty());
            let text = document.to_string();
            for secret in [PEM, opaque] {
                let quoted = Value::from(secret).to_string();
                for form in [quoted.trim_matches('"'), &BASE64.encode(secret)] {
                    assert!(
                        !text.contains(form),
                        "{} shows {form}: {text}",
                        resource.key
                    );
                }
            }
        }
    }
}

#[test]
fn certificates_stay_and_keys_are_named() {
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
    let found = hide(&mut document);
    assert_eq!(document, expected);
    let places = [
        "conf.certificates[1].inlineString",
        "conf.certificates[2].inline",
        "newer.insecureInline.value",
    ];
    assert_eq!(found.private, places);
    let again = hide(&mut document);
    assert_eq!(
        (again.private, again.masks),
        (Vec::new(), places.map(str::to_owned).to_vec())
    );
}

#[test]
fn what_envoy_marks_is_hidden_in_a_templates_text_and_the_rest_stays() {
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
    let found = hide(&mut document);
    assert_eq!(
        found.private,
        [
            "conf.resources[0].resource",
            "conf.modifications[1].cluster.value",
            "conf.modifications[2].listener.value",
        ]
    );
    let conf = &document["conf"];
    let shown = conf["resources"][0]["resource"].as_str().unwrap();
    assert!(
        shown.contains("/etc/site.pem") && shown.contains(MASK_BASE64),
        "{shown}"
    );
    assert!(!shown.contains("c2VjcmV0"), "{shown}");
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
fn a_key_is_seen_in_any_form_of_base64() {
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
        assert!(is_conspicuous(encoded.as_bytes()));
    }
    assert!(!is_private_key(CERTIFICATE));
    assert!(!is_conspicuous(CERTIFICATE.as_bytes()));
}
