//! Replays the recorded zone-to-global stream of a Kuma 2.13.9 zone against a running Torii global
//! control plane.

mod admin;
mod hold;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codec::CompressionEncoding;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint};
use tonic::{Request, Streaming};
use torii_local::{LocalDeployment, wait_until};
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_proto::kuma::mesh::v1alpha1::sync::client::KDSSyncServiceClient;

use crate::https::{HttpsClient, admin_client};
use crate::kuma_fixtures::load_fixture;
use crate::recorded::{load_recording, message, messages, text};
use crate::{DEADLINE, without_envoy};

const ZONE: &str = "east";
const METHOD: &str = "ZoneToGlobalSync";
/// KDS names of the zone's Dataplanes, and of one that is created later.
const NAMES: [&str; 3] = [
    "blue-east-f42w88449x44z8v9",
    "green-east-c677c8wvv2xfvzb4",
    "gw-east-72c7xz24x47zvwf4",
];
const CHANGED: &str = "kds-dp-vb8f9wc482f72468";

/// The recorded zone's responses to subscriptions, by resource type.
type RecordedResponses = BTreeMap<String, DeltaDiscoveryResponse>;

/// Returns the first recorded response for each type.
fn first_responses(recording: &[Value]) -> RecordedResponses {
    let mut responses = RecordedResponses::new();
    for event in messages(recording, METHOD, "client->server") {
        let response: DeltaDiscoveryResponse = message(event);
        responses
            .entry(response.type_url.clone())
            .or_insert(response);
    }
    responses
}

/// Builds a request with the headers of a Kuma zone.
fn zone_request<T>(body: T) -> Request<T> {
    let mut request = Request::new(body);
    let metadata = request.metadata_mut();
    for (name, value) in [
        ("client-id", ZONE),
        ("kds-version", "v3"),
        ("features", "zone-ping-health"),
        ("features", "hash-suffix"),
        ("version", "2.13.9"),
    ] {
        metadata.append(name, value.parse().unwrap());
    }
    request
}

/// The zone side of a KDS stream.
struct FakeZone {
    responses: mpsc::Sender<DeltaDiscoveryResponse>,
    requests: Streaming<DeltaDiscoveryRequest>,
    nonce: usize,
}

impl FakeZone {
    async fn open(channel: &Channel) -> Self {
        let mut client = KDSSyncServiceClient::new(channel.clone())
            .send_compressed(CompressionEncoding::Gzip)
            .accept_compressed(CompressionEncoding::Gzip);
        let (responses, queue) = mpsc::channel(64);
        let request = zone_request(ReceiverStream::new(queue));
        let requests = client.zone_to_global_sync(request).await.unwrap();
        Self {
            responses,
            requests: requests.into_inner(),
            nonce: 0,
        }
    }

    async fn next_request(&mut self) -> DeltaDiscoveryRequest {
        tokio::time::timeout(DEADLINE, self.requests.message())
            .await
            .expect("timed out waiting for a request")
            .unwrap()
            .unwrap()
    }

    async fn respond(&mut self, mut response: DeltaDiscoveryResponse) -> String {
        self.nonce += 1;
        response.nonce = self.nonce.to_string();
        self.responses.send(response).await.unwrap();
        self.nonce.to_string()
    }

    /// Responds to every subscription until all responses, including Dataplanes, are acknowledged.
    /// Returns the subscribed types.
    async fn serve(&mut self, recorded: &RecordedResponses) -> BTreeSet<String> {
        let mut subscribed = BTreeSet::new();
        let mut pending_nonces: BTreeMap<String, String> = BTreeMap::new();
        loop {
            let request = self.next_request().await;
            assert_eq!(request.node.as_ref().unwrap().id, ZONE);
            if request.response_nonce.is_empty() {
                // The recording predates Torii's subscriptions to JSON kinds. The zone has none
                // of those, so respond with an empty set.
                let response = recorded.get(&request.type_url).cloned().unwrap_or_else(|| {
                    DeltaDiscoveryResponse {
                        type_url: request.type_url.clone(),
                        ..DeltaDiscoveryResponse::default()
                    }
                });
                assert!(
                    subscribed.insert(request.type_url.clone()),
                    "duplicate subscription to {}",
                    request.type_url
                );
                assert_eq!(request.resource_names_subscribe, ["*"]);
                let nonce = self.respond(response).await;
                pending_nonces.insert(request.type_url, nonce);
            } else {
                assert_ack(&request, &pending_nonces[&request.type_url]);
                pending_nonces.remove(&request.type_url);
                if pending_nonces.is_empty() && subscribed.contains("Dataplane") {
                    return subscribed;
                }
            }
        }
    }
}

fn assert_ack(request: &DeltaDiscoveryRequest, nonce: &str) {
    assert!(request.error_detail.is_none(), "{:?}", request.error_detail);
    assert_eq!(request.response_nonce, nonce, "{}", request.type_url);
}

