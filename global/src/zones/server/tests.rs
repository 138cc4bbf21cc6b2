//! The service over a real connection: what a zone is sent, and what ends its streams.

mod backups;
mod questions;
mod world;

use std::collections::BTreeSet;
use std::time::Duration;

use tonic::Code;

use torii_api::resources::system_change::{copy, create, create_secret, remove};
use torii_auth::token::issue;
use torii_auth::{DataplaneClaims, TokenFamily};
use torii_kds::kuma::{MESSAGE_LIMIT, ZoneInstanceId};
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryResponse;
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::system::v1alpha1::Zone as ZoneSpec;
use torii_proto::torii::status::v1::Voucher;
use torii_proto::torii::status::v1::zone_status_client::ZoneStatusClient;
use torii_resource::kinds::{Dataplane, Mesh, Secret, Timeout, Zone};
use torii_resource::meta::label;
use torii_resource::{Resource, ResourceKey};
use torii_runtime::clock;

use crate::zones::{accept_kuma, founded, holdings};
use world::{Down, KEY, Reporting, Up, World, call};

#[tokio::test]
async fn a_zone_is_sent_what_it_subscribes_to_with_the_mark_of_the_state() {
    let world = World::new().await;
    let mut down = Down::open(&world).await.unwrap();
    let first = down.next().await.unwrap();
    assert_eq!(first.type_url, "Config");
    assert!(
        first.system_version_info.starts_with("cluster/1/"),
        "{first:?}"
    );
    assert_eq!(first.resources[0].name, "kuma-cluster-id.");
    let shown = &world.zones.shared.zones(["east"].into_iter())[0];
    assert_eq!((shown.connected, shown.authenticated), (Some(true), true));
    drop(down);
    let mut changes = world.zones.shared.changes();
    let shared = world.zones.shared.clone();
    let gone =
        changes.wait_for(|()| shared.zones(["east"].into_iter())[0].connected == Some(false));
    let gone = tokio::time::timeout(Duration::from_secs(30), gone);
    gone.await.expect("the zone is seen to go").unwrap();
    world.end().await;
}

#[tokio::test]
async fn a_token_that_is_not_valid_any_more_ends_every_stream_of_its_zone() {
    let world = World::new().await;
    let mut down = Down::open(&world).await.unwrap();
    down.next().await.unwrap();
    let mut reporting = Reporting::open(&world).await;
    let key = TokenFamily::Zone.signing_key(1);
    let view = world.zones.store.view();
    let removal = remove(view.get(&key).unwrap());
    world.commit(vec![removal]).await;
    assert_eq!(down.ended().await.code(), Code::Unauthenticated);
    let status = reporting.acks.message().await.unwrap_err();
    assert_eq!(status.code(), Code::Unauthenticated);
    // The shared ring, which lags, lets it in again; the state that is watched does not.
    let ended = match Down::open(&world).await {
        Ok(mut down) => down.ended().await,
        Err(status) => status,
    };
    assert_eq!(ended.code(), Code::Unauthenticated);
    world.end().await;
}

#[tokio::test]
async fn a_newer_stream_of_a_zone_ends_the_older_one() {
    let world = World::new().await;
    let mut older = Down::open(&world).await.unwrap();
    older.next().await.unwrap();
    let mut newer = Down::open(&world).await.unwrap();
    newer.next().await.unwrap();
    let status = older.ended().await;
    assert_eq!(status.code(), Code::Unavailable);
    assert!(status.message().contains("newer"), "{status}");
    let shown = &world.zones.shared.zones(["east"].into_iter())[0];
    assert_eq!(shown.connected, Some(true));
    world.end().await;
}

#[tokio::test]
async fn the_end_of_the_process_ends_every_stream_as_unavailable() {
    let world = World::new().await;
    let mut down = Down::open(&world).await.unwrap();
    down.next().await.unwrap();
    let mut reporting = Reporting::open(&world).await;
    world.zones.stop.cancel();
    assert_eq!(down.ended().await.code(), Code::Unavailable);
    let status = reporting.acks.message().await.unwrap_err();
    assert_eq!(status.code(), Code::Unavailable);
    world.end().await;
}

