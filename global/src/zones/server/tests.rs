//! Tests the KDS services over a real connection: what a zone receives, and what closes its
//! streams.

mod backups;
mod fixture;
mod fleet;
mod hold;
mod message_limits;
mod queries;
mod reports;
mod resume;
mod takeover;

use std::collections::BTreeSet;
use std::time::Duration;

use tonic::Code;

use torii_api::resources::system_change::{copy, create, create_secret, remove};
use torii_auth::token::issue;
use torii_auth::{DataplaneClaims, TokenFamily};
use torii_kds::kuma::{MAX_MESSAGE_BYTES, ZoneInstanceId};
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryResponse;
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::system::v1alpha1::Zone as ZoneSpec;
use torii_resource::kinds::{Dataplane, Mesh, Secret, Timeout, Zone};
use torii_resource::meta::label;
use torii_resource::{Resource, ResourceKey};
use torii_runtime::clock;
use torii_status_proto::status::v1::AttestRequest;
use torii_status_proto::status::v1::zone_status_client::ZoneStatusClient;

use crate::zones::{accept_kuma, secret_placements};
use fixture::{Downstream, Fixture, KEY, StatusStream, Upstream, zone_request};

#[tokio::test]
async fn zone_receives_subscribed_type_with_checkpoint() {
    let fixture = Fixture::new().await;
    let mut downstream = Downstream::open(&fixture).await.unwrap();
    let first = downstream.next().await.unwrap();
    assert_eq!(first.type_url, "Config");
    assert!(
        first.system_version_info.starts_with("cluster/1/"),
        "{first:?}"
    );
    assert_eq!(first.resources[0].name, "kuma-cluster-id.");
    let reported = &fixture.zones.shared.zones(["east"].into_iter())[0];
    assert_eq!(
        (reported.connected, reported.authenticated),
        (Some(true), true)
    );
    drop(downstream);
    let mut changes = fixture.zones.shared.subscribe();
    let shared = fixture.zones.shared.clone();
    let disconnected =
        changes.wait_for(|()| shared.zones(["east"].into_iter())[0].connected == Some(false));
    let disconnected = tokio::time::timeout(Duration::from_secs(30), disconnected);
    disconnected
        .await
        .expect("the zone should be reported as disconnected")
        .unwrap();
    fixture.shutdown().await;
}

#[tokio::test]
async fn invalidated_token_closes_all_streams_of_zone() {
    let fixture = Fixture::new().await;
    let mut downstream = Downstream::open(&fixture).await.unwrap();
    downstream.next().await.unwrap();
    let mut status_stream = StatusStream::open(&fixture).await;
    let key = TokenFamily::Zone.signing_key(1);
    let view = fixture.zones.store.view();
    let removal = remove(view.get(&key).unwrap());
    fixture.commit(vec![removal]).await;
    assert_eq!(downstream.closed().await.code(), Code::Unauthenticated);
    let status = status_stream.closed().await;
    assert_eq!(status.code(), Code::Unauthenticated);
    // The shared key ring may lag and accept the token again, but re-authentication against the
    // store then closes the stream.
    let ended = match Downstream::open(&fixture).await {
        Ok(mut downstream) => downstream.closed().await,
        Err(status) => status,
    };
    assert_eq!(ended.code(), Code::Unauthenticated);
    fixture.shutdown().await;
}

#[tokio::test]
async fn newer_stream_closes_older_stream() {
    let fixture = Fixture::new().await;
    let mut older = Downstream::open(&fixture).await.unwrap();
    older.next().await.unwrap();
    let mut newer = Downstream::open(&fixture).await.unwrap();
    newer.next().await.unwrap();
    let status = older.closed().await;
    assert_eq!(status.code(), Code::Unavailable);
    assert!(status.message().contains("newer"), "{status}");
    let reported = &fixture.zones.shared.zones(["east"].into_iter())[0];
    assert_eq!(reported.connected, Some(true));
    fixture.shutdown().await;
}

