//! Tests of state-of-the-world xDS, including replays of Envoy requests recorded against Kuma
//! 2.13.9.

use std::sync::Arc;

use base64::Engine as _;
use prost::Message as _;

use torii_core::Revision;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::endpoint::v3::ClusterLoadAssignment;
use torii_proto::envoy::config::listener::v3::Listener;
use torii_proto::envoy::config::route::v3::RouteConfiguration;
use torii_proto::envoy::google::rpc::Status;
use torii_proto::envoy::service::runtime::v3::Runtime;
use torii_render::{XdsResource, XdsSnapshot};

use super::*;
use crate::message::{DesiredConfig, SessionAction, SessionEvent, Timer};
use crate::session::Session;

const ROUTE: &str = "edge-gateway-x7d7z4729b7688d4:HTTP:8080:*";

/// A session behind the state-of-the-world wire format.
struct Server {
    session: Session,
    wire: Sotw,
    sent: Vec<DiscoveryResponse>,
}

impl Server {
    fn new() -> Self {
        Self {
            session: Session::new(XdsVariant::Sotw),
            wire: Sotw::default(),
            sent: Vec::new(),
        }
    }

    /// Handles an event and returns the resulting responses.
    fn event(&mut self, event: SessionEvent) -> Vec<DiscoveryResponse> {
        let mut sent = Vec::new();
        for action in self.session.handle(event) {
            if let SessionAction::Send(response) = action {
                sent.push(self.wire.build_response(response, "zone"));
            }
        }
        self.sent.extend(sent.iter().cloned());
        sent
    }

    fn desired(&mut self, revision: u64, snapshot: &XdsSnapshot) -> Vec<String> {
        let snapshot = Arc::new(snapshot.clone());
        let sent = self.event(SessionEvent::Desired(Arc::new(DesiredConfig {
            examination: None,
            revision: Revision(revision),
            local_revision: Revision::ZERO,
            snapshot,
        })));
        sent.iter().map(summary).collect()
    }

    fn request(&mut self, request: DiscoveryRequest) -> Vec<String> {
        let type_url = TypeUrl::parse(&request.type_url).expect("a known type");
        let request = self.wire.decode_request(type_url, request);
        self.event(SessionEvent::Request(request))
            .iter()
            .map(summary)
            .collect()
    }

    /// ACKs or NACKs the newest response of a type, as Envoy does.
    fn respond(&mut self, type_url: TypeUrl, names: &[&str], error: Option<&str>) -> Vec<String> {
        let newest = self
            .sent
            .iter()
            .rev()
            .find(|response| response.type_url == type_url.as_str())
            .expect("a response of this type was sent");
        let request = DiscoveryRequest {
            version_info: newest.version_info.clone(),
            response_nonce: newest.nonce.clone(),
            error_detail: error.map(|message| Status {
                message: message.to_owned(),
                ..Status::default()
            }),
            ..subscribe_request(type_url, names)
        };
        self.request(request)
    }

    fn ack(&mut self, type_url: TypeUrl, names: &[&str]) -> Vec<String> {
        self.respond(type_url, names, None)
    }
}

fn subscribe_request(type_url: TypeUrl, names: &[&str]) -> DiscoveryRequest {
    DiscoveryRequest {
        type_url: type_url.as_str().to_owned(),
        resource_names: names.iter().map(ToString::to_string).collect(),
        ..DiscoveryRequest::default()
    }
}

/// Decodes a resource and returns its name.
fn resource_name(type_url: TypeUrl, body: &[u8]) -> String {
    match type_url {
        TypeUrl::Cluster => Cluster::decode(body).expect("a cluster").name,
        TypeUrl::Endpoint => {
            ClusterLoadAssignment::decode(body)
                .expect("endpoints")
                .cluster_name
        }
        TypeUrl::Listener => Listener::decode(body).expect("a listener").name,
        TypeUrl::Route => {
            RouteConfiguration::decode(body)
                .expect("a route configuration")
                .name
        }
        TypeUrl::Runtime => Runtime::decode(body).expect("a runtime").name,
        TypeUrl::Secret
        | TypeUrl::ScopedRoute
        | TypeUrl::ExtensionConfig
        | TypeUrl::Certificate => {
            panic!("unexpected resource type")
        }
    }
}

/// Summarizes a response as its type and resource names.
fn summary(response: &DiscoveryResponse) -> String {
    let type_url = TypeUrl::parse(&response.type_url).expect("a known type");
    let mut text = format!("{type_url:?}");
    for any in &response.resources {
        text.push('+');
        text.push_str(&resource_name(type_url, &any.value));
    }
    text
}

/// One recorded message.
struct Recorded {
    from_client: bool,
    raw: Vec<u8>,
}

