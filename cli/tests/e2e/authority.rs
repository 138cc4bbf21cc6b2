//! The authority of the cluster is succeeded by another one: nobody is cut off, and it goes on after whatever comes between.

use std::error::Error as _;
use std::time::Duration;

use tonic::transport::{Certificate, ClientTlsConfig, Endpoint, Identity};
use torii_auth::tls::Ca;
use torii_client::context::ControlPlaneTarget;
use torii_client::{ClientError, RestClient};
use torii_local::{Playground, wait_until};
use torii_proto::torii::peer::v1::RaftRequest;
use torii_proto::torii::peer::v1::raft_peer_client::RaftPeerClient;

use crate::leader::document;
use crate::members::members;
use crate::peers::shown_at;
use crate::{DEADLINE, without_envoy};

const HOUR: Duration = Duration::from_secs(3600);
const ROTATE: [&str; 3] = ["global", "authority", "--rotate"];
const CERTIFICATES: [&str; 3] = ["global", "authority", "--certificates"];

/// Whether somebody who trusts these certificates alone reaches a node.
async fn reaches(site: &Playground, node: usize, ca: &str) -> bool {
    let address = site.layout().node_address(node);
    let client = RestClient::new(&ControlPlaneTarget {
        addresses: vec![format!("https://{address}:5682/").parse().unwrap()],
        ca: ca.to_owned(),
        token: None,
        warnings: Vec::new(),
        origin: None,
    });
    let client = client.unwrap().with_patience(Duration::ZERO);
    // Without a token it is refused, if there is a connection.
    matches!(client.status().await, Err(ClientError::Refused(_)))
}

/// Whether the first node listens to a machine that has made itself a member's certificate with the key of this CA.
async fn listens(site: &Playground, ca: &Ca, trusted: &str) -> bool {
    let made = ca.issue("global-2", ["global-2"], HOUR, torii_runtime::clock::now());
    let made = made.unwrap();
    let tls = ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(trusted))
        .identity(Identity::from_pem(made.certificate_pem, made.key_pem))
        .domain_name(site.layout().node_name(0));
    let address = format!("https://{}:5686", site.layout().node_address(0));
    let endpoint = Endpoint::from_shared(address).unwrap();
    let channel = endpoint.tls_config(tls).unwrap().connect_lazy();
    let mut peer = RaftPeerClient::new(channel);
    let refused = peer.ask(RaftRequest::default()).await.unwrap_err();
    // What is not from the node itself has a source: the connection.
    refused.source().is_none()
}

/// Makes the change while somebody goes on writing. Every write that was begun meanwhile succeeds.
async fn rotate_under_writes(site: &Playground) {
    let mut rotating = Box::pin(site.torii(&ROTATE, ""));
    for written in 0.. {
        let next = document("meanwhile", written);
        let mut applied = Box::pin(site.apply(&next));
        tokio::select! {
            done = &mut rotating => {
                done.unwrap();
                applied.await.unwrap();
                return;
            }
            applied = &mut applied => {
                applied.unwrap();
            }
        }
    }
}