#[tokio::test]
async fn shutdown_closes_all_streams_as_unavailable() {
    let fixture = Fixture::new().await;
    let mut downstream = Downstream::open(&fixture).await.unwrap();
    downstream.next().await.unwrap();
    let mut status_stream = StatusStream::open(&fixture).await;
    fixture.zones.stop.cancel();
    assert_eq!(downstream.closed().await.code(), Code::Unavailable);
    let status = status_stream.closed().await;
    assert_eq!(status.code(), Code::Unavailable);
    fixture.shutdown().await;
}

/// Deleting a Zone deletes its synced resources and placements, and a connected zone would not
/// notice.
#[tokio::test]
async fn deleting_zone_resource_forces_resync() {
    let fixture = Fixture::new().await;
    let mut downstream = Downstream::open_as_kuma(&fixture).await.unwrap();
    downstream.next().await.unwrap();
    let mut upstream = Upstream::open(&fixture).await;
    let east = ResourceKey::of::<Zone>("", "east");
    let stored = || fixture.zones.store.view().get(&east).cloned();
    fixture.commit(vec![remove(&stored().unwrap())]).await;
    for status in [downstream.closed().await, upstream.closed().await] {
        assert_eq!(status.code(), Code::Unavailable);
        assert!(status.message().contains("deleted"), "{status}");
    }
    Upstream::open(&fixture).await;
    assert!(stored().is_some());
    fixture.shutdown().await;
}

/// Regression test: 9 MiB of certificates prevented new zones from starting.
#[tokio::test]
async fn type_larger_than_message_limit_is_sent_in_chunks() {
    const SECRETS: usize = 28;
    let fixture = Fixture::new().await;
    let mut mesh = Resource::new::<Mesh>("", "big", &kuma::Mesh::default());
    mesh.labels.insert(label::ZONES, "east");
    fixture.commit(vec![create(mesh)]).await;
    for number in 0..SECRETS {
        let key = ResourceKey::new("Secret", "big", &format!("s{number}"));
        let secret = create_secret(key, &"x".repeat(500 << 10));
        fixture.commit(vec![secret]).await;
    }
    let mut downstream = Downstream::open_as(&fixture, "Secret", None).await.unwrap();
    let mut names = BTreeSet::new();
    let mut chunks = 0;
    loop {
        let chunk = downstream.next().await.unwrap();
        assert!(prost::Message::encoded_len(&chunk) < MAX_MESSAGE_BYTES);
        names.extend(chunk.resources.into_iter().map(|resource| resource.name));
        chunks += 1;
        if !chunk.nonce.ends_with(torii_kds::CHUNK_NONCE_SUFFIX) {
            break;
        }
    }
    assert_eq!((names.len(), chunks), (SECRETS, 2));
    fixture.shutdown().await;
}

#[tokio::test]
async fn second_zone_with_same_name_is_rejected_and_status_lists_both() {
    let process = |text: &str| text.parse::<ZoneInstanceId>().unwrap();
    let first = process("a f1 127.0.0.21");
    let second = process("b f2 127.0.0.22");
    let fixture = Fixture::new().await;
    let mut downstream = Downstream::open_as(&fixture, "Config", Some(&first))
        .await
        .unwrap();
    downstream.next().await.unwrap();
    for _ in 0..3 {
        let rejected = Downstream::open_as(&fixture, "Config", Some(&second)).await;
        let status = rejected.err().expect("the second zone should be rejected");
        assert!(status.message().contains("127.0.0.21"), "{status}");
    }
    let reported = &fixture.zones.shared.zones(["east"].into_iter())[0];
    let reason = &reported.problems[0].reason;
    assert!(
        reason.contains("127.0.0.21") && reason.contains("127.0.0.22"),
        "{reason}"
    );
    // The first zone can reconnect immediately, even after a restart.
    let restarted = process("c f1 127.0.0.21");
    let mut reconnected = Downstream::open_as(&fixture, "Config", Some(&restarted))
        .await
        .unwrap();
    reconnected.next().await.unwrap();
    assert!(downstream.closed().await.message().contains("newer"));
    fixture.shutdown().await;
}