/// With its Zone goes all that a zone has told and been given. One that is there would not know.
#[tokio::test]
async fn a_connected_zone_whose_zone_resource_is_deleted_begins_anew() {
    let world = World::new().await;
    let mut down = Down::open_as_kuma(&world).await.unwrap();
    down.next().await.unwrap();
    let mut up = Up::open(&world).await;
    let east = ResourceKey::of::<Zone>("", "east");
    let stored = || world.zones.store.view().get(&east).cloned();
    world.commit(vec![remove(&stored().unwrap())]).await;
    for status in [down.ended().await, up.ended().await] {
        assert_eq!(status.code(), Code::Unavailable);
        assert!(status.message().contains("deleted"), "{status}");
    }
    Up::open(&world).await;
    assert!(stored().is_some());
    world.end().await;
}

/// 9 MiB of certificates kept every new site from starting.
#[tokio::test]
async fn a_kind_of_more_than_a_message_reaches_a_zone_as_one_set_in_parts() {
    const SECRETS: usize = 28;
    let world = World::new().await;
    let mut mesh = Resource::new::<Mesh>("", "big", &kuma::Mesh::default());
    mesh.labels.insert(label::ZONES, "east");
    world.commit(vec![create(mesh)]).await;
    for number in 0..SECRETS {
        let key = ResourceKey::new("Secret", "big", &format!("s{number}"));
        let secret = create_secret(key, &"x".repeat(500 << 10));
        world.commit(vec![secret]).await;
    }
    let mut down = Down::open_as(&world, "Secret", None).await.unwrap();
    let (mut names, mut parts) = (BTreeSet::new(), 0);
    loop {
        let part = down.next().await.unwrap();
        assert!(prost::Message::encoded_len(&part) < MESSAGE_LIMIT);
        names.extend(part.resources.into_iter().map(|resource| resource.name));
        parts += 1;
        if !part.nonce.ends_with(torii_kds::MORE) {
            break;
        }
    }
    assert_eq!((names.len(), parts), (SECRETS, 2));
    world.end().await;
}

#[tokio::test]
async fn a_second_zone_of_a_name_is_refused_while_the_first_is_there_and_both_are_named() {
    let process = |text: &str| text.parse::<ZoneInstanceId>().unwrap();
    let (first, second) = (process("a f1 127.0.0.21"), process("b f2 127.0.0.22"));
    let world = World::new().await;
    let mut down = Down::open_as(&world, "Config", Some(&first)).await.unwrap();
    down.next().await.unwrap();
    for _ in 0..3 {
        let refused = Down::open_as(&world, "Config", Some(&second)).await;
        let status = refused.err().expect("refused");
        assert!(status.message().contains("127.0.0.21"), "{status}");
    }
    let shown = &world.zones.shared.zones(["east"].into_iter())[0];
    let reason = &shown.problems[0].reason;
    assert!(
        reason.contains("127.0.0.21") && reason.contains("127.0.0.22"),
        "{reason}"
    );
    // The first comes back at once, also after a restart.
    let restarted = process("c f1 127.0.0.21");
    let mut again = Down::open_as(&world, "Config", Some(&restarted))
        .await
        .unwrap();
    again.next().await.unwrap();
    assert!(down.ended().await.message().contains("newer"));
    world.end().await;
}

#[tokio::test]
async fn a_mesh_or_secret_for_other_zones_comes_when_the_zone_is_named() {
    let world = World::new().await;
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
    let mut alone = secret("open", "alone");
    alone.labels.extend(label("west"));
    let first = [
        mesh("closed", "west"),
        mesh("open", "east"),
        secret("closed", "key"),
        secret("open", "key"),
        alone,
    ];
    world.commit(first.map(create).into()).await;
    let mut down = Down::open_as(&world, "Secret", None).await.unwrap();
    let names = |response: DeltaDiscoveryResponse| -> Vec<String> {
        let resources = response.resources.into_iter();
        resources.map(|resource| resource.name).collect()
    };
    assert_eq!(names(down.next().await.unwrap()), ["key.open"]);

    let view = world.zones.store.view();
    let stored = view.get(&mesh("closed", "").key).unwrap();
    let widened = copy(mesh("closed", "west,east"), Some(stored)).unwrap();
    world.commit(vec![widened]).await;
    // Everything again, for nothing was acknowledged.
    let mut down = Down::open_as(&world, "Secret", None).await.unwrap();
    assert_eq!(
        names(down.next().await.unwrap()),
        ["key.closed", "key.open"]
    );
    world.end().await;
}

