//! The recorded first contact of a real Kuma 2.13.9 zone, replayed against a running Torii global.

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
use torii_local::{Playground, gateway, route};
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, Resource,
};
use torii_proto::kuma::mesh::v1alpha1::sync::client::KDSSyncServiceClient;
use torii_proto::kuma::mesh::v1alpha1::{KumaResource, kuma_resource};
use torii_resource::registry;

use crate::{DEADLINE, without_envoy};

const ZONE: &str = "east";
const WRAPPER: &str = "type.googleapis.com/kuma.mesh.v1alpha1.KumaResource";

/// The recorded subscriptions, if this machine has the recordings.
fn subscriptions() -> Option<Vec<DeltaDiscoveryRequest>> {
    let shared = torii_testing::shared()?;
    Some(read(&shared.join("recordings/kds/first-join.jsonl")))
}

fn read(file: &Path) -> Vec<DeltaDiscoveryRequest> {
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
        // The recorder cut the connection more than once: the first subscription of each type is enough.
        .filter(|request| {
            request.response_nonce.is_empty() && seen.insert(request.type_url.clone())
        })
        .collect()
}

/// A connection of the zone to the global.
async fn client(site: &Playground) -> KDSSyncServiceClient<Channel> {
    let node = site.layout().node_address(0);
    let tls = ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(
            std::fs::read(site.layout().global_ca()).unwrap(),
        ))
        .domain_name(node.to_string());
    let endpoint =
        Endpoint::from_shared(format!("https://{}", SocketAddr::from((node, 5685)))).unwrap();
    let channel = endpoint.tls_config(tls).unwrap().connect().await.unwrap();
    // As a zone does: gzip both ways.
    KDSSyncServiceClient::new(channel)
        .send_compressed(CompressionEncoding::Gzip)
        .accept_compressed(CompressionEncoding::Gzip)
}

/// A call with the headers of the recorded zone.
fn request<T>(sent: mpsc::Receiver<T>) -> Request<ReceiverStream<T>> {
    let mut request = Request::new(ReceiverStream::new(sent));
    let metadata = request.metadata_mut();
    metadata.insert("client-id", ZONE.parse().unwrap());
    metadata.insert("kds-version", "v3".parse().unwrap());
    metadata.append("features", "zone-ping-health".parse().unwrap());
    metadata.append("features", "hash-suffix".parse().unwrap());
    metadata.insert("version", "2.13.9".parse().unwrap());
    request
}

/// Meta of a resource that the global has sent, and the type and the bytes of its spec.
fn opened(resource: &Resource) -> (kuma_resource::Meta, String, Vec<u8>) {
    let any = resource.resource.as_ref().unwrap();
    assert_eq!(any.type_url, WRAPPER);
    let body = KumaResource::decode(any.value.as_slice()).unwrap();
    let spec = body.spec.unwrap();
    (body.meta.unwrap(), spec.type_url, spec.value)
}

/// A stream of the recorded zone, with everything subscribed.
struct Zone {
    requests: mpsc::Sender<DeltaDiscoveryRequest>,
    answers: Streaming<DeltaDiscoveryResponse>,
}

impl Zone {
    async fn join(site: &Playground, subscriptions: &[DeltaDiscoveryRequest]) -> Self {
        // As a zone does: everything is subscribed before anything is read.
        let (requests, sent) = mpsc::channel(128);
        for subscription in subscriptions {
            requests.send(subscription.clone()).await.unwrap();
        }
        let answer = client(site)
            .await
            .global_to_zone_sync(request(sent))
            .await
            .unwrap();
        Self {
            requests,
            answers: answer.into_inner(),
        }
    }

    /// The next response, which the zone acknowledges.
    async fn next(&mut self, wanted: &str) -> DeltaDiscoveryResponse {
        let answer = tokio::time::timeout(DEADLINE, self.answers.message())
            .await
            .unwrap_or_else(|_| panic!("never answered: {wanted}"))
            .unwrap()
            .unwrap();
        acceptable(&answer);
        let acknowledgement = DeltaDiscoveryRequest {
            node: Some(Node {
                id: ZONE.to_owned(),
                ..Node::default()
            }),
            type_url: answer.type_url.clone(),
            response_nonce: answer.nonce.clone(),
            ..DeltaDiscoveryRequest::default()
        };
        self.requests.send(acknowledgement).await.unwrap();
        answer
    }

    /// The next response of a type; those of others are passed over.
    async fn next_of(&mut self, kind: &str) -> DeltaDiscoveryResponse {
        loop {
            let answer = self.next(kind).await;
            if answer.type_url == kind {
                return answer;
            }
        }
    }

    /// The first answers, by type, until each of these types has one; no other type may be answered.
    async fn first(&mut self, types: &BTreeSet<String>) -> Vec<DeltaDiscoveryResponse> {
        let mut unanswered = types.clone();
        let mut nonces = BTreeSet::new();
        let mut answers = Vec::new();
        while !unanswered.is_empty() {
            let answer = self.next(&format!("{unanswered:?}")).await;
            assert!(nonces.insert(answer.nonce.clone()), "a nonce twice");
            assert!(
                unanswered.remove(&answer.type_url),
                "{} is answered twice, or is not to be answered",
                answer.type_url
            );
            answers.push(answer);
        }
        answers
    }
}