fn recording(name: &str, stream: u64) -> Vec<Recorded> {
    let path = torii_testing::shared().join("recordings/dp").join(name);
    let text = std::fs::read_to_string(&path).expect("recording exists");
    let lines = text
        .lines()
        .map(|line| serde_json::from_str::<serde_json::Value>(line).expect("a JSON line"));
    let messages = lines.filter(|event| event["event"] == "message" && event["stream"] == stream);
    let recorded = messages.map(|event| Recorded {
        from_client: event["dir"] == "client->server",
        raw: base64::engine::general_purpose::STANDARD
            .decode(event["raw"].as_str().expect("raw"))
            .expect("base64"),
    });
    recorded.collect()
}

/// Splits a recorded stream into requests and responses.
fn split(recorded: &[Recorded]) -> (Vec<DiscoveryRequest>, Vec<DiscoveryResponse>) {
    let requests = recorded.iter().filter(|entry| entry.from_client);
    let responses = recorded.iter().filter(|entry| !entry.from_client);
    (
        requests
            .map(|entry| DiscoveryRequest::decode(&*entry.raw).expect("a request"))
            .collect(),
        responses
            .map(|entry| DiscoveryResponse::decode(&*entry.raw).expect("a response"))
            .collect(),
    )
}

/// Updates `snapshot` with the resources of recorded responses.
fn apply_responses(snapshot: &mut XdsSnapshot, responses: &[DiscoveryResponse]) {
    for response in responses {
        let type_url = TypeUrl::parse(&response.type_url).expect("a known type");
        if matches!(type_url, TypeUrl::Cluster) {
            let old: Vec<String> = snapshot
                .of_type(type_url)
                .map(|resource| resource.name.clone())
                .collect();
            for name in old {
                snapshot.remove(type_url, &name);
            }
        }
        for any in &response.resources {
            let name = resource_name(type_url, &any.value);
            let resource = XdsResource::from_body(name, any.value.clone().into());
            let resource = match type_url {
                TypeUrl::Listener => resource.with_routes([Arc::from(ROUTE)]),
                TypeUrl::Route => {
                    let text = String::from_utf8_lossy(&any.value).into_owned();
                    let used = ["blue-8f8e5d52988752a6", "green-57b00a7db3c90576"]
                        .into_iter()
                        .filter(|name| text.contains(name));
                    resource.with_clusters(used.map(Arc::from))
                }
                _ => resource,
            };
            snapshot.insert(type_url, resource);
        }
    }
}

