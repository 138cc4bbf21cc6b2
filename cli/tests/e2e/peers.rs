//! The peer port: authorization of callers, and the node certificates that authenticate them.

use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::Code;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity};
use torii_auth::tls::{
    Ca, CertificateInfo, CertificateRequest, certificates_from_pem, client_config,
};
use torii_client::RestClient;
use torii_client::context::{ControlPlaneTarget, RedactedString};
use torii_cluster::members::join::JoiningNode;
use torii_local::{LocalDeployment, wait_until};
use torii_proto::torii::members::v1::MemberRequest;
use torii_proto::torii::members::v1::member_peer_client::MemberPeerClient;
use torii_proto::torii::peer::v1::RaftRequest;
use torii_proto::torii::peer::v1::raft_peer_client::RaftPeerClient;
use torii_status_proto::status::v1::WatchStatusRequest;
use torii_status_proto::status::v1::status_peer_client::StatusPeerClient;

use crate::leader::route_document;
use crate::members::{read_log, wait_for_members};
use crate::{DEADLINE, without_envoy};

const DAY: Duration = Duration::from_secs(24 * 3600);

/// Connects to a node's peer port with the client certificate in `dir`.
async fn connect(deployment: &LocalDeployment, node: usize, dir: &Path) -> Channel {
    let read = |name: &str| std::fs::read(dir.join(name)).unwrap();
    let tls = ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(read("ca.crt")))
        .identity(Identity::from_pem(read("node.crt"), read("node.key")))
        .domain_name(deployment.layout().node_name(node));
    let address = format!("https://{}:5686", deployment.layout().node_address(node));
    let endpoint = Endpoint::from_shared(address).unwrap();
    endpoint.tls_config(tls).unwrap().connect().await.unwrap()
}