#[tokio::test]
async fn scoped_mesh_and_secrets_are_sent_once_zone_is_in_scope() {
    let fixture = Fixture::new().await;
    let label = |zones: &str| [(label::ZONES.to_owned(), zones.to_owned())];
    let mesh = |name: &str, zones: &str| {
        let mut mesh = Resource::new::<Mesh>("", name, &kuma::Mesh::default());
        mesh.labels.extend(label(zones));
        mesh
    };
    let secret = |mesh: &str, name: &str| {
        let secret = torii_proto::kuma::system::v1alpha1::Secret::default();
        Resource::new::<Secret>(mesh, name, &secret)
    };
    let mut west_only = secret("open", "alone");
    west_only.labels.extend(label("west"));
    let first = [
        mesh("closed", "west"),
        mesh("open", "east"),
        secret("closed", "key"),
        secret("open", "key"),
        west_only,
    ];
    fixture.commit(first.map(create).into()).await;
    let mut downstream = Downstream::open_as(&fixture, "Secret", None).await.unwrap();
    let names = |response: DeltaDiscoveryResponse| -> Vec<String> {
        response
            .resources
            .into_iter()
            .map(|resource| resource.name)
            .collect()
    };
    assert_eq!(names(downstream.next().await.unwrap()), ["key.open"]);

    let view = fixture.zones.store.view();
    let stored = view.get(&mesh("closed", "").key).unwrap();
    let widened = copy(mesh("closed", "west,east"), Some(stored)).unwrap();
    fixture.commit(vec![widened]).await;
    // A new stream receives everything, because nothing was acknowledged.
    let mut downstream = Downstream::open_as(&fixture, "Secret", None).await.unwrap();
    assert_eq!(
        names(downstream.next().await.unwrap()),
        ["key.closed", "key.open"]
    );
    fixture.shutdown().await;
}

#[tokio::test]
async fn torii_zone_cannot_connect_as_kuma_until_operator_approves() {
    let fixture = Fixture::new().await;
    // Migrating from Kuma to Torii needs no approval.
    let mut kuma = Downstream::open_as_kuma(&fixture).await.unwrap();
    kuma.next().await.unwrap();
    let mut torii = Downstream::open(&fixture).await.unwrap();
    torii.next().await.unwrap();
    drop(torii);
    let mut changes = fixture.zones.shared.subscribe();
    let shared = fixture.zones.shared.clone();
    let reported = || shared.zones(["east"].into_iter()).remove(0);
    let disconnected = changes.wait_for(|()| reported().connected == Some(false));
    let disconnected = tokio::time::timeout(Duration::from_secs(30), disconnected);
    disconnected
        .await
        .expect("the zone should be reported as disconnected")
        .unwrap();

    let mut attacker = Downstream::open_as_kuma(&fixture).await.unwrap();
    let status = attacker.next().await.expect_err("nothing should be sent");
    assert_eq!(status.code(), Code::FailedPrecondition);
    assert!(status.message().contains("accept-kuma-zone"), "{status}");
    assert!(
        reported().disconnect_reason.contains("accept-kuma-zone"),
        "{:?}",
        reported()
    );

    accept_kuma(&fixture.zones.store, "east", "user:admin")
        .await
        .unwrap();
    let mut kuma = Downstream::open_as_kuma(&fixture).await.unwrap();
    kuma.next().await.unwrap();

    // Writes on behalf of a zone or an operator are attributed to them. The first record is from
    // the test setup.
    let view = fixture.zones.store.view();
    let records = view.audit().records().skip(1);
    let writers: BTreeSet<&str> = records.map(|record| record.by.as_str()).collect();
    assert_eq!(Vec::from_iter(writers), ["user:admin", "zone east"]);
    fixture.shutdown().await;
}