const TIMEOUT: &str = "type: MeshTimeout
mesh: default
name: slow
spec:
  targetRef: {kind: Mesh}
  to: [{targetRef: {kind: Mesh}, default: {idleTimeout: 1h, tomorrow: [1.50]}}]
";

/// A zone that comes from a Kuma global has policies that nobody brought here, and an empty set would delete them: who was
/// denied would get in (M1). So kinds that Torii carries are answered when it has had any, and unknown ones never.
#[tokio::test(flavor = "multi_thread")]
async fn a_recorded_kuma_zone_gets_answers_that_it_would_accept_and_keeps_what_nobody_brought_here()
{
    let Some(subscriptions) = subscriptions() else {
        return;
    };
    assert_eq!(subscriptions.len(), 43);
    let mut options = without_envoy().nodes(1).zones(&[]);
    options.global_arguments = vec!["--kds-unauthenticated-zone".to_owned(), ZONE.to_owned()];
    let site = Playground::start(options).await.unwrap();
    site.apply(&format!("{}---\n{}", gateway(), route()))
        .await
        .unwrap();

    let rendered =
        |name: &String| registry::by_name(name).is_some_and(|kind| !kind.descriptor.is_carried());
    let all = subscriptions.iter().map(|request| request.type_url.clone());
    let mut answered: BTreeSet<String> = all.filter(rendered).collect();
    assert!(answered.contains("TrafficPermission") && !answered.contains("MeshTrafficPermission"));
    let mut zone = Zone::join(&site, &subscriptions).await;
    zone.first(&answered).await;

    let said = site.torii(&["apply", "-f", "-"], TIMEOUT).await.unwrap();
    assert!(said.contains("MeshTimeout"), "{said}");
    let answer = zone.next("MeshTimeout").await;
    assert_eq!(answer.type_url, "MeshTimeout");
    let (_, _, spec) = opened(&answer.resources[0]);
    assert_eq!(
        String::from_utf8(spec).unwrap(),
        r#"{"targetRef":{"kind":"Mesh"},"to":[{"targetRef":{"kind":"Mesh"},"default":{"idleTimeout":"1h","tomorrow":[1.5]}}]}"#
    );
    site.torii(&["delete", "meshtimeout", "slow"], "")
        .await
        .unwrap();
    let gone = zone.next("the removal").await;
    assert_eq!(gone.removed_resources.len(), 1, "{gone:?}");
    services_come_and_go(&site, &mut zone).await;
    drop(zone);

    // Whoever was away meanwhile hears of the removal too: from now on "none" is what the global means.
    answered.insert("MeshTimeout".to_owned());
    let mut zone = Zone::join(&site, &subscriptions).await;
    let answers = zone.first(&answered).await;
    let timeouts = answers
        .iter()
        .find(|answer| answer.type_url == "MeshTimeout");
    assert!(timeouts.unwrap().resources.is_empty());
    site.stop().await;
}

/// A Kuma zone speaks TLS to no service of a PERMISSIVE mesh that its ServiceInsight lacks, and the global makes that (kds §6.3).
async fn services_come_and_go(site: &Playground, zone: &mut Zone) {
    const EXTERNAL: &str = "{type: ExternalService, mesh: default, name: bank, tags: {kuma.io/service: payments}, networking: \
        {address: '192.0.2.1:443'}}";
    site.apply(EXTERNAL).await.unwrap();
    let answer = zone.next_of("ServiceInsight").await;
    let [insight] = answer.resources.as_slice() else {
        panic!("{answer:?}");
    };
    let (meta, type_url, spec) = opened(insight);
    assert!(meta.name.starts_with("all-services-default"), "{meta:?}");
    assert_eq!(meta.mesh, "default");
    assert!(type_url.ends_with(".ServiceInsight"), "{type_url}");
    assert!(String::from_utf8_lossy(&spec).contains("payments"));

    let words = ["delete", "externalservice", "bank"];
    site.torii(&words, "").await.unwrap();
    let gone = zone.next_of("ServiceInsight").await;
    assert_eq!(gone.removed_resources, [insight.name.as_str()]);
}

/// Checks a response for all that a Kuma zone demands, or it drops the connection for ever (kds §1.5, §4.6, §11.1).
fn acceptable(answer: &DeltaDiscoveryResponse) {
    assert_eq!(answer.control_plane.as_ref().unwrap().identifier, "global");
    assert!(
        answer.system_version_info.is_empty(),
        "marks are for Torii peers"
    );
    let mut names = Vec::new();
    for resource in &answer.resources {
        let (meta, type_url, _) = opened(resource);
        assert_eq!(
            meta.labels.get("kuma.io/origin").map(String::as_str),
            Some("global")
        );
        assert!(meta.version.is_empty());
        let json = answer.type_url == "MeshTimeout";
        assert_eq!(type_url.is_empty(), json);
        assert!(json || type_url.starts_with("type.googleapis.com/kuma."));
        names.push(meta.name);
    }
    match answer.type_url.as_str() {
        "Mesh" => assert_eq!(names, ["default"]),
        "MeshGateway" => assert_eq!(
            names,
            ["edge-gateway-x7d7z4729b7688d4"],
            "hashed as Kuma does"
        ),
        "Config" => assert_eq!(names, ["kuma-cluster-id"]),
        "GlobalSecret" => assert_eq!(
            names,
            ["zone-token-signing-public-key-1"],
            "no private key leaves"
        ),
        "Secret" => assert_eq!(names, ["dataplane-token-signing-key-default-1"]),
        _ => {}
    }
}
