//! A write needs the permission to delete everything that it deletes.

use std::sync::Arc;

use torii_api::resources::system_change::remove;
use torii_api::{AdmissionHooks, PlannedWrite, Problem};
use torii_resource::ResourceKey;
use torii_resource::kinds::{Dataplane, TrafficPermission};
use torii_store::Change;

use super::{User, detail, role_for, with_teams};
use crate::fixture::{Fixture, empty_resource};

#[tokio::test]
async fn deleting_zone_requires_delete_of_its_resources() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    let pat = User::new(&fixture, "pat", &[]);
    admin.applies("{type: Zone, name: east}").await;
    let labels = [("kuma.io/origin", "zone"), ("kuma.io/zone", "east")];
    let proxy = empty_resource::<Dataplane>("default", "theirs");
    fixture.store(proxy, &labels).await;
    for (zone, status) in [("west", 403), ("east", 200)] {
        let rules =
            format!("[{{access: [DELETE], types: [Zone]}}, {{access: [DELETE], zones: [{zone}]}}]");
        admin.applies(&role_for("pat", &rules)).await;
        let response = pat.call("DELETE", "/zones/east", None).await;
        assert_eq!(response.status, status, "{}", response.text());
        assert!(!response.text().contains("theirs"));
        let is_kept = fixture.stored("Dataplane", "default", "theirs").is_some();
        assert_eq!(is_kept, status == 403);
    }
}

#[tokio::test]
async fn deleting_mesh_needs_no_rule_for_its_signing_key() {
    let fixture = with_teams().await;
    let rules = "[{access: [DELETE], types: ['*']}]";
    User::admin(&fixture).applies(&role_for("pat", rules)).await;
    let pat = User::new(&fixture, "pat", &[]);
    let response = pat.call("DELETE", "/meshes/default", None).await;
    assert_eq!(response.status, 200, "{}", response.text());
}

/// Deletes the default TrafficPermission with any write in its mesh.
struct SupersedeDefault;

impl AdmissionHooks for SupersedeDefault {
    fn dependent_changes(&self, write: &PlannedWrite<'_>) -> Result<Vec<Change>, Problem> {
        let key = ResourceKey::of::<TrafficPermission>(&write.resource.key.mesh, "allow-all");
        Ok(Vec::from_iter(write.after.stored(&key).map(remove)))
    }
}

#[tokio::test]
async fn write_that_removes_default_policy_requires_its_delete() {
    let fixture = Fixture::with_admission_hooks(Arc::new(SupersedeDefault)).await;
    let default = empty_resource::<TrafficPermission>("default", "allow-all");
    fixture.store(default, &[]).await;
    let admin = User::admin(&fixture);
    let pat = User::new(&fixture, "pat", &[]);
    let policy = "{type: MeshTrafficPermission, mesh: default, name: api, spec: {targetRef: {kind: Mesh}, \
                  from: [{targetRef: {kind: Mesh}, default: {action: Allow}}]}}";
    let create = "{access: [CREATE], types: [MeshTrafficPermission]}";
    admin
        .applies(&role_for("pat", &format!("[{create}]")))
        .await;
    let denied = pat.apply(policy).await;
    assert!(
        detail(&denied).contains("access DELETE"),
        "{}",
        denied.text()
    );
    let rules = format!("[{create}, {{access: [DELETE], types: [TrafficPermission]}}]");
    admin.applies(&role_for("pat", &rules)).await;
    pat.applies(policy).await;
    assert!(
        fixture
            .stored("TrafficPermission", "default", "allow-all")
            .is_none()
    );
}
