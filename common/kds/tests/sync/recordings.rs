//! Compatibility tests against traffic recorded from Kuma 2.13.9. Every message must decode, Torii
//! must encode the same bytes, and both state machines must respond as the recorded peer expects.

#![expect(clippy::unwrap_used, clippy::panic, reason = "test helpers can panic")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use base64::Engine as _;
use prost::Message;

use torii_kds::fencing::{FenceState, GlobalFence};
use torii_kds::kuma::{self, KdsPeer};
use torii_kds::receiver::{self, ReceivedItem, Receiver};
use torii_kds::scope::{SyncScope, Variant};
use torii_kds::sender::{self, FullSnapshot, Sender};
use torii_kds::{ResourceVersion, SyncEntry, WireKey};
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_proto::kuma::mesh::v1alpha1 as mesh;
use torii_resource::meta::label;
use torii_resource::{KindName, Resource, registry};

const FILES: [&str; 6] = [
    "first-join",
    "reconnect-and-changes",
    "zone-restart",
    "name-conflict",
    "all-kinds",
    "backoff",
];
const GLOBAL_TO_ZONE: &str = "/kuma.mesh.v1alpha1.KDSSyncService/GlobalToZoneSync";
const ZONE_TO_GLOBAL: &str = "/kuma.mesh.v1alpha1.KDSSyncService/ZoneToGlobalSync";

fn recordings_dir() -> PathBuf {
    torii_testing::shared().join("recordings/kds")
}

#[derive(Debug)]
struct RecordedMessage {
    method: String,
    type_name: String,
    stream: u64,
    raw: Vec<u8>,
}

fn read_recording(dir: &std::path::Path, file: &str) -> Vec<RecordedMessage> {
    let text = std::fs::read_to_string(dir.join(format!("{file}.jsonl"))).unwrap();
    let lines = text
        .lines()
        .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    lines
        .filter(|line| line["event"] == "message")
        .map(|line| {
            let text = |key: &str| line[key].as_str().unwrap().to_owned();
            RecordedMessage {
                method: text("method"),
                type_name: text("type"),
                stream: line["stream"].as_u64().unwrap(),
                raw: base64::engine::general_purpose::STANDARD
                    .decode(text("raw"))
                    .unwrap(),
            }
        })
        .collect()
}

fn responses(recorded: &[RecordedMessage], method: &str) -> Vec<DeltaDiscoveryResponse> {
    recorded
        .iter()
        .filter(|message| {
            message.method == method && message.type_name.ends_with("DeltaDiscoveryResponse")
        })
        .map(|message| DeltaDiscoveryResponse::decode(message.raw.as_slice()).unwrap())
        .collect()
}

fn requests(recorded: &[RecordedMessage], method: &str) -> Vec<DeltaDiscoveryRequest> {
    recorded
        .iter()
        .filter(|message| {
            message.method == method && message.type_name.ends_with("DeltaDiscoveryRequest")
        })
        .map(|message| DeltaDiscoveryRequest::decode(message.raw.as_slice()).unwrap())
        .collect()
}

fn reencoded_len<M: Message + Default>(raw: &[u8]) -> usize {
    M::decode(raw).unwrap().encoded_len()
}

#[test]
#[ignore = "needs Kuma recordings"]
fn recorded_messages_decode_without_loss() {
    let dir = recordings_dir();
    let mut count = 0;
    for file in FILES {
        for message in read_recording(&dir, file) {
            let raw = message.raw.as_slice();
            let length = match message.type_name.as_str() {
                "envoy.service.discovery.v3.DeltaDiscoveryRequest" => {
                    reencoded_len::<DeltaDiscoveryRequest>(raw)
                }
                "envoy.service.discovery.v3.DeltaDiscoveryResponse" => {
                    reencoded_len::<DeltaDiscoveryResponse>(raw)
                }
                "kuma.mesh.v1alpha1.ZoneHealthCheckRequest" => {
                    reencoded_len::<mesh::ZoneHealthCheckRequest>(raw)
                }
                "kuma.mesh.v1alpha1.ZoneHealthCheckResponse" => {
                    reencoded_len::<mesh::ZoneHealthCheckResponse>(raw)
                }
                "kuma.mesh.v1alpha1.XDSConfigRequest" => {
                    reencoded_len::<mesh::XdsConfigRequest>(raw)
                }
                "kuma.mesh.v1alpha1.XDSConfigResponse" => {
                    reencoded_len::<mesh::XdsConfigResponse>(raw)
                }
                "kuma.mesh.v1alpha1.StatsRequest" => reencoded_len::<mesh::StatsRequest>(raw),
                "kuma.mesh.v1alpha1.StatsResponse" => reencoded_len::<mesh::StatsResponse>(raw),
                "kuma.mesh.v1alpha1.ClustersRequest" => reencoded_len::<mesh::ClustersRequest>(raw),
                "kuma.mesh.v1alpha1.ClustersResponse" => {
                    reencoded_len::<mesh::ClustersResponse>(raw)
                }
                other => panic!("{file}: unexpected message type {other}"),
            };
            assert_eq!(
                length,
                raw.len(),
                "{file}: {} lost a field when decoded",
                message.type_name
            );
            count += 1;
        }
    }
    assert!(count > 1000, "{count} messages");
}