#[tokio::test]
async fn a_zone_that_was_toriis_gets_nothing_as_kumas_until_an_operator_says_so() {
    let world = World::new().await;
    // Kuma's zone moves to Torii in one step.
    let mut kuma = Down::open_as_kuma(&world).await.unwrap();
    kuma.next().await.unwrap();
    let mut torii = Down::open(&world).await.unwrap();
    torii.next().await.unwrap();
    drop(torii);
    let mut changes = world.zones.shared.changes();
    let shared = world.zones.shared.clone();
    let shown = || shared.zones(["east"].into_iter()).remove(0);
    let gone = changes.wait_for(|()| shown().connected == Some(false));
    let gone = tokio::time::timeout(Duration::from_secs(30), gone);
    gone.await.expect("the zone is seen to go").unwrap();

    let mut thief = Down::open_as_kuma(&world).await.unwrap();
    let status = thief.next().await.expect_err("nothing is sent");
    assert_eq!(status.code(), Code::FailedPrecondition);
    assert!(status.message().contains("accept-kuma-zone"), "{status}");
    assert!(shown().ended.contains("accept-kuma-zone"), "{:?}", shown());

    accept_kuma(&world.zones.store, "east", "user:admin")
        .await
        .unwrap();
    let mut kuma = Down::open_as_kuma(&world).await.unwrap();
    kuma.next().await.unwrap();

    // What the global writes for a zone or an operator is under their names; the first record is this test's.
    let view = world.zones.store.view();
    let records = view.audit().records().skip(1);
    let writers: BTreeSet<&str> = records.map(|record| record.by.as_str()).collect();
    assert_eq!(Vec::from_iter(writers), ["user:admin", "zone east"]);
    world.end().await;
}

/// A thief of a zone's token can tell anything of its proxies.
#[tokio::test]
async fn a_zone_gets_the_keys_of_a_mesh_when_it_shows_a_token_of_its_proxies() {
    let world = World::new().await;
    let family = |mesh: &str| TokenFamily::Dataplane {
        mesh: mesh.to_owned(),
    };
    let pem = KEY.to_pem().unwrap();
    let mesh = |name| create(Resource::new::<Mesh>("", name, &kuma::Mesh::default()));
    let secret = ResourceKey::of::<Secret>("vault", "of-nobody");
    let changes = vec![
        founded(),
        mesh("default"),
        mesh("vault"),
        create_secret(family("vault").signing_key(1), &pem),
        create_secret(secret.clone(), "private"),
    ];
    world.commit(changes).await;
    let lacks = || {
        let held = holdings(&world.zones.store.view());
        let mut held = held.into_iter().filter(|it| it.name == secret.name);
        held.all(|it| it.zones.is_empty())
    };
    let mut proxy = Resource::new::<Dataplane>("vault", "thief", &kuma::Dataplane::default());
    proxy.labels.insert(label::ZONE, "east");
    let east = Resource::new::<Zone>("", "east", &ZoneSpec::default());
    world.commit(vec![create(east), create(proxy)]).await;
    assert!(Down::open(&world).await.is_ok(), "it is known as Torii's");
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
    let show = async |token: String| {
        let mut client = ZoneStatusClient::new(world.channel.clone());
        let shown = client.vouch(call(Voucher { token })).await;
        shown.map_err(|status| status.code()).map(drop)
    };
    let refused = Err(Code::InvalidArgument);
    assert_eq!(show("nothing".to_owned()).await, refused);
    assert_eq!(show(token(&[("kuma.io/zone", "west")], 1)).await, refused);
    assert_eq!(show(token(&[], 2)).await, refused, "no such key");
    assert!(lacks());
    assert_eq!(show(token(&[("kuma.io/service", "a")], 1)).await, Ok(()));
    assert!(!lacks());
    world.end().await;
}

#[tokio::test]
async fn a_refusal_is_shown_until_the_zone_takes_what_it_has_refused() {
    let world = World::new().await;
    let timeout = |name| {
        let spec = kuma::Timeout::default();
        create(Resource::new::<Timeout>("default", name, &spec))
    };
    let mut down = Down::open_as(&world, "Timeout", None).await.unwrap();
    let all = down.next().await.unwrap();
    down.judge(&all, None).await;
    world.commit(vec![timeout("a")]).await;
    let refused = down.next().await.unwrap();
    down.judge(&refused, Some("no room")).await;
    // The last one comes when the one before is acknowledged.
    for name in ["b", "c"] {
        world.commit(vec![timeout(name)]).await;
        let taken = down.next().await.unwrap();
        assert_eq!(taken.resources[0].name, format!("{name}.default"));
        down.judge(&taken, None).await;
    }
    let shown = &world.zones.shared.zones(["east"].into_iter())[0];
    let problem = shown.problems.first().expect("it lacks a Timeout");
    assert!(problem.reason.contains("no room"), "{problem:?}");
    world.end().await;
}
