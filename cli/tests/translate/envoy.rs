//! The real Envoy, asked whether it takes an answer.

use torii_testing::static_envoy;

use std::path::Path;

use serde_json::{Map, Value};

use static_envoy::Static;
pub(crate) use torii_testing::envoy as found;

/// Certificate in the place of secrets that nobody has offline, so that Envoy can read one.
const CERTIFICATE: &str = include_str!("../../../zone/render/tests/tls/rsa-2048.crt");
const KEY: &str = include_str!("../../../zone/render/tests/tls/rsa-2048.key");

/// Returns Envoy's words when it refuses an answer or finds something deprecated in it.
pub(crate) fn refusal(envoy: &Path, mut answer: Value) -> Option<String> {
    readable(&mut answer);
    let mut of_type = |name: &str| match answer[name].take() {
        Value::Object(resources) => resources,
        _ => Map::new(),
    };
    let all = Static {
        listeners: of_type("listeners"),
        routes: of_type("routes"),
        clusters: of_type("clusters"),
        endpoints: of_type("endpoints"),
        secrets: of_type("secrets"),
        runtimes: of_type("runtimes"),
    };
    static_envoy::refusal(envoy, all.bootstrap())
}

/// Something that can be read in the place of placeholders such as `<certificate of the proxy>`.
fn readable(json: &mut Value) {
    match json {
        Value::String(text) => {
            // Of bytes the same in base64.
            if text.starts_with("<certificate") || text.starts_with("PGNlcnRpZmljYXRl") {
                CERTIFICATE.clone_into(text);
            } else if text.starts_with("<private key") || text.starts_with("PHByaXZhdGUga2V5") {
                KEY.clone_into(text);
            }
        }
        Value::Object(fields) => {
            for name in ["certificateChain", "privateKey", "trustedCa"] {
                let source = fields.get_mut(name).and_then(Value::as_object_mut);
                if let Some(source) = source
                    && let Some(bytes) = source.remove("inlineBytes")
                {
                    source.insert("inlineString".to_owned(), bytes);
                }
            }
            fields.values_mut().for_each(readable);
        }
        Value::Array(items) => items.iter_mut().for_each(readable),
        _ => {}
    }
}
