//! Tests for the KDS wire format.

use tonic::metadata::MetadataMap;

use torii_proto::envoy::google::protobuf::Any;
use torii_resource::Revision;

use super::*;
use crate::scope::Variant;
use crate::version::Checkpoint;

fn node() -> NodeInfo {
    NodeInfo {
        id: "east".to_owned(),
        instance: "vm-1".to_owned(),
        version: "2.13.9".to_owned(),
        config: r#"{"store":{"type":"memory"}}"#.to_owned(),
        checkpoint: "c/1/2".parse().ok(),
        needs_restore: true,
        digest_seed: None,
    }
}

fn wire_request(
    nonce: &str,
    subscribe: &[&str],
    unsubscribe: &[&str],
    error: Option<&str>,
) -> DeltaDiscoveryRequest {
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    encode_request(
        receiver::ReceiverRequest {
            type_name: KindName::new("Mesh"),
            nonce: nonce.to_owned(),
            subscribe: names(subscribe),
            unsubscribe: names(unsubscribe),
            error: error.map(str::to_owned),
            offer: None,
        },
        &node(),
    )
}

#[test]
fn only_subscriptions_carry_full_node() {
    let subscription = wire_request("", &["*"], &[], None);
    let peer = KdsPeer::from_node(subscription.node.as_ref().unwrap());
    assert_eq!(
        peer,
        KdsPeer {
            zone: "east".to_owned(),
            instance: "vm-1".to_owned(),
            version: "2.13.9".to_owned(),
            config: node().config,
            torii: true,
            accepts_chunks: true,
            needs_restore: true,
            digest_seed: None,
            hash_suffix: true,
            producer_policies: true,
            public_keys: true,
            checkpoint: Some(Checkpoint {
                cluster_id: "c".to_owned(),
                epoch: 1,
                revision: Revision(2)
            }),
        }
    );
    for other in [
        wire_request("7", &[], &[], None),
        wire_request("7", &["*"], &[], Some("no")),
    ] {
        let node = other.node.unwrap();
        assert_eq!((node.id.as_str(), node.metadata), ("east", None));
    }
}

#[test]
fn requests_map_to_sender_events() {
    let name = KindName::new("Mesh");
    assert!(
        matches!(decode_request(wire_request("", &["*"], &[], None)), sender::SenderEvent::Subscribe { type_name } if type_name == name)
    );
    assert!(
        matches!(decode_request(wire_request("3", &[], &[], None)), sender::SenderEvent::Ack { nonce, .. } if nonce == "3")
    );
    assert!(
        matches!(decode_request(wire_request("3", &["*"], &[], Some("no"))), sender::SenderEvent::Nack { message, .. } if message == "no")
    );
    let keys = ["a.b.default", "*"];
    assert!(matches!(
        decode_request(wire_request("3", &keys, &keys, None)),
        sender::SenderEvent::Resend { keys, .. } if keys == [WireKey::new("default", "a.b")]
    ));
}

#[test]
fn zone_headers_round_trip() {
    let mut metadata = MetadataMap::new();
    add_zone_headers(&mut metadata, "east", "2.13.9", true, Some("secret-token")).unwrap();
    let process: ZoneInstanceId = "i f 127.0.0.1".parse().unwrap();
    process.add_to(&mut metadata).unwrap();
    assert_eq!(
        ZoneHeaders::from_metadata(&metadata),
        Some(ZoneHeaders {
            zone: "east".to_owned(),
            version: "2.13.9".to_owned(),
            health_checks: true,
            hash_suffix: true,
            process: Some(process),
        })
    );
    assert_eq!(metadata.get("kds-version").unwrap(), "v3");
    assert_eq!(
        metadata.get("authorization").unwrap(),
        "Bearer secret-token"
    );
    assert!(!format!("{metadata:?}").contains("secret-token"));
    assert_eq!(ZoneHeaders::from_metadata(&MetadataMap::new()), None);
    assert_eq!(
        add_zone_headers(&mut MetadataMap::new(), "e\nst", "1", false, None),
        Err(InvalidKdsHeader("client-id"))
    );
}

#[test]
fn mesh_is_subscribed_first_and_progress_last() {
    let types: Vec<String> = zone_types().iter().map(ToString::to_string).collect();
    assert_eq!(types[..4], ["Mesh", "Secret", "Config", "GlobalSecret"]);
    assert_eq!(types.last().map(String::as_str), Some(PROGRESS));
    assert!(!types.contains(&"Dataplane".to_owned()) && !types.contains(&"ZoneEgress".to_owned()));
    assert!(types.contains(&"ZoneIngress".to_owned()));
    for kind in [
        "MeshTrafficPermission",
        "MeshService",
        "MeshMultiZoneService",
        "HostnameGenerator",
    ] {
        assert!(types.contains(&kind.to_owned()), "{kind}");
    }
    let (opaque, rendered): (Vec<_>, Vec<_>) = global_types().into_iter().partition(|name| {
        let kind = registry::by_name(name.as_str()).unwrap();
        kind.descriptor.is_json()
    });
    assert_eq!(
        rendered,
        ["Dataplane", "MeshGateway", "ZoneEgress", "ZoneIngress"].map(KindName::new)
    );
    let of_kuma = registry::kuma_kinds()
        .filter(|kind| kind.descriptor.is_json())
        .map(|kind| kind.descriptor.name);
    let expected: Vec<_> = std::iter::once("FailoverPort")
        .chain(of_kuma)
        .filter(|name| !["KubernetesService", "MeshMultiZoneService"].contains(name))
        .map(KindName::new)
        .collect();
    assert_eq!(opaque, expected);
}