fn member_request(json: &str) -> MemberRequest {
    MemberRequest {
        payload: json.as_bytes().to_vec(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_node_certificate_is_rejected() {
    let deployment = LocalDeployment::start(without_envoy().zones(&[]))
        .await
        .unwrap();
    let node_names = ["global-1", "global-2", "global-3"];
    wait_for_members(&deployment, &node_names).await;
    let dir = deployment.layout().cluster_dir().join("global-3");
    let channel = connect(&deployment, 0, &dir).await;
    let watch_status = || {
        let mut client = StatusPeerClient::new(channel.clone());
        let request = WatchStatusRequest {
            node: "global-3".to_owned(),
        };
        async move { client.watch_status(request).await }
    };
    let mut updates = watch_status().await.unwrap().into_inner();
    assert!(updates.message().await.unwrap().is_some());

    let remove = ["global", "members", "remove", "global-3"];
    deployment.torii(&remove, "").await.unwrap();
    // Updates from before the removal may still be unread.
    let closed = async { while let Ok(Some(_)) = updates.message().await {} };
    let closed = tokio::time::timeout(DEADLINE, closed).await;
    closed.expect("the open stream must be closed");
    let assert_denied = |code: Code| assert_eq!(code, Code::PermissionDenied);
    assert_denied(watch_status().await.unwrap_err().code());
    let mut raft = RaftPeerClient::new(channel.clone());
    assert_denied(raft.call(RaftRequest::default()).await.unwrap_err().code());
    let mut peer = MemberPeerClient::new(channel);
    for command in [
        r#"{"Remove":{"name":"global-2"}}"#,
        r#"{"Lead":{"name":"global-2"}}"#,
        r#"{"Renew":{"request":"","names":[]}}"#,
        r#"{"TakeIn":{"member":{"id":7,"name":"global-2","address":"127.0.0.9:5686"},"token":null}}"#,
    ] {
        let response = peer
            .call(member_request(command))
            .await
            .unwrap()
            .into_inner()
            .payload;
        let response = String::from_utf8(response).unwrap();
        assert!(response.contains("Err"), "{command}: {response}");
    }
    wait_for_members(&deployment, &node_names[..2]).await;
    let audit = deployment.torii(&["audit"], "").await.unwrap();
    assert!(audit.contains("GlobalNode global-3 deleted"), "{audit}");
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn join_token_issues_only_one_certificate() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&[]))
        .await
        .unwrap();
    let add = ["global", "members", "add", "d=127.0.0.99"];
    let token = deployment.torii(&add, "").await.unwrap();
    let node = deployment.layout().node_address(0);
    let new_host = || {
        let joining_node = JoiningNode::new(torii_cluster::ClusterKind::Global, &token).unwrap();
        let client = RestClient::new(&ControlPlaneTarget {
            addresses: vec![format!("https://{node}:5682/").parse().unwrap()],
            ca: joining_node.ca().to_owned(),
            token: Some(RedactedString::new(&token)),
            warnings: Vec::new(),
            origin: None,
        });
        (client.unwrap(), joining_node.join_request())
    };
    let (client, join_request) = new_host();
    client.join(&join_request).await.unwrap();
    client
        .join(&join_request)
        .await
        .expect("the same host should be able to retry after a lost response");
    let (other_client, other_request) = new_host();
    let error = other_client
        .join(&other_request)
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("already used by another host"), "{error}");
    let audit = deployment.torii(&["audit"], "").await.unwrap();
    assert!(audit.contains("NodeCertificate d created"), "{audit}");
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn member_can_change_address_and_duplicate_is_rejected() {
    let deployment = LocalDeployment::start(without_envoy().zones(&[]))
        .await
        .unwrap();
    let node_names = ["global-1", "global-2", "global-3"];
    wait_for_members(&deployment, &node_names).await;
    let moving_index = (deployment.leader().await.unwrap() + 1) % 3;
    let node = deployment.global(moving_index).unwrap();
    let [a, b, c, last] = deployment.layout().node_address(moving_index).octets();
    let offset_address = |offset: u8| Ipv4Addr::new(a, b, c, last + offset).to_string();
    let new_address = offset_address(100);
    node.stop().await;
    let copy = deployment.layout().file("copy");
    crate::members::copy_dir(&deployment.layout().cluster_dir().join(node.name()), &copy);
    node.set_flag("--address", &new_address);
    node.start().await.unwrap();
    wait_until("the member has its new address", DEADLINE, || async {
        let listed = wait_for_members(&deployment, &node_names).await;
        let peer_address = format!("{new_address}:5686");
        let has_moved = listed.iter().any(|node| node.address == peer_address);
        has_moved.then_some(()).ok_or_else(|| format!("{listed:?}"))
    })
    .await
    .unwrap();
    deployment.apply(&route_document("after", 1)).await.unwrap();
    wait_for_members(&deployment, &node_names).await;
    let ca = std::fs::read(deployment.layout().global_ca()).unwrap();
    let address: IpAddr = new_address.parse().unwrap();
    wait_until(
        "the node certificate has the new address",
        DEADLINE,
        || async {
            let presented = served_certificate(address, &ca).await?;
            let has_new_san = presented.ip_addresses == [address];
            has_new_san
                .then_some(())
                .ok_or_else(|| format!("{presented:?}"))
        },
    )
    .await
    .unwrap();

    // Start a copy of the same node directory on another address.
    let duplicate_address = offset_address(110);
    let copy = copy.to_str().unwrap();
    let data = deployment.layout().file("copied-data");
    let run = [
        "global",
        "run",
        "--dir",
        copy,
        "--address",
        &duplicate_address,
    ];
    let run = [&run[..], &["--data-dir", data.to_str().unwrap()]].concat();
    let error = deployment.torii(&run, "").await.unwrap_err().to_string();
    assert!(
        error.contains(&new_address) && error.contains(&duplicate_address),
        "{error}"
    );
    wait_for_members(&deployment, &node_names).await;
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_node_follows_leader_that_joined_while_it_was_down() {
    let mut deployment = LocalDeployment::start(without_envoy().zones(&[]))
        .await
        .unwrap();
    wait_for_members(&deployment, &["global-1", "global-2", "global-3"]).await;
    deployment.global(2).unwrap().stop().await;
    let new_node = deployment.join().await.unwrap();
    let transfer = ["global", "members", "transfer-leader", "global-4"];
    deployment.torii(&transfer, "").await.unwrap();
    crate::members::wait_for_leader(&deployment, new_node).await;
    deployment
        .apply(&route_document("meanwhile", 1))
        .await
        .unwrap();
    deployment.global(2).unwrap().start().await.unwrap();
    wait_for_members(
        &deployment,
        &["global-1", "global-2", "global-3", "global-4"],
    )
    .await;
    deployment.stop().await;
}

/// Returns the certificate that a node's REST API presents.
pub(super) async fn served_certificate(
    address: IpAddr,
    ca: &[u8],
) -> Result<CertificateInfo, String> {
    let ca = certificates_from_pem(ca).unwrap();
    let tls = TlsConnector::from(std::sync::Arc::new(client_config(&ca, None, &[]).unwrap()));
    let stream = TcpStream::connect((address, 5682))
        .await
        .map_err(|error| error.to_string())?;
    let stream = tls
        .connect(address.into(), stream)
        .await
        .map_err(|error| error.to_string())?;
    let chain = stream.get_ref().1.peer_certificates().unwrap();
    Ok(CertificateInfo::parse(&chain[0]).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_premature_and_long_lived_node_certificates_are_replaced() {
    let deployment = LocalDeployment::start(without_envoy().zones(&[]))
        .await
        .unwrap();
    let node_names = ["global-1", "global-2", "global-3"];
    wait_for_members(&deployment, &node_names).await;
    let cluster = deployment.layout().cluster_dir();
    let read = |path: &str| std::fs::read_to_string(cluster.join(path)).unwrap();
    let ca = Ca::from_pem(&read("ca/ca.crt"), &read("ca/ca.key")).unwrap();
    let now = torii_runtime::clock::now();
    let certificate_of = |name: &str| {
        let pem = read(&format!("{name}/node.crt"));
        CertificateInfo::parse(&certificates_from_pem(pem.as_bytes()).unwrap()[0]).unwrap()
    };
    for (not_before, lifetime) in [
        (now, 3650 * DAY),
        (now - 60 * DAY, 30 * DAY),
        (now + 25 * DAY, 30 * DAY),
    ] {
        for node in deployment.globals() {
            node.stop().await;
        }
        let mut before = Vec::new();
        for (index, name) in node_names.into_iter().enumerate() {
            let request = CertificateRequest::for_key(&read(&format!("{name}/node.key"))).unwrap();
            let address = deployment.layout().node_address(index).to_string();
            let names = [name, &address];
            let signed = ca.sign_request(&request.request_pem, name, names, lifetime, not_before);
            std::fs::write(cluster.join(name).join("node.crt"), signed.unwrap()).unwrap();
            before.push(certificate_of(name));
        }
        for node in deployment.globals() {
            node.start().await.unwrap();
        }
        wait_for_members(&deployment, &node_names).await;
        for (index, name) in node_names.into_iter().enumerate() {
            wait_until(
                "the node has a new certificate with a normal lifetime",
                DEADLINE,
                || async {
                    let info = certificate_of(name);
                    let remaining = info.not_after - now.as_second();
                    let has_normal_lifetime = (20 * 24 * 3600..40 * 24 * 3600).contains(&remaining);
                    let renewed = info.key_fingerprint() != before[index].key_fingerprint();
                    let address = deployment.layout().node_address(index).into();
                    let presented =
                        served_certificate(address, ca.certificate_pem().as_bytes()).await?;
                    let done = has_normal_lifetime
                        && (renewed || lifetime < 40 * DAY)
                        && presented == info;
                    done.then_some(()).ok_or_else(|| format!("{info:?}"))
                },
            )
            .await
            .unwrap();
        }
        deployment.apply(&route_document("after", 1)).await.unwrap();
        wait_for_members(&deployment, &node_names).await;
    }
    let log = read_log(deployment.global(0).unwrap().log());
    assert!(
        !log.contains("non-member") && !log.contains("caller is not a member"),
        "{log}"
    );
    deployment.stop().await;
}
