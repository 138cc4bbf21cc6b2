//! Writes that mean something else in a Kuma zone.

use torii_local::{LocalDeployment, wait_until};

use super::{FakeKumaZone, ZONE, subscriptions};
use crate::{DEADLINE, without_envoy};

const MESH: &str = "{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}";
const EXACT: &str = "{type: MeshTrafficPermission, mesh: default, name: edge, spec: {rules: \
    [{default: {allow: [{spiffeID: {type: Exact, value: 'spiffe://default/edge'}}]}}]}}";
const WARNING: &str = "means something else in the mesh's Kuma zones: an Exact spiffeID";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma recordings"]
async fn write_is_reported_only_while_mesh_has_kuma_zone() {
    let mut options = without_envoy().nodes(1).zones(&[]);
    options.global_arguments = vec!["--kds-unauthenticated-zone".to_owned(), ZONE.to_owned()];
    let deployment = LocalDeployment::start(options).await.unwrap();
    deployment.apply(MESH).await.unwrap();
    let client = deployment.client().unwrap();
    let warns = async |document: &str| {
        let applied = client
            .apply(document.to_owned(), |_, name| name.to_owned())
            .await
            .unwrap();
        applied
            .warnings
            .iter()
            .any(|warning| warning.contains(WARNING))
    };
    let is_in_status = async |expected: bool| {
        let found = wait_until("the status changes", DEADLINE, || async {
            let status = deployment
                .torii(&["status", "-o", "json"], "")
                .await
                .unwrap();
            (status.contains(WARNING) == expected)
                .then_some(())
                .ok_or(status)
        });
        found.await.unwrap();
    };
    assert!(!warns(EXACT).await);
    is_in_status(false).await;

    let zone = FakeKumaZone::join(&deployment, &subscriptions()).await;
    is_in_status(true).await;
    assert!(warns(EXACT).await);
    let shadow = EXACT.replace(
        "name: edge",
        "name: shadow, labels: {kuma.io/effect: shadow}",
    );
    assert!(!warns(&shadow).await);
    assert!(!warns(&EXACT.replace("Exact", "Prefix")).await);
    is_in_status(false).await;

    assert!(warns(EXACT).await);
    drop(zone);
    is_in_status(false).await;
    deployment.stop().await;
}
