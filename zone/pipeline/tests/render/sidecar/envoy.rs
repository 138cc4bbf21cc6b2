//! Checks that a real Envoy accepts inbound configuration without deprecation warnings.

use serde_json::{Value, json};

use torii_ir::{SecretName, SecretString};
use torii_proto::descriptor;
use torii_render::tls::secret;
use torii_render::{Rendered, TypeUrl};

use super::{ALLOW_WEB, DELAY, LIMIT, MTLS_OFF, PERMISSIVE, STRICT, dataplane, rendered};
use crate::support;

/// Builds a static bootstrap in which the referenced secrets are static too.
pub(super) fn bootstrap(rendered: &Rendered) -> Value {
    let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tls/");
    let read = |name: &str| std::fs::read_to_string(format!("{dir}{name}")).unwrap();
    let key = SecretString::new(read("prime256v1.key"));
    let secrets = [
        secret::identity("default", &read("prime256v1.crt"), &key),
        secret::trust_bundle(&SecretName::ca("default"), &read("rsa-2048.crt")),
    ];
    let secrets = secrets
        .each_ref()
        .map(|resource| descriptor::to_json(TypeUrl::Secret.as_str(), &resource.body).unwrap());
    let all = |type_url| {
        support::resources_as_json(&rendered.resources, type_url)
            .into_iter()
            .map(|(_, json)| json)
            .collect::<Vec<_>>()
    };
    json!({
        "node": {"id": "test", "cluster": "test"},
        "staticResources": {
            "secrets": secrets,
            "listeners": all(TypeUrl::Listener),
            "clusters": all(TypeUrl::Cluster),
        },
    })
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_inbounds_of_every_protocol_and_mode() {
    let envoy = support::envoy();
    let protocols = ["http", "http2", "grpc", "kafka", "tcp"];
    let inbounds: Vec<_> = protocols
        .iter()
        .enumerate()
        .map(|(i, protocol)| {
            format!("{{port: {}, servicePort: {}, tags: {{kuma.io/service: backend, kuma.io/protocol: {protocol}}}}}", 8080 + i, 9090 + i)
        })
        .collect();
    let dataplane = dataplane(&inbounds.join(", "));
    let special_characters = DELAY
        .replace("name: delay", "name: odd")
        .replace("service: web", r"service: 'a(b|[c]\d{1}*+?^$.', version: '*'")
        .replace(
            "delay: {percentage: 50, value: 5s}",
            "abort: {percentage: 0.5, httpStatus: 503}, responseBandwidth: {percentage: 100, limit: 50 mbps}",
        );
    let transparent = dataplane.replace(
        "inbound:",
        "transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}, inbound:",
    );
    for (mesh, dataplane) in [
        (MTLS_OFF, &dataplane),
        (STRICT, &dataplane),
        (PERMISSIVE, &dataplane),
        (PERMISSIVE, &transparent),
    ] {
        for permissions in [&[][..], &[ALLOW_WEB]] {
            let documents = [
                &[mesh, dataplane, DELAY, &special_characters, LIMIT],
                permissions,
            ]
            .concat();
            let rendered = rendered(&documents);
            assert_eq!(rendered.errors, []);
            let served = rendered
                .resources
                .of_type(TypeUrl::Listener)
                .filter(|resource| resource.name.starts_with("inbound:127."));
            assert_eq!(served.count(), 5);
            assert_eq!(
                support::validation_error(&envoy, bootstrap(&rendered)),
                None
            );
        }
    }
}
