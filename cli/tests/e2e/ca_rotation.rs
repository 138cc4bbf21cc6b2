//! Cluster CA rotation: no client loses access, and an interrupted rotation can be resumed.

use std::error::Error as _;
use std::time::Duration;

use tonic::transport::{Certificate, ClientTlsConfig, Endpoint, Identity};
use torii_auth::tls::Ca;
use torii_client::context::ControlPlaneTarget;
use torii_client::{ClientError, RestClient};
use torii_local::{LocalDeployment, wait_until};
use torii_proto::torii::peer::v1::RaftRequest;
use torii_proto::torii::peer::v1::raft_peer_client::RaftPeerClient;

use crate::leader::route_document;
use crate::members::wait_for_members;
use crate::peers::served_certificate;
use crate::{DEADLINE, without_envoy};

const HOUR: Duration = Duration::from_secs(3600);
const ROTATE: [&str; 3] = ["global", "ca", "--rotate"];
const PRINT_BUNDLE: [&str; 3] = ["global", "ca", "--bundle"];

/// Returns whether a client that trusts only the PEM bundle `ca` can connect to the node.
async fn can_connect(deployment: &LocalDeployment, node: usize, ca: &str) -> bool {
    let address = deployment.layout().node_address(node);
    let client = RestClient::new(&ControlPlaneTarget {
        addresses: vec![format!("https://{address}:5682/").parse().unwrap()],
        ca: ca.to_owned(),
        token: None,
        warnings: Vec::new(),
        origin: None,
    })
    .unwrap()
    .with_retry_timeout(Duration::ZERO);
    // The client has no token, so a rejection proves that the TLS handshake succeeded.
    matches!(client.status().await, Err(ClientError::Rejected(_)))
}

/// Returns whether the first node's peer port accepts a member certificate forged with the key of
/// `ca`.
async fn accepts_peer_certificate(deployment: &LocalDeployment, ca: &Ca, trusted: &str) -> bool {
    let issued = ca
        .issue("global-2", ["global-2"], HOUR, torii_runtime::clock::now())
        .unwrap();
    let tls = ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(trusted))
        .identity(Identity::from_pem(issued.certificate_pem, issued.key_pem))
        .domain_name(deployment.layout().node_name(0));
    let address = format!("https://{}:5686", deployment.layout().node_address(0));
    let endpoint = Endpoint::from_shared(address).unwrap();
    let channel = endpoint.tls_config(tls).unwrap().connect_lazy();
    let mut peer = RaftPeerClient::new(channel);
    let error = peer.call(RaftRequest::default()).await.unwrap_err();
    // Transport errors have a source. A status returned by the node does not.
    error.source().is_none()
}

/// Rotates the CA during continuous writes, and asserts that every write succeeds.
async fn rotate_under_writes(deployment: &LocalDeployment) {
    let mut rotating = Box::pin(deployment.torii(&ROTATE, ""));
    for index in 0.. {
        let next = route_document("meanwhile", index);
        let mut applied = Box::pin(deployment.apply(&next));
        tokio::select! {
            result = &mut rotating => {
                result.unwrap();
                applied.await.unwrap();
                return;
            }
            applied = &mut applied => {
                applied.unwrap();
            }
        }
    }
}