#[test]
#[ignore = "needs Kuma recordings"]
fn recorded_envoy_starts_and_applies_changes() {
    let recorded = recording("gateway-start-and-changes.jsonl", 3);
    let (requests, responses) = split(&recorded);
    let mut requests = requests.into_iter();
    let blue = ["blue-8f8e5d52988752a6"];
    let mut next = || requests.next().expect("recording has another request");
    let mut snapshot = XdsSnapshot::new();
    apply_responses(&mut snapshot, &responses[..5]);
    let mut server = Server::new();
    server.desired(1, &snapshot);

    assert_eq!(
        server.request(next()),
        ["Runtime+gateway.listeners"],
        "runtime is sent immediately and on its own"
    );
    let clusters = server.request(next());
    assert_eq!(clusters.len(), 1);
    assert!(
        clusters[0].contains("+blue-8f8e5d52988752a6+"),
        "{clusters:?}"
    );
    assert!(server.request(next()).is_empty(), "RTDS ACK");
    assert_eq!(
        server.request(next()),
        ["Endpoint+blue-8f8e5d52988752a6"],
        "before the CDS ACK"
    );
    assert!(server.request(next()).is_empty(), "CDS ACK");
    assert_eq!(server.request(next()).len(), 1, "LDS");
    assert!(server.request(next()).is_empty(), "EDS ACK");
    assert_eq!(server.request(next()), [format!("Route+{ROUTE}")]);
    assert!(server.request(next()).is_empty(), "LDS ACK");
    assert!(server.request(next()).is_empty(), "RDS ACK");
    assert_eq!(server.session.progress().acknowledged, Revision(1));

    apply_responses(&mut snapshot, &responses[5..6]);
    assert_eq!(
        server.desired(2, &snapshot),
        [format!("Route+{ROUTE}")],
        "a header change only affects the route configuration"
    );
    assert!(server.request(next()).is_empty(), "RDS ACK");
    assert_eq!(server.session.progress().acknowledged, Revision(2));

    // Switch to another backend. The recorded server sent the route immediately, but Torii waits
    // for the cluster.
    apply_responses(&mut snapshot, &responses[6..9]);
    let clusters = server.desired(3, &snapshot);
    assert_eq!(clusters.len(), 1);
    assert!(
        clusters[0].starts_with("Cluster+") && clusters[0].contains("+green-57b00a7db3c90576"),
        "{clusters:?}"
    );
    let endpoints = server.request(next());
    assert_eq!(
        endpoints,
        ["Endpoint+green-57b00a7db3c90576"],
        "the request has the previous EDS nonce and precedes the CDS ACK"
    );
    let _too_early = next();
    let mut ack = next();
    ack.response_nonce = server.sent[server.sent.len() - 2].nonce.clone();
    assert_eq!(
        server.request(ack),
        [format!("Route+{ROUTE}")],
        "the CDS ACK marks the cluster as warm"
    );
    let mut ack = next();
    ack.response_nonce = server.sent[server.sent.len() - 2].nonce.clone();
    assert!(server.request(ack).is_empty(), "EDS ACK");
    assert!(server.ack(TypeUrl::Route, &[ROUTE]).is_empty());
    assert_eq!(server.session.progress().acknowledged, Revision(3));

    // Switch back. The old cluster is removed a while after the route no longer uses it.
    apply_responses(&mut snapshot, &responses[9..12]);
    let sent = server.desired(4, &snapshot);
    assert_eq!(sent.last(), Some(&format!("Route+{ROUTE}")));
    assert!(
        !sent.iter().any(|entry| entry.starts_with("Cluster")),
        "{sent:?}"
    );
    assert!(server.ack(TypeUrl::Route, &[ROUTE]).is_empty());
    let removal = server.event(SessionEvent::Expired(Timer::UnusedClusters(1)));
    let clusters: Vec<_> = removal.iter().map(summary).collect();
    assert_eq!(clusters.len(), 1);
    assert!(
        clusters[0].starts_with("Cluster+") && !clusters[0].contains("green"),
        "{clusters:?}"
    );
    assert!(
        server
            .request(DiscoveryRequest {
                response_nonce: "3".to_owned(),
                ..subscribe_request(TypeUrl::Endpoint, &blue)
            })
            .is_empty()
    );
    server.ack(TypeUrl::Cluster, &[]);
    server.ack(TypeUrl::Endpoint, &blue);
    assert_eq!(server.session.progress().acknowledged, Revision(4));
}

#[test]
#[ignore = "needs Kuma recordings"]
fn recorded_reconnect_gets_response_for_every_type() {
    let recorded = recording("zone-restart.jsonl", 35);
    let (requests, responses) = split(&recorded);
    let mut snapshot = XdsSnapshot::new();
    apply_responses(&mut snapshot, &responses);
    let mut server = Server::new();
    server.desired(9, &snapshot);
    let [runtime, clusters, endpoints, listeners, routes] = &requests[..5] else {
        panic!("expected five requests")
    };
    assert_eq!(
        server.request(runtime.clone()),
        ["Runtime+gateway.listeners"]
    );
    assert_eq!(server.request(clusters.clone()).len(), 1);
    assert_eq!(
        server.request(endpoints.clone()),
        ["Endpoint+blue-8f8e5d52988752a6"]
    );
    // This variant does not report what Envoy has, so listeners and routes wait for the CDS ACK,
    // which comes immediately.
    assert!(server.request(listeners.clone()).is_empty());
    assert!(server.request(routes.clone()).is_empty());
    let resubscription = &requests[5];
    assert!(resubscription.response_nonce.is_empty());
    assert_eq!(
        server.request(resubscription.clone()),
        ["Endpoint+blue-8f8e5d52988752a6"],
        "a request without a nonce is a resubscription"
    );
    let sent = server.ack(TypeUrl::Cluster, &[]);
    assert_eq!(sent.len(), 2, "{sent:?}");
    assert!(
        sent[0].starts_with("Listener+edge-gateway") && sent[1].starts_with("Route+edge-gateway"),
        "{sent:?}"
    );
    for (type_url, name) in [
        (TypeUrl::Endpoint, "blue-8f8e5d52988752a6"),
        (TypeUrl::Route, ROUTE),
        (TypeUrl::Runtime, "gateway.listeners"),
    ] {
        server.ack(type_url, &[name]);
    }
    server.ack(TypeUrl::Listener, &[]);
    assert_eq!(server.session.progress().acknowledged, Revision(9));
}

fn typed_resource(type_url: TypeUrl, name: &str, content: &str) -> (TypeUrl, XdsResource) {
    let body = match type_url {
        TypeUrl::Cluster => Cluster {
            name: name.to_owned(),
            alt_stat_name: content.to_owned(),
            ..Cluster::default()
        }
        .encode_to_vec(),
        _ => ClusterLoadAssignment {
            cluster_name: name.to_owned(),
            ..ClusterLoadAssignment::default()
        }
        .encode_to_vec(),
    };
    (type_url, XdsResource::from_body(name, body.into()))
}

