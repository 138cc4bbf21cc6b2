//! Validates translated configuration with a real Envoy.

use torii_testing::static_envoy;

use std::path::Path;

use serde_json::{Map, Value};

use static_envoy::StaticResources;
pub(crate) use torii_testing::envoy as found;

/// Stands in for secrets that are not available offline, so that Envoy can load a certificate.
const CERTIFICATE: &str = include_str!("../../../zone/pipeline/tests/tls/rsa-2048.crt");
const KEY: &str = include_str!("../../../zone/pipeline/tests/tls/rsa-2048.key");

/// Returns Envoy's error message if it rejects the configuration or finds a deprecated field.
pub(crate) fn validation_error(envoy: &Path, mut config: Value) -> Option<String> {
    fill_placeholders(&mut config);
    let mut take_section = |name: &str| match config[name].take() {
        Value::Object(resources) => resources,
        _ => Map::new(),
    };
    let static_resources = StaticResources {
        listeners: take_section("listeners"),
        routes: take_section("routes"),
        clusters: take_section("clusters"),
        endpoints: take_section("endpoints"),
        secrets: take_section("secrets"),
        runtimes: take_section("runtimes"),
    };
    static_envoy::validation_error(envoy, static_resources.bootstrap())
}

/// Replaces placeholders such as `<certificate of the proxy>` with a valid certificate or key.
fn fill_placeholders(json: &mut Value) {
    match json {
        Value::String(text) => {
            // Bytes fields hold the same placeholder in base64.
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
            fields.values_mut().for_each(fill_placeholders);
        }
        Value::Array(items) => items.iter_mut().for_each(fill_placeholders),
        _ => {}
    }
}
