//! Replays recordings of kuma-dp 2.13.9 and Envoy 1.40 against a running zone.

mod bootstrap;
mod gateway;
mod hds;
mod replay;
mod sidecar;

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use torii_local::LocalDeployment;
use torii_local::kuma::{gateway as mesh_gateway, route};
use torii_testing::{Bootstrap, Envoy};

use crate::https::HttpsClient;
use crate::recorded::text;
use crate::without_envoy;

const RECORDING: &str = "dp/gateway-start-and-changes.jsonl";
const ZONE: &str = "east";
const PROXY: &str = "gw-east";

/// Starts a deployment with a MeshGateway and a route, but no proxy.
async fn start_deployment() -> LocalDeployment {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&[ZONE]))
        .await
        .unwrap();
    deployment
        .apply(&format!("{}---\n{}", mesh_gateway(), route()))
        .await
        .unwrap();
    deployment
}

/// Issues a token for the recorded proxy as `kumactl` would: with its name and tags, but without a
/// proxy type.
async fn issue_token(recording: &[Value], deployment: &LocalDeployment) -> String {
    let dataplane = recorded_dataplane(recording, deployment);
    let dataplane: Value = serde_json::from_str(&dataplane).unwrap();
    let tags = &dataplane["networking"]["gateway"]["tags"];
    let tags = tags
        .as_object()
        .unwrap()
        .iter()
        .map(|(tag, value)| format!("{tag}={}", value.as_str().unwrap()))
        .collect::<Vec<_>>()
        .join(",");
    let generate = [
        "generate",
        "dataplane-token",
        "--name",
        PROXY,
        "--tag",
        &tags,
    ];
    let token = deployment.torii_in(ZONE, &generate, "").await.unwrap();
    token.trim().to_owned()
}

/// Returns a client for the zone's data plane port.
fn xds_port_client(deployment: &LocalDeployment) -> HttpsClient {
    HttpsClient::new(
        (deployment.layout().zone_address(0), 5678),
        &deployment.layout().zone_ca(ZONE),
    )
}

/// Returns the recorded `POST /bootstrap` exchange.
fn recorded_exchange(recording: &[Value]) -> &Value {
    recording
        .iter()
        .find(|event| event["event"] == "http")
        .unwrap()
}

/// Returns the recorded Dataplane with this deployment's address and admin port.
fn recorded_dataplane(recording: &[Value], deployment: &LocalDeployment) -> String {
    let body = &recorded_exchange(recording)["request_body_json"];
    let mut dataplane: Value = serde_json::from_str(text(body, "dataplaneResource")).unwrap();
    let networking = &mut dataplane["networking"];
    networking["address"] = deployment.layout().zone_address(0).to_string().into();
    networking["admin"]["port"] = deployment.layout().admin_port(0).into();
    dataplane.to_string()
}

/// Returns the recorded bootstrap request with this deployment's token, address and CA certificate.
fn bootstrap_request(recording: &[Value], deployment: &LocalDeployment, token: &str) -> Value {
    let mut body = recorded_exchange(recording)["request_body_json"].clone();
    body["dataplaneToken"] = token.into();
    body["dataplaneResource"] = recorded_dataplane(recording, deployment).into();
    body["caCert"] = std::fs::read_to_string(deployment.layout().zone_ca(ZONE))
        .unwrap()
        .into();
    body["workdir"] = deployment.layout().dir.display().to_string().into();
    body
}

/// Requests a bootstrap as kuma-dp does. Returns the response and the Envoy bootstrap that it
/// contains.
async fn fetch_bootstrap(
    recording: &[Value],
    deployment: &LocalDeployment,
    token: &str,
) -> (Value, Value) {
    fetch_bootstrap_with(
        recording,
        deployment,
        &bootstrap_request(recording, deployment, token),
    )
    .await
}

/// Like [`fetch_bootstrap`], but with a custom request.
async fn fetch_bootstrap_with(
    recording: &[Value],
    deployment: &LocalDeployment,
    request: &Value,
) -> (Value, Value) {
    let recorded = recorded_exchange(recording);
    let headers: Vec<(&str, &str)> = ["Accept", "Accept-Encoding", "Content-Type", "User-Agent"]
        .map(|name| (name, recorded["request_headers"][name][0].as_str().unwrap()))
        .into();
    let body = serde_json::to_string_pretty(request).unwrap();
    let response = xds_port_client(deployment)
        .send("POST", "/bootstrap", &headers, Some(&body))
        .await;
    assert_eq!(response.status, 200, "{}", response.body);
    assert_eq!(response.header("content-type"), "application/json");
    assert_eq!(response.header("content-encoding"), "");
    let response = response.json();
    let document = STANDARD.decode(text(&response, "bootstrap")).unwrap();
    let document = serde_saphyr::from_str(std::str::from_utf8(&document).unwrap()).unwrap();
    (response, document)
}

/// Starts Envoy as kuma-dp does, with a YAML file.
fn start_envoy(envoy: &Path, document: &Value) -> Envoy {
    let arguments = ["--disable-hot-restart", "--concurrency", "1", "-l", "info"];
    Envoy::spawn(envoy, &arguments, Bootstrap::Yaml(&document.to_string()))
}