async fn wait_until_synced(deployment: &LocalDeployment, zone: &str) {
    let latest = deployment.status().await.unwrap().revision;
    wait_until("the zone is synced", DEADLINE, || async {
        let status = deployment
            .status()
            .await
            .map_err(|error| error.to_string())?;
        let is_synced = status.zones.iter().any(|zone_status| {
            zone_status.name == zone
                && zone_status.connected == Some(true)
                && zone_status.revision >= latest
        });
        is_synced
            .then_some(())
            .ok_or_else(|| format!("{:?}", status.zones))
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn ca_rotation_survives_node_restarts_and_disconnected_zone() {
    let mut deployment = LocalDeployment::start(without_envoy().zones(&["east"]))
        .await
        .unwrap();
    let node_names = ["global-1", "global-2", "global-3"];
    wait_for_members(&deployment, &node_names).await;
    let initial_bundle = deployment.torii(&PRINT_BUNDLE, "").await.unwrap();
    assert!(can_connect(&deployment, 0, &initial_bundle).await);
    let read = |name: &str| {
        std::fs::read_to_string(deployment.layout().cluster_dir().join("ca").join(name))
    };
    let initial_ca = Ca::from_pem(&read("ca.crt").unwrap(), &read("ca.key").unwrap()).unwrap();
    assert!(accepts_peer_certificate(&deployment, &initial_ca, &initial_bundle).await);

    // Deleting the signing key invalidates the initial admin token, so the rotation does not wait
    // for that token.
    deployment
        .torii(&["tokens", "rotate", "user"], "")
        .await
        .unwrap();
    let old_key = ["delete", "globalsecret", "user-token-signing-key-1"];
    deployment.torii(&old_key, "").await.unwrap();

    let zone = &deployment.zone("east").unwrap().control_plane;
    zone.stop().await;
    let short_timeout = ["global", "ca", "--rotate", "--timeout", "15"];
    let error = deployment
        .torii(&short_timeout, "")
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("zone east is not connected"), "{error}");
    assert!(!error.contains("node global"), "{error}");
    assert!(
        !error.contains("token"),
        "the calling user already trusts the new CA: {error}"
    );
    for node in 0..node_names.len() {
        deployment.global(node).unwrap().restart().await.unwrap();
        deployment.wait_global_ready(node).await.unwrap();
        assert!(
            can_connect(&deployment, node, &initial_bundle).await,
            "the old CA is still valid"
        );
    }
    wait_for_members(&deployment, &node_names).await;
    let status = deployment.status().await.unwrap();
    let is_rotation_warning = |warning: &String| warning.contains("CA rotation is in progress");
    assert!(
        status.warnings.iter().any(is_rotation_warning),
        "{status:?}"
    );

    zone.start().await.unwrap();
    deployment.wait_zone_ready("east").await.unwrap();
    wait_until_synced(&deployment, "east").await;
    rotate_under_writes(&deployment).await;

    let final_bundle = deployment.torii(&PRINT_BUNDLE, "").await.unwrap();
    assert_eq!(final_bundle.matches("BEGIN").count(), 1);
    assert!(
        !accepts_peer_certificate(&deployment, &initial_ca, &final_bundle).await,
        "the old CA key is no longer accepted"
    );
    for node in 0..node_names.len() {
        assert!(can_connect(&deployment, node, &final_bundle).await);
        assert!(
            !can_connect(&deployment, node, &initial_bundle).await,
            "the old CA is retired"
        );
    }
    // The zone and the CLI were originally configured with files that contain the old CA.
    deployment.apply(&route_document("after", 1)).await.unwrap();
    let zone = &deployment.zone("east").unwrap().control_plane;
    zone.restart().await.unwrap();
    deployment.wait_zone_ready("east").await.unwrap();
    wait_until_synced(&deployment, "east").await;
    for node in 0..node_names.len() {
        deployment.global(node).unwrap().restart().await.unwrap();
        deployment.wait_global_ready(node).await.unwrap();
    }
    wait_for_members(&deployment, &node_names).await;
    deployment.join().await.unwrap();
    wait_for_members(
        &deployment,
        &["global-1", "global-2", "global-3", "global-4"],
    )
    .await;
    let audit = deployment.torii(&["audit"], "").await.unwrap();
    assert!(audit.contains("Config torii-authorities"), "{audit}");
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn single_node_ca_rotation_retires_initial_ca() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&[]))
        .await
        .unwrap();
    let initial_bundle = deployment.torii(&PRINT_BUNDLE, "").await.unwrap();
    for name in ["one.example.com", "two.example.com"] {
        deployment.torii(&ROTATE, "").await.unwrap();
        deployment.global(0).unwrap().set_flag("--san", name);
        deployment.global(0).unwrap().restart().await.unwrap();
        deployment.wait_global_ready(0).await.unwrap();
        deployment.apply(&route_document("after", 1)).await.unwrap();
        let trusted = deployment.torii(&PRINT_BUNDLE, "").await.unwrap();
        wait_until("the node certificate has the new SAN", DEADLINE, || async {
            let node = deployment.layout().node_address(0).into();
            let presented = served_certificate(node, trusted.as_bytes()).await?;
            let has_san = presented.dns_names.iter().any(|san| san == name);
            has_san
                .then_some(())
                .ok_or_else(|| format!("{presented:?}"))
        })
        .await
        .unwrap();
        // A rotation also replaces a lost CA key.
        let delete = ["delete", "globalsecret", "cluster-ca-key"];
        deployment.torii(&delete, "").await.unwrap();
    }
    assert!(!can_connect(&deployment, 0, &initial_bundle).await);
    deployment.stop().await;
}