/// Reconstructs a resource as its source stored it: with its original name and without origin
/// labels.
fn source(sent: &Resource, keep: &[&str]) -> Resource {
    let mut source = sent.clone();
    sent.display_name().clone_into(&mut source.key.name);
    let labels = sent.labels.iter();
    source.labels = labels
        .filter(|(key, _)| keep.contains(key) || !key.starts_with("kuma.io/"))
        .collect();
    source
}

/// For every supported kind, Torii's encoder must produce the recorded bytes and version.
#[test]
#[ignore = "needs Kuma recordings"]
fn encoded_resources_match_kuma() {
    let dir = recordings_dir();
    let to_zone = SyncScope::ToZone {
        variant: Variant::Hashed,
        public_key: |key| Some(key.to_vec()),
    };
    let mut counts: BTreeMap<(String, &str), usize> = BTreeMap::new();
    for file in FILES {
        let recorded = read_recording(&dir, file);
        for (method, keep) in [
            (
                GLOBAL_TO_ZONE,
                &[label::DISPLAY_NAME, label::MESH, label::KDS_SYNC][..],
            ),
            (
                ZONE_TO_GLOBAL,
                &[
                    label::PROXY_TYPE,
                    label::ENV,
                    label::DISPLAY_NAME,
                    label::MESH,
                ][..],
            ),
        ] {
            for response in responses(&recorded, method) {
                // A Kuma zone creates these internally, without the labels that its API computes.
                let is_generated =
                    method == ZONE_TO_GLOBAL && response.type_url == "HostnameGenerator";
                if is_generated || registry::by_name(&response.type_url).is_none() {
                    continue;
                }
                let zone: Arc<str> = response
                    .control_plane
                    .as_ref()
                    .unwrap()
                    .identifier
                    .as_str()
                    .into();
                let wires = response.resources.clone();
                for (item, wire) in kuma::decode_response(response).items.into_iter().zip(wires) {
                    let ReceivedItem::Valid(key, resource) = item else {
                        panic!("{file}: {item:?}")
                    };
                    let sent = wire.resource.unwrap().value;
                    assert_eq!(ResourceVersion::from_body(&sent).to_string(), wire.version);
                    assert_eq!(
                        mesh::KumaResource::decode(sent.as_slice())
                            .unwrap()
                            .encode_to_vec(),
                        sent
                    );
                    assert_eq!(key.to_string(), wire.name);
                    let mut source = source(&resource, keep);
                    if method == GLOBAL_TO_ZONE && resource.key.kind.as_str() == "GlobalSecret" {
                        if !source.key.name.starts_with("zone-token-signing-key") {
                            // Kuma uses a denylist, but Torii uses an allowlist (kds §10.2 P10).
                            assert_eq!(to_zone.entry(&source), None, "{}", source.key);
                            continue;
                        }
                        source.labels = [].into();
                    }
                    let to_global = SyncScope::ToGlobal {
                        zone: Arc::clone(&zone),
                        variant: Variant::Hashed,
                    };
                    let scope = if method == GLOBAL_TO_ZONE {
                        &to_zone
                    } else {
                        &to_global
                    };
                    let entry = scope
                        .entry(&source)
                        .unwrap_or_else(|| panic!("{file}: {source:?} is not synced"));
                    assert_eq!(entry, SyncEntry::new(key, sent), "{file}: {source:?}");
                    *counts
                        .entry((resource.key.kind.to_string(), method))
                        .or_default() += 1;
                }
            }
        }
    }
    let kinds: BTreeSet<&str> = counts.keys().map(|(kind, _)| kind.as_str()).collect();
    assert_eq!(
        kinds.into_iter().collect::<Vec<_>>(),
        [
            "CircuitBreaker",
            "Config",
            "Dataplane",
            "ExternalService",
            "FaultInjection",
            "GlobalSecret",
            "HealthCheck",
            "HostnameGenerator",
            "Mesh",
            "MeshCircuitBreaker",
            "MeshGateway",
            "MeshGatewayRoute",
            "MeshHTTPRoute",
            "MeshRetry",
            "MeshTimeout",
            "ProxyTemplate",
            "RateLimit",
            "Retry",
            "Secret",
            "Timeout",
            "TrafficLog",
            "TrafficPermission",
            "TrafficRoute",
            "VirtualOutbound",
        ]
    );
}

