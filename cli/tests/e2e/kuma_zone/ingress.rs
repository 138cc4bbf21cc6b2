//! A zone of Kuma's and one of ours under one global: each learns the way into the other. Kuma's side is played as kds §4.5 and
//! mesh-traffic §4.2 describe it, since no recording has an ingress.

use std::net::Ipv4Addr;

use prost::Message as _;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tonic::Streaming;
use torii_local::{Playground, route, wait_until};
use torii_proto::envoy::config::core::v3::ControlPlane;
use torii_proto::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, Resource,
};
use torii_proto::kuma::mesh::v1alpha1::zone_ingress::{AvailableService, Networking};
use torii_proto::kuma::mesh::v1alpha1::{KumaResource, ZoneIngress, kuma_resource};
use torii_resource::name::hashed;

use super::{WRAPPER, ZONE, Zone, client, opened, request};
use crate::{DEADLINE, with_envoy};

const KIND: &str = "ZoneIngress";
const TYPE_URL: &str = "type.googleapis.com/kuma.mesh.v1alpha1.ZoneIngress";
/// Our zone, and the service of its demo application.
const OURS: &str = "west";
const APPLICATION: &str = "demo-app_kuma-demo_svc_5000";
const MESH: &str = "{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}";

#[tokio::test(flavor = "multi_thread")]
async fn an_ingress_of_kumas_and_ours_lead_into_each_others_zones() {
    let Some(options) = with_envoy() else { return };
    let mut options = options.nodes(1).zones(&[OURS]);
    options.global_arguments = vec!["--kds-unauthenticated-zone".to_owned(), ZONE.to_owned()];
    let site = Playground::start(options).await.unwrap();
    let route = route().replace(APPLICATION, "ledger");
    site.apply(&format!("{MESH}\n---\n{route}")).await.unwrap();
    let subscription = DeltaDiscoveryRequest {
        type_url: KIND.to_owned(),
        resource_names_subscribe: vec!["*".to_owned()],
        ..DeltaDiscoveryRequest::default()
    };
    let mut zone = Zone::join(&site, &[subscription]).await;

    let address = site.layout().zone_address(1);
    let theirs = TcpListener::bind((address, 10_001)).await.unwrap();
    let _stream = announce(&site, address).await;
    let asking = wait_until::<(), _>("a request comes to Kuma's ingress", DEADLINE, || async {
        Err(format!("{:?}", site.ask(OURS, "/").await))
    });
    let hello = tokio::select! {
        hello = first_record(&theirs) => hello,
        late = asking => panic!("{late:?}"),
    };
    // The name by which Kuma's ingress chooses a chain, behind its length (names §8.1).
    let name = b"\x00\x14ledger{mesh=default}";
    let has_name = hello.windows(name.len()).any(|bytes| bytes == name);
    assert!(has_name, "{}", String::from_utf8_lossy(&hello));

    ours_arrives(&site, &mut zone).await;
    site.stop().await;
}

/// Takes a connection, and reads the first record of TLS.
async fn first_record(ingress: &TcpListener) -> Vec<u8> {
    let (mut stream, _) = ingress.accept().await.unwrap();
    let mut head = [0; 5];
    stream.read_exact(&mut head).await.unwrap();
    assert_eq!(head[0], 22, "a handshake");
    let mut record = vec![0; u16::from_be_bytes([head[3], head[4]]).into()];
    stream.read_exact(&mut record).await.unwrap();
    record
}

/// Tells the global of Kuma's ingress when it asks. Returns both ends of the stream, which stays open while they are kept.
async fn announce(
    site: &Playground,
    address: Ipv4Addr,
) -> (
    mpsc::Sender<DeltaDiscoveryResponse>,
    Streaming<DeltaDiscoveryRequest>,
) {
    let (answers, sent) = mpsc::channel(1);
    let asked = client(site).await.zone_to_global_sync(request(sent)).await;
    let mut asked = asked.unwrap().into_inner();
    let mut next = async || loop {
        let request = tokio::time::timeout(DEADLINE, asked.message()).await;
        let request = request.unwrap().unwrap().unwrap();
        if request.type_url == KIND {
            break request;
        }
    };
    next().await;
    let answer = DeltaDiscoveryResponse {
        control_plane: Some(ControlPlane {
            identifier: ZONE.to_owned(),
        }),
        type_url: KIND.to_owned(),
        nonce: "1".to_owned(),
        resources: vec![kumas_ingress(address)],
        ..DeltaDiscoveryResponse::default()
    };
    answers.send(answer).await.unwrap();
    let receipt = next().await;
    assert_eq!(
        (&*receipt.response_nonce, receipt.error_detail),
        ("1", None)
    );
    (answers, asked)
}

