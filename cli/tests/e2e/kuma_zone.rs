//! Replays the recorded first connection of a Kuma 2.13.9 zone against a running Torii global
//! control plane.

mod differences;
mod ingress;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;

use base64::Engine as _;
use prost::Message as _;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codec::CompressionEncoding;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint};
use tonic::{Request, Streaming};
use torii_local::LocalDeployment;
use torii_local::kuma::{gateway, route};
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, Resource,
};
use torii_proto::kuma::mesh::v1alpha1::sync::client::KDSSyncServiceClient;
use torii_proto::kuma::mesh::v1alpha1::{KumaResource, kuma_resource};
use torii_resource::registry;

use crate::kuma_fixtures::load_fixture;
use crate::recorded::{message, messages};
use crate::{DEADLINE, without_envoy};

const ZONE: &str = "east";
const WRAPPER_TYPE_URL: &str = "type.googleapis.com/kuma.mesh.v1alpha1.KumaResource";

/// Returns the recorded subscriptions.
fn subscriptions() -> Vec<DeltaDiscoveryRequest> {
    let shared = torii_testing::shared();
    read_subscriptions(&shared.join("recordings/kds/first-join.jsonl"))
}

fn read_subscriptions(file: &Path) -> Vec<DeltaDiscoveryRequest> {
    let text = std::fs::read_to_string(file).unwrap();
    let mut seen = BTreeSet::new();
    text.lines()
        .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap())
        .filter(|line| {
            line["event"] == "message"
                && line["method"]
                    .as_str()
                    .unwrap_or_default()
                    .ends_with("GlobalToZoneSync")
        })
        .filter(|line| {
            line["type"]
                .as_str()
                .unwrap_or_default()
                .ends_with("DeltaDiscoveryRequest")
        })
        .map(|line| {
            let raw = base64::engine::general_purpose::STANDARD
                .decode(line["raw"].as_str().unwrap())
                .unwrap();
            DeltaDiscoveryRequest::decode(raw.as_slice()).unwrap()
        })
        // The recording spans several reconnects. Keep only the first subscription of each type.
        .filter(|request| {
            request.response_nonce.is_empty() && seen.insert(request.type_url.clone())
        })
        .collect()
}

/// Opens a KDS connection to the global control plane.
async fn connect(deployment: &LocalDeployment) -> KDSSyncServiceClient<Channel> {
    let node = deployment.layout().node_address(0);
    let tls = ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(
            std::fs::read(deployment.layout().global_ca()).unwrap(),
        ))
        .domain_name(node.to_string());
    let endpoint =
        Endpoint::from_shared(format!("https://{}", SocketAddr::from((node, 5685)))).unwrap();
    let channel = endpoint.tls_config(tls).unwrap().connect().await.unwrap();
    // Kuma zones use gzip in both directions.
    KDSSyncServiceClient::new(channel)
        .send_compressed(CompressionEncoding::Gzip)
        .accept_compressed(CompressionEncoding::Gzip)
}

/// Builds a streaming request with the recorded zone's headers.
fn stream_request<T>(outgoing: mpsc::Receiver<T>) -> Request<ReceiverStream<T>> {
    let mut request = Request::new(ReceiverStream::new(outgoing));
    let metadata = request.metadata_mut();
    metadata.insert("client-id", ZONE.parse().unwrap());
    metadata.insert("kds-version", "v3".parse().unwrap());
    metadata.append("features", "zone-ping-health".parse().unwrap());
    metadata.append("features", "hash-suffix".parse().unwrap());
    metadata.insert("version", "2.13.9".parse().unwrap());
    request
}

/// Decodes a KDS resource into its metadata, spec type URL and spec bytes.
fn decode_resource(resource: &Resource) -> (kuma_resource::Meta, String, Vec<u8>) {
    let any = resource.resource.as_ref().unwrap();
    assert_eq!(any.type_url, WRAPPER_TYPE_URL);
    let body = KumaResource::decode(any.value.as_slice()).unwrap();
    let spec = body.spec.unwrap();
    (body.meta.unwrap(), spec.type_url, spec.value)
}

/// The zone side of a global-to-zone stream.
pub(crate) struct FakeKumaZone {
    requests: mpsc::Sender<DeltaDiscoveryRequest>,
    responses: Streaming<DeltaDiscoveryResponse>,
}

