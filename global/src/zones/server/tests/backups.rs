//! Restored backups, and what becomes of zones then.

use tonic::Code;

use torii_api::resources::system_change::{copy, create, create_secret};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::system::v1alpha1::Zone as ZoneSpec;
use torii_resource::kinds::{Dataplane, Mesh, Secret, Zone};
use torii_resource::meta::label;
use torii_resource::{Resource, ResourceKey};
use torii_runtime::clock;
use torii_store::Restore;
use torii_store::backup::{Backup, write_view};

use super::world::{Down, Up, World};
use crate::restore::{ours, staged};
use crate::zones::{founded, holdings, mesh_placement, upkeep};

/// Restores a backup into this state, but for what stays.
async fn restore(world: &World, backup: Backup) {
    let store = &world.zones.store;
    let resources = staged(true, backup.resources, &store.view());
    store.stage(1, 0, resources).await.unwrap();
    let restore = Restore {
        number: 1,
        parts: 1,
        revision: backup.header.revision,
        epoch: backup.header.epoch,
        keep: ours(&store.view()),
        by: String::new(),
    };
    store.restore(restore).await.unwrap();
}

fn backup(world: &World) -> Backup {
    let mut file = Vec::new();
    write_view(&mut file, &world.zones.store.view(), clock::now()).unwrap();
    Backup::read(&*file, None).unwrap()
}

#[tokio::test]
async fn a_restored_backup_does_not_forget_that_a_zone_is_toriis() {
    let world = World::new().await;
    let before = backup(&world);
    Down::open(&world).await.unwrap().next().await.unwrap();
    let after = backup(&world);
    restore(&world, before).await;
    // After a total loss.
    let anew = World::new().await;
    restore(&anew, after).await;
    for world in [world, anew] {
        let mut thief = Down::open_as_kuma(&world).await.unwrap();
        let status = thief.next().await.expect_err("nothing is sent");
        assert!(status.message().contains("accept-kuma-zone"), "{status}");
        world.end().await;
    }
}

/// Other zones would go on with the ingresses of the day of the backup.
#[tokio::test]
async fn a_zone_tells_everything_again_when_a_backup_has_replaced_what_it_had_told() {
    let world = World::new().await;
    let before = backup(&world);
    let mut down = Down::open_as_kuma(&world).await.unwrap();
    down.next().await.unwrap();
    let mut up = Up::open(&world).await;
    restore(&world, before).await;
    let status = up.ended().await;
    assert_eq!(status.code(), Code::Unavailable);
    assert!(status.message().contains("backup"), "{status}");
    let shown = &world.zones.shared.zones(["east"].into_iter())[0];
    assert_eq!(shown.connected, Some(true), "what is connected stays so");
    world.end().await;
}

#[tokio::test]
async fn a_zone_that_has_come_since_a_backup_keeps_the_keys_of_its_meshes() {
    let mesh = |name| create(Resource::new::<Mesh>("", name, &kuma::Mesh::default()));
    let world = World::new().await;
    world.commit(vec![founded(), mesh("a"), mesh("b")]).await;
    let zone = |name, enabled| {
        let enabled = Some(enabled);
        Resource::new::<Zone>("", name, &ZoneSpec { enabled })
    };
    world.commit(vec![create(zone("west", false))]).await;
    let before = backup(&world);
    let view = || world.zones.store.view();
    let stored = |name| view().get(&zone(name, true).key).cloned().unwrap();
    let enabled = copy(zone("west", true), Some(&stored("west")));
    let changes = enabled.into_iter().chain([create(zone("east", true))]);
    world.commit(changes.collect()).await;
    let home = mesh_placement::vouched(&view(), "b", "east").unwrap();
    world.commit(home.into_iter().collect()).await;
    restore(&world, before).await;
    // Before the zone has told again which proxies it has.
    let (changes, _) = upkeep(&view(), clock::now());
    world.commit(changes).await;
    assert!(mesh_placement::is_home(&view(), "b", "east"));
    let west = stored("west").decode::<Zone>().unwrap();
    assert_eq!(west.enabled, Some(false), "as the backup says");
    world.end().await;
}

/// A cluster that knows in which zones its meshes are would take them from all but one, until a proxy of each came with a token.
#[tokio::test]
async fn a_backup_of_an_earlier_build_leaves_every_mesh_where_its_proxies_are() {
    let mesh = |name| create(Resource::new::<Mesh>("", name, &kuma::Mesh::default()));
    let key = |mesh: &str| create_secret(ResourceKey::of::<Secret>(mesh, "private"), "private");
    let proxy = |mesh: &str| {
        let mut proxy = Resource::new::<Dataplane>(mesh, "proxy", &kuma::Dataplane::default());
        proxy.labels.insert(label::ZONE, "east");
        create(proxy)
    };
    let earlier = World::new().await;
    let east = Resource::new::<Zone>("", "east", &ZoneSpec::default());
    let has = vec![
        create(east),
        mesh("a"),
        mesh("b"),
        key("a"),
        key("b"),
        proxy("a"),
    ];
    earlier.commit(has).await;
    let before = backup(&earlier);
    earlier.end().await;

    let world = World::new().await;
    world.commit(vec![founded()]).await;
    restore(&world, before).await;
    // With its first answer it is known as Torii's.
    Down::open(&world).await.unwrap().next().await.unwrap();
    let meshes_in_east = || {
        let held = holdings(&world.zones.store.view()).into_iter();
        let held = held.filter(|it| it.name == "private" && it.zones == ["east"]);
        held.map(|it| it.mesh).collect::<Vec<_>>()
    };
    assert_eq!(meshes_in_east(), ["a"]);
    let (records, _) = upkeep(&world.zones.store.view(), clock::now());
    world.commit(records).await;
    world.commit(vec![proxy("b")]).await;
    assert_eq!(meshes_in_east(), ["a"], "nothing else comes that way");
    world.end().await;
}