/// An ingress that others reach at another address and port than it listens on, and that leaves its zone for the global to say.
fn kumas_ingress(address: Ipv4Addr) -> Resource {
    let tags = [
        ("kuma.io/service", "ledger"),
        ("kuma.io/protocol", "http"),
        ("kuma.io/zone", ZONE),
    ];
    let labels = [
        ("kuma.io/display-name", "in"),
        ("kuma.io/env", "universal"),
        ("kuma.io/origin", "zone"),
        ("kuma.io/proxy-type", "zoneingress"),
        ("kuma.io/zone", ZONE),
    ];
    let owned = |(key, value): (&str, &str)| (key.to_owned(), value.to_owned());
    let spec = ZoneIngress {
        zone: String::new(),
        networking: Some(Networking {
            address: "192.0.2.1".to_owned(),
            port: 10_000,
            advertised_address: address.to_string(),
            advertised_port: 10_001,
            admin: None,
        }),
        available_services: vec![AvailableService {
            tags: tags.map(owned).into(),
            instances: 2,
            mesh: "default".to_owned(),
            external_service: false,
        }],
    };
    let name = hashed("", "in", &[ZONE]);
    let mut body = KumaResource {
        meta: Some(kuma_resource::Meta {
            name: name.clone(),
            labels: labels.map(owned).into(),
            ..kuma_resource::Meta::default()
        }),
        ..KumaResource::default()
    };
    let inner = body.spec.get_or_insert_default();
    (inner.type_url, inner.value) = (TYPE_URL.to_owned(), spec.encode_to_vec());
    let mut resource = Resource {
        name: format!("{name}."),
        version: "1".to_owned(),
        ..Resource::default()
    };
    let outer = resource.resource.get_or_insert_default();
    (outer.type_url, outer.value) = (WRAPPER.to_owned(), body.encode_to_vec());
    resource
}

/// Starts an ingress in our zone, and waits until Kuma's zone knows what it leads to. Its own it must never get back.
async fn ours_arrives(site: &Playground, zone: &mut Zone) {
    let address = site.layout().zone_address(0);
    let document = format!(
        "type: ZoneIngress\nname: ours\nnetworking: {{address: {address}, port: 10001, advertisedAddress: 192.0.2.7, \
         advertisedPort: 443}}\n"
    );
    let proxy = site.proxy(OURS, "ours", &document).await.unwrap();
    let ours = loop {
        let answer = zone.next("our ingress with its services").await;
        let Some(resource) = answer.resources.first() else {
            continue;
        };
        let (meta, type_url, spec) = opened(resource);
        assert_eq!(answer.resources.len(), 1);
        assert_eq!(meta.name, hashed("", "ours", &[OURS]));
        assert_eq!(type_url, TYPE_URL);
        let ours = ZoneIngress::decode(spec.as_slice()).unwrap();
        let mut services = ours.available_services.iter();
        if services.any(|service| service.tags["kuma.io/service"] == APPLICATION) {
            break ours;
        }
    };
    // Kuma takes one without a zone for its own, and sends nobody to one without an advertised address.
    assert_eq!(ours.zone, OURS);
    let networking = ours.networking.unwrap();
    let advertised = (&*networking.advertised_address, networking.advertised_port);
    assert_eq!(advertised, ("192.0.2.7", 443));
    let [service] = ours.available_services.as_slice() else {
        panic!("{:?}", ours.available_services);
    };
    assert_eq!((&*service.mesh, service.instances), ("default", 1));
    assert_eq!(service.tags["kuma.io/zone"], OURS);
    proxy.kill9().await;
}