fn snapshot_of(list: &[(TypeUrl, XdsResource)]) -> XdsSnapshot {
    let mut snapshot = XdsSnapshot::new();
    for (type_url, resource) in list {
        snapshot.insert(*type_url, resource.clone());
    }
    snapshot
}

#[test]
fn rejected_set_is_resent_with_one_suspect_at_a_time() {
    let good = typed_resource(TypeUrl::Cluster, "good", "");
    let mut server = Server::new();
    server.desired(1, &snapshot_of(std::slice::from_ref(&good)));
    server.request(subscribe_request(TypeUrl::Cluster, &[]));
    server.ack(TypeUrl::Cluster, &[]);
    let bad = typed_resource(TypeUrl::Cluster, "bad", "");
    let fine = typed_resource(TypeUrl::Cluster, "fine", "");
    assert_eq!(
        server.desired(2, &snapshot_of(&[good.clone(), bad, fine.clone()])),
        ["Cluster+bad+fine+good"]
    );
    assert_eq!(
        server.respond(TypeUrl::Cluster, &[], Some("bad")),
        ["Cluster+bad+good"]
    );
    assert_eq!(
        server.respond(TypeUrl::Cluster, &[], Some("bad")),
        ["Cluster+fine+good"]
    );
    assert!(server.ack(TypeUrl::Cluster, &[]).is_empty());
    assert_eq!(server.session.progress().rejections.len(), 1);
    assert!(!server.session.progress().pending);
    let fixed = typed_resource(TypeUrl::Cluster, "bad", "fixed");
    assert_eq!(
        server.desired(3, &snapshot_of(&[good, fixed, fine])),
        ["Cluster+bad+fine+good"]
    );
}

#[test]
fn version_info_depends_only_on_content() {
    let list = [typed_resource(TypeUrl::Cluster, "one", "")];
    let versions: Vec<String> = (0..2)
        .map(|_| {
            let mut server = Server::new();
            server.desired(1, &snapshot_of(&list));
            server.request(subscribe_request(TypeUrl::Cluster, &[]));
            server.sent[0].version_info.clone()
        })
        .collect();
    assert_eq!(versions[0], versions[1]);
    let mut server = Server::new();
    server.desired(
        1,
        &snapshot_of(&[typed_resource(TypeUrl::Cluster, "one", "other")]),
    );
    server.request(subscribe_request(TypeUrl::Cluster, &[]));
    assert_ne!(server.sent[0].version_info, versions[0]);
}

#[test]
fn repeated_ack_is_treated_as_resubscription() {
    let list = [typed_resource(TypeUrl::Endpoint, "blue", "")];
    let mut server = Server::new();
    server.desired(1, &snapshot_of(&list));
    assert_eq!(
        server.request(subscribe_request(TypeUrl::Endpoint, &["blue"])),
        ["Endpoint+blue"]
    );
    assert!(server.ack(TypeUrl::Endpoint, &["blue"]).is_empty());
    assert_eq!(server.ack(TypeUrl::Endpoint, &["blue"]), ["Endpoint+blue"]);
    assert!(server.ack(TypeUrl::Endpoint, &["blue"]).is_empty());
}

/// Envoy removes each listener that a response lacks.
#[test]
fn first_listeners_after_reconnect_are_complete() {
    let listener = |name: &str| {
        let message = Listener {
            name: name.to_owned(),
            ..Listener::default()
        };
        XdsResource::new(name, &message)
    };
    let cluster = Cluster {
        name: "web".to_owned(),
        ..Cluster::default()
    };
    let mut snapshot = XdsSnapshot::new();
    snapshot.insert(TypeUrl::Cluster, XdsResource::new("web", &cluster));
    snapshot.insert(TypeUrl::Listener, listener("dns"));
    let outbound = listener("outbound").with_clusters([Arc::from("web")]);
    snapshot.insert(TypeUrl::Listener, outbound);
    let reconnect = |type_url| DiscoveryRequest {
        version_info: "earlier".to_owned(),
        ..subscribe_request(type_url, &[])
    };
    let mut server = Server::new();
    server.desired(1, &snapshot);
    assert_eq!(server.request(reconnect(TypeUrl::Cluster)), ["Cluster+web"]);
    assert_eq!(server.request(reconnect(TypeUrl::Listener)), [""; 0]);
    assert_eq!(server.ack(TypeUrl::Cluster, &[]), ["Listener+dns+outbound"]);
}