#[test]
fn peer_features_select_variant() {
    let peer = |torii, hash_suffix, public_keys| KdsPeer {
        torii,
        hash_suffix,
        public_keys,
        ..KdsPeer::default()
    };
    assert_eq!(peer(true, true, true).variant(), Variant::Torii);
    assert_eq!(peer(true, true, false).variant(), Variant::ToriiWithKeys);
    assert_eq!(peer(false, true, true).variant(), Variant::HashedTargeted);
    let with_producer_policies = KdsPeer {
        producer_policies: true,
        ..peer(false, true, false)
    };
    assert_eq!(with_producer_policies.variant(), Variant::Hashed);
    assert_eq!(peer(false, false, false).variant(), Variant::Plain);
}

#[test]
fn invalid_resource_keeps_key_when_recoverable() {
    let wrap = |name: &str, type_url: &str, value: Vec<u8>| WireResource {
        name: name.to_owned(),
        resource: Some(Any {
            type_url: type_url.to_owned(),
            value,
        }),
        ..WireResource::default()
    };
    let spec = |type_url: &str, value: &[u8]| prost_types_any(type_url, value);
    let body = |spec| {
        KumaResource {
            meta: Some(torii_proto::kuma::mesh::v1alpha1::kuma_resource::Meta {
                name: "default".to_owned(),
                ..Default::default()
            }),
            spec,
            status: None,
        }
        .encode_to_vec()
    };
    let expected_key = Some(WireKey::new("", "default"));
    let mesh = "type.googleapis.com/kuma.mesh.v1alpha1.Mesh";
    let rows = [
        (wrap("", WRAPPER_TYPE_URL, body(spec(mesh, b""))), Ok(())),
        (wrap("", WRAPPER_TYPE_URL, body(spec("", b"{}"))), Ok(())),
        (
            wrap("", WRAPPER_TYPE_URL, body(spec(mesh, b"\xff"))),
            Err(expected_key.clone()),
        ),
        (
            wrap(
                "",
                WRAPPER_TYPE_URL,
                body(spec("type.googleapis.com/x.Y", b"")),
            ),
            Err(expected_key.clone()),
        ),
        (
            wrap("", WRAPPER_TYPE_URL, body(None)),
            Err(expected_key.clone()),
        ),
        (
            wrap("default.", "type.googleapis.com/x.Y", body(spec(mesh, b""))),
            Err(expected_key.clone()),
        ),
        (
            wrap("default.", WRAPPER_TYPE_URL, b"\xff\xff".to_vec()),
            Err(expected_key),
        ),
        (wrap("", WRAPPER_TYPE_URL, b"\xff\xff".to_vec()), Err(None)),
        (WireResource::default(), Err(None)),
    ];
    for (index, (wire, expected)) in rows.into_iter().enumerate() {
        let actual = match decode_item(&KindName::new("Mesh"), wire) {
            receiver::ReceivedItem::Valid(key, _) => {
                assert_eq!(key.to_string(), "default.");
                Ok(())
            }
            receiver::ReceivedItem::Invalid { key, .. } => Err(key),
        };
        assert_eq!(actual, expected, "row {index}");
    }
}

#[expect(clippy::unnecessary_wraps, reason = "the field is optional")]
fn prost_types_any(type_url: &str, value: &[u8]) -> Option<prost_types::Any> {
    Some(prost_types::Any {
        type_url: type_url.to_owned(),
        value: value.to_vec(),
    })
}

/// Otherwise the receiver would take a partial response for a full snapshot.
#[test]
fn undecodable_comparison_is_not_ignored() {
    let decode = |name: &str| {
        decode_response(DeltaDiscoveryResponse {
            removed_resources: vec![name.to_owned()],
            ..DeltaDiscoveryResponse::default()
        })
    };
    for name in ["torii-stale=AAA", "torii-digest=", "torii-later="] {
        assert_eq!(
            decode(name).comparison,
            Some(Comparison::Malformed),
            "{name}"
        );
    }
    let named_alike = decode("torii-stale=.default");
    assert_eq!(
        (named_alike.comparison, named_alike.removed.len()),
        (None, 1)
    );
}
