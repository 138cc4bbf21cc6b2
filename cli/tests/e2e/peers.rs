//! The port between nodes: who may call it, and the certificates that nodes prove themselves by.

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
use torii_global::members::join::JoiningNode;
use torii_local::{Playground, wait_until};
use torii_proto::torii::members::v1::Question;
use torii_proto::torii::members::v1::member_peer_client::MemberPeerClient;
use torii_proto::torii::peer::v1::RaftRequest;
use torii_proto::torii::peer::v1::raft_peer_client::RaftPeerClient;
use torii_proto::torii::status::v1::ShareRequest;
use torii_proto::torii::status::v1::status_peer_client::StatusPeerClient;

use crate::leader::document;
use crate::members::{log, members};
use crate::{DEADLINE, without_envoy};

const DAY: Duration = Duration::from_secs(24 * 3600);

/// A connection to the peer port of a node, with the certificate in a folder.
async fn connected(site: &Playground, node: usize, folder: &Path) -> Channel {
    let read = |name: &str| std::fs::read(folder.join(name)).unwrap();
    let tls = ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(read("ca.crt")))
        .identity(Identity::from_pem(read("node.crt"), read("node.key")))
        .domain_name(site.layout().node_name(node));
    let address = format!("https://{}:5686", site.layout().node_address(node));
    let endpoint = Endpoint::from_shared(address).unwrap();
    endpoint.tls_config(tls).unwrap().connect().await.unwrap()
}