/// Returns the recorded global control plane's state as a sender snapshot.
fn recorded_snapshot(recorded: &[RecordedMessage]) -> FullSnapshot {
    let scope = SyncScope::ToZone {
        variant: Variant::Hashed,
        public_key: |key| Some(key.to_vec()),
    };
    let mut resources: BTreeMap<_, Arc<Resource>> = BTreeMap::new();
    for response in responses(recorded, GLOBAL_TO_ZONE) {
        if registry::by_name(&response.type_url).is_some() {
            for item in kuma::decode_response(response).items {
                let ReceivedItem::Valid(_, resource) = item else {
                    panic!("{item:?}")
                };
                let source = source(&resource, &[]);
                resources.insert(source.key.clone(), Arc::new(source));
            }
        }
    }
    FullSnapshot {
        checkpoint: "c/1/1".parse().unwrap(),
        types: scope.snapshot(resources.values()),
        complete: None,
    }
}

/// Replays a zone's subscriptions against the sender. Each type must get exactly one full response.
#[test]
#[ignore = "needs Kuma recordings"]
fn sender_responses_are_valid_for_recorded_kuma_zone() {
    let dir = recordings_dir();
    for file in ["first-join", "reconnect-and-changes"] {
        let recorded = read_recording(&dir, file);
        let requests = requests(&recorded, GLOBAL_TO_ZONE);
        let peer = KdsPeer::from_node(requests[0].node.as_ref().unwrap());
        assert_eq!(
            (peer.zone.as_str(), peer.version.as_str(), peer.variant()),
            ("east", "2.13.9", Variant::Hashed)
        );
        assert!(!peer.torii && peer.config.contains("\"store\""));

        let mut sender = Sender::new(sender::SenderConfig {
            torii: peer.torii,
            mesh_first: true,
            ..sender::SenderConfig::default()
        });
        let mut responses_by_type: BTreeMap<String, DeltaDiscoveryResponse> = BTreeMap::new();
        let mut nonces = BTreeSet::new();
        let mut unacked: Vec<String> = Vec::new();
        let collect_responses = |actions: Vec<sender::SenderAction>,
                                 responses_by_type: &mut BTreeMap<_, _>,
                                 unacked: &mut Vec<String>| {
            for action in actions {
                if let sender::SenderAction::Send(response) = action {
                    assert!(response.full, "{response:?}");
                    let wire = kuma::encode_response(&response, "global");
                    unacked.push(wire.type_url.clone());
                    assert!(
                        responses_by_type
                            .insert(wire.type_url.clone(), wire)
                            .is_none(),
                        "duplicate response"
                    );
                }
            }
        };
        let mut subscribed = BTreeSet::new();
        collect_responses(
            sender
                .handle(sender::SenderEvent::Loaded(recorded_snapshot(&recorded)))
                .unwrap(),
            &mut responses_by_type,
            &mut unacked,
        );
        for request in requests {
            if request.response_nonce.is_empty() {
                subscribed.insert(request.type_url.clone());
                collect_responses(
                    sender.handle(kuma::decode_request(request)).unwrap(),
                    &mut responses_by_type,
                    &mut unacked,
                );
            }
        }
        // Acknowledge the responses in order, using the sender's nonces instead of the recorded
        // ones.
        while !unacked.is_empty() {
            for type_url in std::mem::take(&mut unacked) {
                let nonce = responses_by_type[&type_url].nonce.clone();
                assert!(nonces.insert(nonce.clone()), "duplicate nonce");
                let ack = DeltaDiscoveryRequest {
                    type_url,
                    response_nonce: nonce,
                    ..DeltaDiscoveryRequest::default()
                };
                collect_responses(
                    sender.handle(kuma::decode_request(ack)).unwrap(),
                    &mut responses_by_type,
                    &mut unacked,
                );
            }
        }
        assert_eq!(subscribed.len(), 43, "{file}");
        assert_eq!(
            responses_by_type.keys().cloned().collect::<BTreeSet<_>>(),
            subscribed,
            "{file}"
        );
        assert_eq!(sender.unacknowledged().count(), 0);
        assert_valid_for_kuma_zone(&responses_by_type);
    }
}