async fn connect(deployment: &LocalDeployment) -> Channel {
    let node = deployment.layout().node_address(0);
    let ca = std::fs::read(deployment.layout().global_ca()).unwrap();
    let tls = ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(ca))
        .domain_name(node.to_string());
    Endpoint::from_shared(format!("https://{node}:5685"))
        .unwrap()
        .tls_config(tls)
        .unwrap()
        .connect()
        .await
        .unwrap()
}

/// Waits until the global control plane has exactly these Dataplanes, and returns them.
async fn wait_for_dataplanes(global: &HttpsClient, names: &[&str]) -> Vec<Value> {
    let description = format!("the global control plane has Dataplanes {names:?}");
    wait_until(&description, DEADLINE, || async {
        let list = global.get("/meshes/default/dataplanes").await;
        let items = list["items"].as_array().unwrap().clone();
        let found: Vec<_> = items.iter().map(|item| text(item, "name")).collect();
        if found == names {
            Ok(items.clone())
        } else {
            Err(format!("{found:?}"))
        }
    })
    .await
    .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma recordings"]
async fn kuma_zone_dataplanes_sync_to_global_and_are_removed_on_restart() {
    let recording = load_recording("kds/reconnect-and-changes.jsonl");
    let restart = load_recording("kds/zone-restart.jsonl");
    check_dataplanes(&recording, &restart).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fixture_zone_dataplanes_sync_to_global_and_are_removed_on_restart() {
    check_dataplanes(
        &load_fixture("kds", "connect"),
        &load_fixture("kds", "restart"),
    )
    .await;
}

async fn check_dataplanes(recording: &[Value], restart: &[Value]) {
    let mut options = without_envoy().nodes(1).zones(&[]);
    options.global_arguments = vec!["--kds-unauthenticated-zone".to_owned(), ZONE.to_owned()];
    let deployment = LocalDeployment::start(options).await.unwrap();
    let global = admin_client(&deployment).await;
    let channel = connect(&deployment).await;

    let initial_responses = first_responses(recording);
    let mut zone = FakeZone::open(&channel).await;
    let subscribed = zone.serve(&initial_responses).await;
    // These kinds are Torii's or were added in Kuma 2.14. A 2.13 zone like this one responds with an
    // empty set (kds §1.6).
    let newer = [
        "FailoverPort",
        "MeshOpenTelemetryBackend",
        "MeshZoneAddress",
    ];
    let unknown = subscribed
        .iter()
        .filter(|kind| !initial_responses.contains_key(*kind));
    assert_eq!(unknown.collect::<Vec<_>>(), newer);
    let items = wait_for_dataplanes(&global, &NAMES).await;
    for item in &items {
        assert_eq!(item["labels"]["kuma.io/zone"], ZONE);
        assert_eq!(item["labels"]["kuma.io/origin"], "zone");
        let display_name = text(&item["labels"], "kuma.io/display-name");
        assert!(text(item, "name").starts_with(&format!("{display_name}-")));
    }
    let response = global
        .send(
            "PUT",
            &format!("/meshes/default/dataplanes/{}", NAMES[0]),
            &[("content-type", "application/json")],
            Some(&items[0].to_string()),
        )
        .await;
    assert_eq!(response.status, 405, "{}", response.body);

    // Replay the recorded changes, which create and then delete a Dataplane.
    let later: Vec<DeltaDiscoveryResponse> = messages(recording, METHOD, "client->server")
        .map(message)
        .filter(|response: &DeltaDiscoveryResponse| response.type_url == "Dataplane")
        .skip(1)
        .collect();
    let [create, remove] = later.try_into().unwrap();
    let nonce = zone.respond(create).await;
    assert_ack(&zone.next_request().await, &nonce);
    wait_for_dataplanes(&global, &[NAMES[0], NAMES[1], NAMES[2], CHANGED]).await;
    let nonce = zone.respond(remove).await;
    assert_ack(&zone.next_request().await, &nonce);
    wait_for_dataplanes(&global, &NAMES).await;

    // Dataplanes remain while the zone is disconnected, and are removed when it reconnects without
    // any.
    drop(zone);
    wait_for_dataplanes(&global, &NAMES).await;
    let empty = first_responses(restart);
    assert!(
        empty["Dataplane"].resources.is_empty(),
        "the recorded restart has no Dataplanes"
    );
    let mut zone = FakeZone::open(&channel).await;
    zone.serve(&empty).await;
    wait_for_dataplanes(&global, &[]).await;
    // The zone's gateway then registers again.
    let reregistered: DeltaDiscoveryResponse = messages(restart, METHOD, "client->server")
        .map(message::<DeltaDiscoveryResponse>)
        .filter(|response| response.type_url == "Dataplane" && !response.resources.is_empty())
        .last()
        .unwrap();
    let nonce = zone.respond(reregistered).await;
    assert_ack(&zone.next_request().await, &nonce);
    wait_for_dataplanes(&global, &[NAMES[2]]).await;
    deployment.stop().await;
}