fn question(json: &str) -> Question {
    Question {
        question: json.as_bytes().to_vec(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_certificate_of_a_removed_node_is_good_for_nothing() {
    let site = Playground::start(without_envoy().zones(&[])).await.unwrap();
    let all = ["global-1", "global-2", "global-3"];
    members(&site, &all).await;
    let folder = site.layout().cluster_dir().join("global-3");
    let channel = connected(&site, 0, &folder).await;
    let share = || {
        let mut client = StatusPeerClient::new(channel.clone());
        let request = ShareRequest {
            node: "global-3".to_owned(),
        };
        async move { client.share(request).await }
    };
    let mut told = share().await.unwrap().into_inner();
    assert!(told.message().await.unwrap().is_some());

    let remove = ["global", "members", "remove", "global-3"];
    site.torii(&remove, "").await.unwrap();
    let end = tokio::time::timeout(DEADLINE, told.message()).await;
    assert!(!matches!(end.unwrap(), Ok(Some(_))), "the open stream ends");
    let refused = |code: Code| assert_eq!(code, Code::PermissionDenied);
    refused(share().await.unwrap_err().code());
    let mut raft = RaftPeerClient::new(channel.clone());
    refused(raft.ask(RaftRequest::default()).await.unwrap_err().code());
    let mut peer = MemberPeerClient::new(channel);
    for order in [
        r#"{"Remove":{"name":"global-2"}}"#,
        r#"{"Lead":{"name":"global-2"}}"#,
        r#"{"Renew":{"request":"","names":[]}}"#,
        r#"{"TakeIn":{"member":{"id":7,"name":"global-2","address":"127.0.0.9:5686"},"token":null}}"#,
    ] {
        let answer = peer.ask(question(order)).await.unwrap().into_inner().answer;
        let answer = String::from_utf8(answer).unwrap();
        assert!(answer.contains("Err"), "{order}: {answer}");
    }
    members(&site, &all[..2]).await;
    let audit = site.torii(&["audit"], "").await.unwrap();
    assert!(audit.contains("GlobalNode global-3 deleted"), "{audit}");
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invitation_is_good_for_one_certificate() {
    let site = Playground::start(without_envoy().nodes(1).zones(&[]))
        .await
        .unwrap();
    let add = ["global", "members", "add", "d=127.0.0.99"];
    let token = site.torii(&add, "").await.unwrap();
    let node = site.layout().node_address(0);
    let machine = || {
        let newcomer = JoiningNode::new(&token).unwrap();
        let client = RestClient::new(&ControlPlaneTarget {
            addresses: vec![format!("https://{node}:5682/").parse().unwrap()],
            ca: newcomer.ca().to_owned(),
            token: Some(RedactedString::new(&token)),
            warnings: Vec::new(),
            origin: None,
        });
        (client.unwrap(), newcomer.application())
    };
    let (client, application) = machine();
    client.join(&application).await.unwrap();
    client
        .join(&application)
        .await
        .expect("the answer was lost");
    let (other, another) = machine();
    let refused = other.join(&another).await.unwrap_err().to_string();
    assert!(refused.contains("another machine"), "{refused}");
    let audit = site.torii(&["audit"], "").await.unwrap();
    assert!(audit.contains("NodeCertificate d created"), "{audit}");
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_moves_goes_on_there_and_a_second_of_its_name_is_refused() {
    let site = Playground::start(without_envoy().zones(&[])).await.unwrap();
    let all = ["global-1", "global-2", "global-3"];
    members(&site, &all).await;
    let moving = (site.leader().await.unwrap() + 1) % 3;
    let node = site.global(moving).unwrap();
    let [a, b, c, last] = site.layout().node_address(moving).octets();
    let place = |more: u8| Ipv4Addr::new(a, b, c, last + more).to_string();
    let elsewhere = place(100);
    node.stop().await;
    let copy = site.layout().file("copy");
    crate::members::copy(&site.layout().cluster_dir().join(node.name()), &copy);
    node.set_flag("--address", &elsewhere);
    node.start().await.unwrap();
    wait_until("it has moved", DEADLINE, || async {
        let listed = members(&site, &all).await;
        let place = format!("{elsewhere}:5686");
        let there = listed.iter().any(|node| node.address == place);
        there.then_some(()).ok_or_else(|| format!("{listed:?}"))
    })
    .await
    .unwrap();
    site.apply(&document("after", 1)).await.unwrap();
    members(&site, &all).await;
    let ca = std::fs::read(site.layout().global_ca()).unwrap();
    let address: IpAddr = elsewhere.parse().unwrap();
    wait_until("it has a certificate for its place", DEADLINE, || async {
        let shown = shown_at(address, &ca).await?;
        let there = shown.ip_addresses == [address];
        there.then_some(()).ok_or_else(|| format!("{shown:?}"))
    })
    .await
    .unwrap();

    // The same folder on another machine.
    let third = place(110);
    let (copy, data) = (copy.to_str().unwrap(), site.layout().file("copied-data"));
    let run = ["global", "run", "--dir", copy, "--address", &third];
    let run = [&run[..], &["--data-dir", data.to_str().unwrap()]].concat();
    let second = site.torii(&run, "").await.unwrap_err().to_string();
    assert!(
        second.contains(&elsewhere) && second.contains(&third),
        "{second}"
    );
    members(&site, &all).await;
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_away_follows_a_leader_that_it_has_never_heard_of() {
    let mut site = Playground::start(without_envoy().zones(&[])).await.unwrap();
    members(&site, &["global-1", "global-2", "global-3"]).await;
    site.global(2).unwrap().stop().await;
    let newcomer = site.join().await.unwrap();
    let lead = ["global", "members", "transfer", "global-4"];
    site.torii(&lead, "").await.unwrap();
    assert_eq!(site.leader().await.unwrap(), newcomer);
    site.apply(&document("meanwhile", 1)).await.unwrap();
    site.global(2).unwrap().start().await.unwrap();
    members(&site, &["global-1", "global-2", "global-3", "global-4"]).await;
    site.stop().await;
}

/// The certificate that a node's REST API shows.
pub(super) async fn shown_at(address: IpAddr, ca: &[u8]) -> Result<CertificateInfo, String> {
    let ca = certificates_from_pem(ca).unwrap();
    let tls = TlsConnector::from(std::sync::Arc::new(client_config(&ca, None, &[]).unwrap()));
    let stream = TcpStream::connect((address, 5682)).await;
    let stream = stream.map_err(|error| error.to_string())?;
    let stream = tls.connect(address.into(), stream).await;
    let stream = stream.map_err(|error| error.to_string())?;
    let chain = stream.get_ref().1.peer_certificates().unwrap();
    Ok(CertificateInfo::read(&chain[0]).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_that_have_ended_or_live_for_years_are_replaced_by_themselves() {
    let site = Playground::start(without_envoy().zones(&[])).await.unwrap();
    let all = ["global-1", "global-2", "global-3"];
    members(&site, &all).await;
    let cluster = site.layout().cluster_dir();
    let read = |path: &str| std::fs::read_to_string(cluster.join(path)).unwrap();
    let ca = Ca::from_pem(&read("ca/ca.crt"), &read("ca/ca.key")).unwrap();
    let now = torii_runtime::clock::now();
    let of = |name: &str| {
        let pem = read(&format!("{name}/node.crt"));
        CertificateInfo::read(&certificates_from_pem(pem.as_bytes()).unwrap()[0]).unwrap()
    };
    for (begin, life) in [(now, 3650 * DAY), (now - 60 * DAY, 30 * DAY)] {
        for node in site.globals() {
            node.stop().await;
        }
        let mut before = Vec::new();
        for (index, name) in all.into_iter().enumerate() {
            let request = CertificateRequest::for_key(&read(&format!("{name}/node.key"))).unwrap();
            let address = site.layout().node_address(index).to_string();
            let names = [name, &address];
            let made = ca.certify(&request.request_pem, name, names, life, begin);
            std::fs::write(cluster.join(name).join("node.crt"), made.unwrap()).unwrap();
            before.push(of(name));
        }
        for node in site.globals() {
            node.start().await.unwrap();
        }
        members(&site, &all).await;
        for (index, name) in all.into_iter().enumerate() {
            wait_until("it has a new key for some weeks", DEADLINE, || async {
                let info = of(name);
                let left = info.not_after - now.as_second();
                let weeks = (20 * 24 * 3600..40 * 24 * 3600).contains(&left);
                let renewed = info.key_fingerprint() != before[index].key_fingerprint();
                let address = site.layout().node_address(index).into();
                let shown = shown_at(address, ca.certificate_pem().as_bytes()).await?;
                let done = weeks && (renewed || life < 40 * DAY) && shown == info;
                done.then_some(()).ok_or_else(|| format!("{info:?}"))
            })
            .await
            .unwrap();
        }
        site.apply(&document("after", 1)).await.unwrap();
        members(&site, &all).await;
    }
    assert!(!log(site.global(0).unwrap().log()).contains("no member"));
    site.stop().await;
}