/// Asserts what a Kuma zone requires (kds §1.5, §4.6). Otherwise it drops the connection or stores
/// nothing.
fn assert_valid_for_kuma_zone(responses_by_type: &BTreeMap<String, DeltaDiscoveryResponse>) {
    for (type_url, response) in responses_by_type {
        assert_eq!(
            response.system_version_info, "",
            "a Kuma zone must not get a checkpoint"
        );
        assert_eq!(
            response.control_plane.as_ref().unwrap().identifier,
            "global"
        );
        for wire in &response.resources {
            let any = wire.resource.as_ref().unwrap();
            assert_eq!(
                any.type_url,
                "type.googleapis.com/kuma.mesh.v1alpha1.KumaResource"
            );
            let body = mesh::KumaResource::decode(any.value.as_slice()).unwrap();
            let meta = body.meta.unwrap();
            assert_eq!(meta.labels["kuma.io/origin"], "global");
            assert_eq!(meta.version, "", "Kuma leaves the version empty");
            assert_eq!(wire.name, format!("{}.{}", meta.name, meta.mesh));
            let kind = &registry::by_name(type_url).unwrap().descriptor;
            let expected = if kind.is_json() {
                String::new()
            } else {
                format!("type.googleapis.com/{}", kind.message)
            };
            assert_eq!(body.spec.unwrap().type_url, expected);
        }
    }
    for needed in ["Mesh", "Secret", "GlobalSecret", "Config"] {
        assert!(!responses_by_type[needed].resources.is_empty(), "{needed}");
    }
}

/// Replays a global control plane's responses against the receiver, which must store them and ACK
/// the recorded nonces.
#[test]
#[ignore = "needs Kuma recordings"]
fn receiver_stores_and_acks_recorded_kuma_global() {
    let dir = recordings_dir();
    for file in ["first-join", "reconnect-and-changes", "zone-restart"] {
        let recorded = read_recording(&dir, file);
        let stream = recorded
            .iter()
            .find(|message| message.method == GLOBAL_TO_ZONE)
            .unwrap()
            .stream;
        let recorded: Vec<RecordedMessage> = recorded
            .into_iter()
            .filter(|message| message.stream == stream)
            .collect();
        let types = kuma::zone_types();
        let mut zone = Receiver::new(receiver::ReceiverConfig {
            types: types.clone(),
            stored_keys: BTreeMap::new(),
            fence: GlobalFence::new(FenceState::default()),
        });
        let mut acknowledged = BTreeSet::new();
        let mut stored: BTreeSet<(KindName, WireKey)> = BTreeSet::new();
        for response in responses(&recorded, GLOBAL_TO_ZONE) {
            let mut actions = zone.handle(receiver::ReceiverEvent::Response(
                kuma::decode_response(response),
            ));
            actions.extend(zone.handle(receiver::ReceiverEvent::Idle));
            while let Some(action) = actions.pop() {
                match action {
                    receiver::ReceiverAction::Commit(transaction) => {
                        assert_eq!(
                            (&transaction.checkpoint, &transaction.rejected),
                            (&None, &Vec::new()),
                            "{file}"
                        );
                        for (kind, change) in transaction.types {
                            stored
                                .extend(change.upserts.into_keys().map(|key| (kind.clone(), key)));
                        }
                        actions.extend(zone.handle(receiver::ReceiverEvent::Committed));
                    }
                    receiver::ReceiverAction::Send(request) => {
                        assert_eq!(request.error, None, "{file}");
                        acknowledged.insert((request.type_name.to_string(), request.nonce));
                    }
                    other => panic!("{file}: {other:?}"),
                }
            }
        }
        let recorded_acks: BTreeSet<(String, String)> = requests(&recorded, GLOBAL_TO_ZONE)
            .into_iter()
            .filter(|request| !request.response_nonce.is_empty())
            .map(|request| (request.type_url, request.response_nonce))
            .filter(|(name, _)| types.iter().any(|subscribed| subscribed.as_str() == name))
            .collect();
        assert_eq!(acknowledged, recorded_acks, "{file}");
        assert!(
            stored.contains(&(KindName::new("Mesh"), WireKey::new("", "default"))),
            "{file}"
        );
    }
}
