//! The bootstrap exchange: the response that kuma-dp parses and the configuration that Envoy loads.

use std::collections::BTreeMap;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use torii_testing::{Bootstrap, Envoy};

use super::{
    RECORDING, ZONE, bootstrap_request, fetch_bootstrap, issue_token, recorded_exchange,
    start_deployment, xds_port_client,
};
use crate::kuma_fixtures::load_fixture;
use crate::recorded::{load_recording, text};

/// Path prefixes where Torii's bootstrap intentionally differs from the recorded one, each with the
/// reason.
const INTENTIONAL_DIFFERENCES: [(&str, &str); 12] = [
    (
        "layeredRuntime.layers.0.staticLayer.envoy.reloadable_features.getaddrinfo_no_ai_flags",
        "a backend may listen only on ::1",
    ),
    (
        "layeredRuntime.layers.0.staticLayer.envoy.reloadable_features.non_graceful_drain_notifies_connections",
        "WebSockets outlive a reload",
    ),
    (
        "dynamicResources.adsConfig.grpcServices.0.envoyGrpc.retryPolicy",
        "proxies reconnect within seconds after a zone restarts",
    ),
    (
        "admin.allowPaths",
        "any local user can reach the admin port, and the configuration contains the token",
    ),
    ("hdsConfig", "a gateway has no application to probe"),
    (
        "clusterManager",
        "load reports are used to detect unhealthy endpoints",
    ),
    (
        "inlineHeaders",
        "the header of unsent requests is looked up in every response",
    ),
    (
        "deferredStatOptions",
        "unused clusters need no traffic stats",
    ),
    (
        "statsConfig",
        "stats tags cost a gateway's Envoy 25 ms per cluster",
    ),
    ("node.metadata.spireAgent", "SPIRE is not supported"),
    ("node.metadata.features", "listed in request order"),
    (
        "node.metadata.version.envoy.kumaDpCompatible",
        "copied from the request; Kuma omits false",
    ),
];
/// Paths whose values depend on the deployment and therefore differ from the recording.
const DEPLOYMENT_SPECIFIC: [&str; 11] = [
    "admin.address.socketAddress.portValue",
    "dynamicResources.adsConfig.grpcServices.0.initialMetadata.0.value",
    "node.metadata.dataplane.admin.port",
    "node.metadata.dataplane.resource",
    "node.metadata.workdir",
    "staticResources.clusters.0.loadAssignment.endpoints.0.lbEndpoints.0.endpoint.address.pipe.path",
    "staticResources.clusters.1.loadAssignment.endpoints.0.lbEndpoints.0.endpoint.address.socketAddress",
    "staticResources.clusters.1.transportSocket.typedConfig.sni",
    "staticResources.secrets.0.validationContext.matchTypedSubjectAltNames.0.matcher.exact",
    "staticResources.secrets.0.validationContext.matchTypedSubjectAltNames.1.matcher.exact",
    "staticResources.secrets.0.validationContext.trustedCa.inlineBytes",
];