impl FakeKumaZone {
    /// Connects as a zone without proxies, which is not held.
    pub(crate) async fn join(
        deployment: &LocalDeployment,
        subscriptions: &[DeltaDiscoveryRequest],
    ) -> Self {
        let (responses, outgoing) = mpsc::channel(1);
        let mut client = connect(deployment).await;
        let mut requests = client
            .zone_to_global_sync(stream_request(outgoing))
            .await
            .unwrap()
            .into_inner();
        let no_proxies = DeltaDiscoveryResponse {
            type_url: "Dataplane".to_owned(),
            nonce: "1".to_owned(),
            ..DeltaDiscoveryResponse::default()
        };
        responses.send(no_proxies).await.unwrap();
        let acknowledged =
            async { while requests.message().await.unwrap().unwrap().response_nonce != "1" {} };
        tokio::time::timeout(DEADLINE, acknowledged).await.unwrap();
        Self::subscribe(deployment, subscriptions).await
    }

    /// Opens only the global-to-zone stream.
    pub(crate) async fn subscribe(
        deployment: &LocalDeployment,
        subscriptions: &[DeltaDiscoveryRequest],
    ) -> Self {
        // Like a Kuma zone, send all subscriptions before reading any response.
        let (requests, outgoing) = mpsc::channel(128);
        for subscription in subscriptions {
            requests.send(subscription.clone()).await.unwrap();
        }
        let response = connect(deployment)
            .await
            .global_to_zone_sync(stream_request(outgoing))
            .await
            .unwrap();
        Self {
            requests,
            responses: response.into_inner(),
        }
    }

    /// Returns the next response after validating and acknowledging it.
    async fn next(&mut self, description: &str) -> DeltaDiscoveryResponse {
        let response = tokio::time::timeout(DEADLINE, self.responses.message())
            .await
            .unwrap_or_else(|_| panic!("timed out waiting for {description}"))
            .unwrap()
            .unwrap();
        assert_valid_for_kuma(&response);
        let ack = DeltaDiscoveryRequest {
            node: Some(Node {
                id: ZONE.to_owned(),
                ..Node::default()
            }),
            type_url: response.type_url.clone(),
            response_nonce: response.nonce.clone(),
            ..DeltaDiscoveryRequest::default()
        };
        self.requests.send(ack).await.unwrap();
        response
    }

    /// Returns the next response of type `kind`, skipping all others.
    pub(crate) async fn next_of_kind(&mut self, kind: &str) -> DeltaDiscoveryResponse {
        loop {
            let response = self.next(kind).await;
            if response.type_url == kind {
                return response;
            }
        }
    }

    /// Returns the initial response for each of `types`. Panics on a response of any other type.
    async fn initial_responses(&mut self, types: &BTreeSet<String>) -> Vec<DeltaDiscoveryResponse> {
        let mut pending = types.clone();
        let mut nonces = BTreeSet::new();
        let mut responses = Vec::new();
        while !pending.is_empty() {
            let response = self.next(&format!("{pending:?}")).await;
            assert!(nonces.insert(response.nonce.clone()), "duplicate nonce");
            assert!(
                pending.remove(&response.type_url),
                "duplicate or unexpected response for {}",
                response.type_url
            );
            responses.push(response);
        }
        responses
    }
}

const MESH_TIMEOUT: &str = "type: MeshTimeout
mesh: default
name: slow
spec:
  targetRef: {kind: Mesh}
  to: [{targetRef: {kind: Mesh}, default: {idleTimeout: 1h, tomorrow: [1.50]}}]
";