async fn follows(site: &Playground, zone: &str) {
    let newest = site.status().await.unwrap().revision;
    wait_until("the zone follows", DEADLINE, || async {
        let status = site.status().await.map_err(|error| error.to_string())?;
        let mut zones = status.zones.iter();
        let follows =
            zones.any(|it| it.name == zone && it.connected == Some(true) && it.revision >= newest);
        follows
            .then_some(())
            .ok_or_else(|| format!("{:?}", status.zones))
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn another_authority_takes_over_while_nodes_restart_and_a_zone_is_away() {
    let mut site = Playground::start(without_envoy().zones(&["east"]))
        .await
        .unwrap();
    let all = ["global-1", "global-2", "global-3"];
    members(&site, &all).await;
    let first = site.torii(&CERTIFICATES, "").await.unwrap();
    assert!(reaches(&site, 0, &first).await);
    let read =
        |name: &str| std::fs::read_to_string(site.layout().cluster_dir().join("ca").join(name));
    let known = Ca::from_pem(&read("ca.crt").unwrap(), &read("ca.key").unwrap()).unwrap();
    assert!(listens(&site, &known, &first).await);

    // The operator's first token ends with its key, and is not waited for.
    site.torii(&["tokens", "rotate", "user"], "").await.unwrap();
    let old_key = ["delete", "globalsecret", "user-token-signing-key-1"];
    site.torii(&old_key, "").await.unwrap();

    let zone = &site.zone("east").unwrap().control_plane;
    zone.stop().await;
    let impatient = ["global", "authority", "--rotate", "--patience", "5"];
    let waits = site.torii(&impatient, "").await.unwrap_err().to_string();
    assert!(waits.contains("zone east is not connected"), "{waits}");
    assert!(!waits.contains("node global"), "{waits}");
    assert!(!waits.contains("token"), "who asks has learnt it: {waits}");
    for node in 0..all.len() {
        site.global(node).unwrap().restart().await.unwrap();
        site.global_ready(node).await.unwrap();
        assert!(reaches(&site, node, &first).await, "nobody is cut off");
    }
    members(&site, &all).await;
    let status = site.status().await.unwrap();
    let warned = |warning: &String| warning.contains("global authority");
    assert!(status.warnings.iter().any(warned), "{status:?}");

    zone.start().await.unwrap();
    site.zone_ready("east").await.unwrap();
    follows(&site, "east").await;
    rotate_under_writes(&site).await;

    let last = site.torii(&CERTIFICATES, "").await.unwrap();
    assert_eq!(last.matches("BEGIN").count(), 1);
    assert!(!listens(&site, &known, &last).await, "its key was known");
    for node in 0..all.len() {
        assert!(reaches(&site, node, &last).await);
        assert!(!reaches(&site, node, &first).await, "the old one is over");
    }
    // The zone and the operator were given the old one by file.
    site.apply(&document("after", 1)).await.unwrap();
    let zone = &site.zone("east").unwrap().control_plane;
    zone.restart().await.unwrap();
    site.zone_ready("east").await.unwrap();
    follows(&site, "east").await;
    for node in 0..all.len() {
        site.global(node).unwrap().restart().await.unwrap();
        site.global_ready(node).await.unwrap();
    }
    members(&site, &all).await;
    site.join().await.unwrap();
    members(&site, &["global-1", "global-2", "global-3", "global-4"]).await;
    let audit = site.torii(&["audit"], "").await.unwrap();
    assert!(audit.contains("Config torii-authorities"), "{audit}");
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_global_of_one_gives_its_first_authority_up() {
    let site = Playground::start(without_envoy().nodes(1).zones(&[]))
        .await
        .unwrap();
    let first = site.torii(&CERTIFICATES, "").await.unwrap();
    for name in ["one.example.com", "two.example.com"] {
        site.torii(&ROTATE, "").await.unwrap();
        site.global(0).unwrap().set_flag("--san", name);
        site.global(0).unwrap().restart().await.unwrap();
        site.global_ready(0).await.unwrap();
        site.apply(&document("after", 1)).await.unwrap();
        let trusted = site.torii(&CERTIFICATES, "").await.unwrap();
        wait_until("the new name is certified", DEADLINE, || async {
            let node = site.layout().node_address(0).into();
            let shown = shown_at(node, trusted.as_bytes()).await?;
            let is_there = shown.dns_names.iter().any(|known| known == name);
            is_there.then_some(()).ok_or_else(|| format!("{shown:?}"))
        })
        .await
        .unwrap();
        // A lost key is replaced in the same way.
        let delete = ["delete", "globalsecret", "cluster-ca-key"];
        site.torii(&delete, "").await.unwrap();
    }
    assert!(!reaches(&site, 0, &first).await);
    site.stop().await;
}