/// An attacker with a zone token can report arbitrary proxies.
#[tokio::test]
async fn zone_receives_mesh_keys_only_after_attestation() {
    let fixture = Fixture::new().await;
    let family = |mesh: &str| TokenFamily::Dataplane {
        mesh: mesh.to_owned(),
    };
    let pem = KEY.to_pem().unwrap();
    let mesh = |name| create(Resource::new::<Mesh>("", name, &kuma::Mesh::default()));
    let secret = ResourceKey::of::<Secret>("vault", "unreferenced");
    let changes = vec![
        mesh("default"),
        mesh("vault"),
        create_secret(family("vault").signing_key(1), &pem),
        create_secret(secret.clone(), "private"),
    ];
    fixture.commit(changes).await;
    let is_withheld = || {
        let mut placements = secret_placements(&fixture.zones.store.view())
            .into_iter()
            .filter(|placement| placement.name == secret.name);
        placements.all(|placement| placement.zones.is_empty())
    };
    let mut proxy = Resource::new::<Dataplane>("vault", "thief", &kuma::Dataplane::default());
    proxy.labels.insert(label::ZONE, "east");
    let east = Resource::new::<Zone>("", "east", &ZoneSpec::default());
    fixture.commit(vec![create(east), create(proxy)]).await;
    assert!(
        Downstream::open(&fixture).await.is_ok(),
        "the zone should connect as a Torii zone"
    );
    let token = |tags: &[(&str, &str)], serial| {
        let tags = tags.iter();
        let claims = DataplaneClaims {
            mesh: "vault".to_owned(),
            tags: tags
                .map(|(tag, value)| ((*tag).to_owned(), [(*value).to_owned()].into()))
                .collect(),
            ..DataplaneClaims::default()
        };
        issue(&claims, &KEY, serial, clock::now(), Duration::from_secs(60)).unwrap()
    };
    let attest = async |token: String| {
        let mut client = ZoneStatusClient::new(fixture.channel.clone());
        let result = client.attest(zone_request(AttestRequest { token })).await;
        result.map_err(|status| status.code()).map(drop)
    };
    let rejected = Err(Code::InvalidArgument);
    assert_eq!(attest("nothing".to_owned()).await, rejected);
    assert_eq!(
        attest(token(&[("kuma.io/zone", "west")], 1)).await,
        rejected
    );
    assert_eq!(attest(token(&[], 2)).await, rejected, "unknown signing key");
    assert!(is_withheld());
    assert_eq!(attest(token(&[("kuma.io/service", "a")], 1)).await, Ok(()));
    assert!(!is_withheld());
    fixture.shutdown().await;
}

#[tokio::test]
async fn nack_stays_in_status_while_rejected_resource_is_not_accepted() {
    let fixture = Fixture::new().await;
    let timeout = |name| {
        let spec = kuma::Timeout::default();
        create(Resource::new::<Timeout>("default", name, &spec))
    };
    let mut downstream = Downstream::open_as(&fixture, "Timeout", None)
        .await
        .unwrap();
    let all = downstream.next().await.unwrap();
    downstream.reply(&all, None).await;
    fixture.commit(vec![timeout("a")]).await;
    let rejected = downstream.next().await.unwrap();
    downstream.reply(&rejected, Some("disk full")).await;
    // The second response is sent only after the first ACK has been processed.
    for name in ["b", "c"] {
        fixture.commit(vec![timeout(name)]).await;
        let accepted = downstream.next().await.unwrap();
        assert_eq!(accepted.resources[0].name, format!("{name}.default"));
        downstream.reply(&accepted, None).await;
    }
    let reported = &fixture.zones.shared.zones(["east"].into_iter())[0];
    let problem = reported
        .problems
        .first()
        .expect("the rejected Timeout should be reported");
    assert!(problem.reason.contains("disk full"), "{problem:?}");
    fixture.shutdown().await;
}