/// A zone that migrates from a Kuma global control plane may have policies that were not imported.
/// An empty response would delete them and could allow denied traffic. Torii therefore responds for
/// a JSON kind only after it has stored a resource of that kind, and never for unknown kinds.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma recordings"]
async fn kuma_zone_gets_valid_responses_and_keeps_unimported_policies() {
    let subscriptions = subscriptions();
    check_responses(&subscriptions).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fixture_zone_gets_valid_responses_and_keeps_unimported_policies() {
    let events = load_fixture("kds", "connect");
    let subscriptions = messages(&events, "GlobalToZoneSync", "client->server").map(message);
    check_responses(&subscriptions.collect::<Vec<_>>()).await;
}

async fn check_responses(subscriptions: &[DeltaDiscoveryRequest]) {
    assert_eq!(subscriptions.len(), 43);
    let mut options = without_envoy().nodes(1).zones(&[]);
    options.global_arguments = vec!["--kds-unauthenticated-zone".to_owned(), ZONE.to_owned()];
    let deployment = LocalDeployment::start(options).await.unwrap();
    deployment
        .apply(&format!("{}---\n{}", gateway(), route()))
        .await
        .unwrap();

    let is_rendered =
        |name: &String| registry::by_name(name).is_some_and(|kind| !kind.descriptor.is_json());
    let types = subscriptions.iter().map(|request| request.type_url.clone());
    let mut expected_types: BTreeSet<String> = types.filter(is_rendered).collect();
    assert!(
        expected_types.contains("TrafficPermission")
            && !expected_types.contains("MeshTrafficPermission")
    );
    let mut zone = FakeKumaZone::join(&deployment, subscriptions).await;
    zone.initial_responses(&expected_types).await;

    let output = deployment
        .torii(&["apply", "-f", "-"], MESH_TIMEOUT)
        .await
        .unwrap();
    assert!(output.contains("MeshTimeout"), "{output}");
    let response = zone.next("MeshTimeout").await;
    assert_eq!(response.type_url, "MeshTimeout");
    let (_, _, spec) = decode_resource(&response.resources[0]);
    assert_eq!(
        String::from_utf8(spec).unwrap(),
        r#"{"targetRef":{"kind":"Mesh"},"to":[{"targetRef":{"kind":"Mesh"},"default":{"idleTimeout":"1h","tomorrow":[1.5]}}]}"#
    );
    deployment
        .torii(&["delete", "meshtimeout", "slow"], "")
        .await
        .unwrap();
    let removal = zone.next("the removal").await;
    assert_eq!(removal.removed_resources.len(), 1, "{removal:?}");
    check_service_insight(&deployment, &mut zone).await;
    drop(zone);

    // A zone that was disconnected must also see the deletion, so the kind now gets an empty
    // response.
    expected_types.insert("MeshTimeout".to_owned());
    let mut zone = FakeKumaZone::join(&deployment, subscriptions).await;
    let responses = zone.initial_responses(&expected_types).await;
    let timeouts = responses
        .iter()
        .find(|response| response.type_url == "MeshTimeout");
    assert!(timeouts.unwrap().resources.is_empty());
    deployment.stop().await;
}

/// In a PERMISSIVE mesh, a Kuma zone uses TLS only for services listed in the ServiceInsight, which
/// the global control plane generates (kds §6.3).
async fn check_service_insight(deployment: &LocalDeployment, zone: &mut FakeKumaZone) {
    const EXTERNAL: &str = "{type: ExternalService, mesh: default, name: bank, tags: {kuma.io/service: payments}, networking: \
        {address: '192.0.2.1:443'}}";
    deployment.apply(EXTERNAL).await.unwrap();
    let response = zone.next_of_kind("ServiceInsight").await;
    let [insight] = response.resources.as_slice() else {
        panic!("{response:?}");
    };
    let (meta, type_url, spec) = decode_resource(insight);
    assert!(meta.name.starts_with("all-services-default"), "{meta:?}");
    assert_eq!(meta.mesh, "default");
    assert!(type_url.ends_with(".ServiceInsight"), "{type_url}");
    assert!(String::from_utf8_lossy(&spec).contains("payments"));

    let delete = ["delete", "externalservice", "bank"];
    deployment.torii(&delete, "").await.unwrap();
    let removal = zone.next_of_kind("ServiceInsight").await;
    assert_eq!(removal.removed_resources, [insight.name.as_str()]);
}

/// Asserts that a response meets Kuma's requirements. Otherwise a Kuma zone would keep dropping the
/// connection (kds §1.5, §4.6, §11.1).
fn assert_valid_for_kuma(response: &DeltaDiscoveryResponse) {
    assert_eq!(
        response.control_plane.as_ref().unwrap().identifier,
        "global"
    );
    assert!(
        response.system_version_info.is_empty(),
        "checkpoints must be sent only to Torii peers"
    );
    let mut names = Vec::new();
    for resource in &response.resources {
        let (meta, type_url, _) = decode_resource(resource);
        assert_eq!(
            meta.labels.get("kuma.io/origin").map(String::as_str),
            Some("global")
        );
        assert!(meta.version.is_empty());
        let json = response.type_url == "MeshTimeout";
        assert_eq!(type_url.is_empty(), json);
        assert!(json || type_url.starts_with("type.googleapis.com/kuma."));
        names.push(meta.name);
    }
    match response.type_url.as_str() {
        "Mesh" => assert_eq!(names, ["default"]),
        "MeshGateway" => assert_eq!(
            names,
            ["edge-gateway-x7d7z4729b7688d4"],
            "the name must be hashed as in Kuma"
        ),
        "Config" => assert_eq!(names, ["kuma-cluster-id"]),
        "GlobalSecret" => assert_eq!(
            names,
            ["zone-token-signing-public-key-1"],
            "the private key must not be sent"
        ),
        "Secret" => assert_eq!(names, ["dataplane-token-signing-key-default-1"]),
        _ => {}
    }
}
