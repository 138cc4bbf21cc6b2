//! Tests how restoring a backup affects zones.

use tonic::Code;

use torii_api::resources::system_change::{copy, create};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::system::v1alpha1::Zone as ZoneSpec;
use torii_resource::Resource;
use torii_resource::kinds::{Mesh, Zone};
use torii_runtime::clock;
use torii_store::Restore;
use torii_store::backup::{Backup, write_view};

use super::fixture::{Downstream, Fixture, Upstream};
use crate::restore::{prepare_part, preserved_keys};
use crate::zones::{mesh_placement, reconcile_placements};

/// Restores a backup, preserving the same resources as the restore endpoint.
pub(super) async fn restore(fixture: &Fixture, backup: Backup) {
    let store = &fixture.zones.store;
    let resources = prepare_part(true, backup.resources, &store.view());
    store.stage(1, 0, resources).await.unwrap();
    let restore = Restore {
        id: 1,
        parts: 1,
        revision: backup.header.revision,
        epoch: backup.header.epoch,
        keep: preserved_keys(&store.view()),
        by: String::new(),
    };
    store.restore(restore).await.unwrap();
}

pub(super) fn backup(fixture: &Fixture) -> Backup {
    let mut file = Vec::new();
    write_view(&mut file, &fixture.zones.store.view(), clock::now(), None).unwrap();
    Backup::read(&*file, None).unwrap()
}

#[tokio::test]
async fn restore_keeps_zone_type() {
    let fixture = Fixture::new().await;
    let before = backup(&fixture);
    Downstream::open(&fixture)
        .await
        .unwrap()
        .next()
        .await
        .unwrap();
    let after = backup(&fixture);
    restore(&fixture, before).await;
    // Restore into a new cluster, as after a total loss.
    let new_cluster = Fixture::new().await;
    restore(&new_cluster, after).await;
    for fixture in [fixture, new_cluster] {
        let mut attacker = Downstream::open_as_kuma(&fixture).await.unwrap();
        let status = attacker.next().await.expect_err("nothing should be sent");
        assert!(status.message().contains("accept-kuma-zone"), "{status}");
        fixture.shutdown().await;
    }
}

/// Otherwise, other zones would keep using the ingresses from the time of the backup.
#[tokio::test]
async fn restore_forces_zone_resync() {
    let fixture = Fixture::new().await;
    let before = backup(&fixture);
    let mut downstream = Downstream::open_as_kuma(&fixture).await.unwrap();
    downstream.next().await.unwrap();
    let mut upstream = Upstream::open(&fixture).await;
    restore(&fixture, before).await;
    let status = upstream.closed().await;
    assert_eq!(status.code(), Code::Unavailable);
    assert!(status.message().contains("backup"), "{status}");
    let reported = &fixture.zones.shared.zones(["east"].into_iter())[0];
    assert_eq!(
        reported.connected,
        Some(true),
        "the zone must stay connected"
    );
    fixture.shutdown().await;
}

#[tokio::test]
async fn zone_added_after_backup_keeps_its_mesh_keys() {
    let mesh = |name| create(Resource::new::<Mesh>("", name, &kuma::Mesh::default()));
    let fixture = Fixture::new().await;
    fixture.commit(vec![mesh("a"), mesh("b")]).await;
    let zone = |name, enabled| {
        let enabled = Some(enabled);
        Resource::new::<Zone>(
            "",
            name,
            &ZoneSpec {
                enabled,
                drain: None,
            },
        )
    };
    fixture.commit(vec![create(zone("west", false))]).await;
    let before = backup(&fixture);
    let view = || fixture.zones.store.view();
    let stored = |name| view().get(&zone(name, true).key).cloned().unwrap();
    let enabled = copy(zone("west", true), Some(&stored("west")));
    let changes = enabled.into_iter().chain([create(zone("east", true))]);
    fixture.commit(changes.collect()).await;
    let placement = mesh_placement::attest(&view(), "b", "east").unwrap();
    fixture.commit(placement.into_iter().collect()).await;
    restore(&fixture, before).await;
    // Reconcile before the zone has resent its proxies.
    let (changes, _) = reconcile_placements(&view(), clock::now());
    fixture.commit(changes).await;
    assert!(mesh_placement::is_placed(&view(), "b", "east"));
    let west = stored("west").decode::<Zone>().unwrap();
    assert_eq!(
        west.enabled,
        Some(false),
        "the Zone from the backup takes precedence"
    );
    fixture.shutdown().await;
}