/// Flattens `value` into a map from dotted path to leaf value.
fn flatten(value: &Value) -> BTreeMap<String, String> {
    fn walk(value: &Value, path: &str, leaves: &mut BTreeMap<String, String>) {
        let child_path = |key: &str| match path {
            "" => key.to_owned(),
            path => format!("{path}.{key}"),
        };
        match value {
            Value::Object(fields) if !fields.is_empty() => {
                for (key, value) in fields {
                    walk(value, &child_path(key), leaves);
                }
            }
            Value::Array(items) if !items.is_empty() => {
                for (index, value) in items.iter().enumerate() {
                    walk(value, &child_path(&index.to_string()), leaves);
                }
            }
            other => {
                leaves.insert(path.to_owned(), other.to_string());
            }
        }
    }
    let mut found = BTreeMap::new();
    walk(value, "", &mut found);
    found
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, Kuma recordings"]
async fn bootstrap_matches_kuma_and_passes_envoy_validation() {
    let recording = load_recording(RECORDING);
    let envoy = torii_testing::envoy();
    check_bootstrap(&recording, Some(&envoy)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bootstrap_matches_fixture() {
    check_bootstrap(&load_fixture("kuma-dp", "start"), None).await;
}

async fn check_bootstrap(recording: &[Value], envoy: Option<&Path>) {
    let deployment = start_deployment().await;
    let token = issue_token(recording, &deployment).await;
    let (response, document) = fetch_bootstrap(recording, &deployment, &token).await;
    let recorded: Value =
        serde_json::from_str(text(recorded_exchange(recording), "response_body_raw")).unwrap();
    let sidecar = "kumaSidecarConfiguration";
    let mut expected = recorded[sidecar].clone();
    expected["networking"]["address"] = deployment.layout().zone_address(0).to_string().into();
    for (key, value) in flatten(&expected) {
        assert_eq!(flatten(&response[sidecar]).get(&key), Some(&value), "{key}");
    }

    let kuma = STANDARD.decode(text(&recorded, "bootstrap")).unwrap();
    let kuma: Value = serde_saphyr::from_str(std::str::from_utf8(&kuma).unwrap()).unwrap();
    let kuma = flatten(&kuma);
    let torii = flatten(&document);
    let may_differ = |path: &String| {
        INTENTIONAL_DIFFERENCES
            .iter()
            .any(|(prefix, _)| path.starts_with(prefix))
    };
    for (path, value) in &kuma {
        let found = torii.get(path);
        assert!(
            found.is_some() || may_differ(path),
            "the bootstrap is missing {path}"
        );
        if !may_differ(path)
            && !DEPLOYMENT_SPECIFIC
                .iter()
                .any(|prefix| path.starts_with(prefix))
        {
            assert_eq!(found, Some(value), "{path}");
        }
    }
    let extra: Vec<_> = torii
        .keys()
        .filter(|path| !kuma.contains_key(*path) && !may_differ(path))
        .collect();
    assert!(
        extra.is_empty(),
        "fields that Kuma does not send: {extra:?}"
    );
    assert_eq!(
        torii["dynamicResources.adsConfig.apiType"], "\"GRPC\"",
        "this kuma-dp version does not advertise delta xDS"
    );
    if let Some(envoy) = envoy {
        Envoy::validate(envoy, Bootstrap::Yaml(&document.to_string())).unwrap();
    }
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma recordings"]
async fn bootstrap_errors_use_status_codes_that_kuma_dp_expects() {
    let recording = load_recording(RECORDING);
    check_errors(&recording).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bootstrap_errors_for_fixture_use_status_codes_that_kuma_dp_expects() {
    check_errors(&load_fixture("kuma-dp", "start")).await;
}

async fn check_errors(recording: &[Value]) {
    let deployment = start_deployment().await;
    let token = issue_token(recording, &deployment).await;
    let zone = xds_port_client(&deployment);
    let json = [
        ("accept", "application/json"),
        ("content-type", "application/json"),
    ];
    let post = async |modify: fn(&mut Value)| {
        let mut body = bootstrap_request(recording, &deployment, &token);
        modify(&mut body);
        zone.send("POST", "/bootstrap", &json, Some(&body.to_string()))
            .await
    };
    let malformed = zone.send("POST", "/bootstrap", &json, Some("{")).await;
    assert_eq!((malformed.status, malformed.body.as_str()), (400, ""));
    let no_token = post(|body| body["dataplaneToken"] = "".into()).await;
    assert_eq!(no_token.status, 422, "{}", no_token.body);
    // kuma-dp prints the body and exits. The token is for another mesh, so the body must not reveal
    // whether this mesh exists.
    let no_mesh = post(|body| {
        body["mesh"] = "nomesh".into();
        body["dataplaneResource"] = "".into();
    })
    .await;
    assert_eq!(
        (no_mesh.status, no_mesh.body.contains("nomesh")),
        (403, false)
    );
    // The Dataplane does not exist yet. kuma-dp retries only if the body is empty.
    let no_dataplane = post(|body| body["dataplaneResource"] = "".into()).await;
    assert_eq!((no_dataplane.status, no_dataplane.body.as_str()), (404, ""));
    let invalid = post(|body| body["dataplaneResource"] = r#"{"type":"Dataplane"}"#.into()).await;
    assert_eq!(invalid.status, 422, "{}", invalid.body);
    // Very old proxies send no `Accept` header and receive the bare bootstrap.
    let body = bootstrap_request(recording, &deployment, &token).to_string();
    let legacy = zone.send("POST", "/bootstrap", &[], Some(&body)).await;
    assert_eq!(
        (legacy.status, legacy.header("content-type")),
        (200, "text/x-yaml")
    );
    assert_eq!(deployment.zone(ZONE).unwrap().index, 0);
    deployment.stop().await;
}
