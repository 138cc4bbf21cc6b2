//! A Kuma zone and a Torii zone under one global control plane receive each other's ZoneIngress.
//!
//! No recording contains an ingress, so the Kuma side is simulated according to kds §4.5 and
//! mesh-traffic §4.2.

use std::net::Ipv4Addr;

use prost::Message as _;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tonic::Streaming;
use torii_local::kuma::route;
use torii_local::{LocalDeployment, wait_until};
use torii_proto::envoy::config::core::v3::ControlPlane;
use torii_proto::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, Resource,
};
use torii_proto::kuma::mesh::v1alpha1::zone_ingress::{AvailableService, Networking};
use torii_proto::kuma::mesh::v1alpha1::{KumaResource, ZoneIngress, kuma_resource};
use torii_resource::name::hashed;

use super::{FakeKumaZone, WRAPPER_TYPE_URL, ZONE, connect, decode_resource, stream_request};
use crate::{DEADLINE, with_mesh_gateway};

const KIND: &str = "ZoneIngress";
const TYPE_URL: &str = "type.googleapis.com/kuma.mesh.v1alpha1.ZoneIngress";
/// The Torii zone, and the service of its demo application.
const TORII_ZONE: &str = "west";
const APPLICATION: &str = "demo-app_kuma-demo_svc_5000";
const MESH: &str = "{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn kuma_and_torii_zones_exchange_zone_ingresses() {
    let options = with_mesh_gateway();
    let mut options = options.nodes(1).zones(&[TORII_ZONE]);
    options.global_arguments = vec!["--kds-unauthenticated-zone".to_owned(), ZONE.to_owned()];
    let deployment = LocalDeployment::start(options).await.unwrap();
    let route = route().replace(APPLICATION, "ledger");
    deployment
        .apply(&format!("{MESH}\n---\n{route}"))
        .await
        .unwrap();
    let subscription = DeltaDiscoveryRequest {
        type_url: KIND.to_owned(),
        resource_names_subscribe: vec!["*".to_owned()],
        ..DeltaDiscoveryRequest::default()
    };
    let mut zone = FakeKumaZone::join(&deployment, &[subscription]).await;

    let address = deployment.layout().zone_address(1);
    let kuma_listener = TcpListener::bind((address, 10_001)).await.unwrap();
    let _stream = publish_kuma_ingress(&deployment, address).await;
    let send_requests =
        wait_until::<(), _>("a request reaches the Kuma ingress", DEADLINE, || async {
            Err(format!("{:?}", deployment.request(TORII_ZONE, "/").await))
        });
    let hello = tokio::select! {
        hello = read_tls_record(&kuma_listener) => hello,
        timeout = send_requests => panic!("{timeout:?}"),
    };
    // The length-prefixed SNI that Kuma's ingress uses to select a filter chain (names §8.1).
    let sni = b"\x00\x14ledger{mesh=default}";
    let has_sni = hello.windows(sni.len()).any(|bytes| bytes == sni);
    assert!(has_sni, "{}", String::from_utf8_lossy(&hello));

    check_torii_ingress_is_synced(&deployment, &mut zone).await;
    deployment.stop().await;
}

/// Accepts a connection and returns the first TLS record.
async fn read_tls_record(ingress: &TcpListener) -> Vec<u8> {
    let (mut stream, _) = ingress.accept().await.unwrap();
    let mut head = [0; 5];
    stream.read_exact(&mut head).await.unwrap();
    assert_eq!(head[0], 22, "expected a TLS handshake record");
    let mut record = vec![0; u16::from_be_bytes([head[3], head[4]]).into()];
    stream.read_exact(&mut record).await.unwrap();
    record
}

/// Sends the Kuma ZoneIngress once the global control plane subscribes. The stream stays open until
/// the returned halves are dropped.
async fn publish_kuma_ingress(
    deployment: &LocalDeployment,
    address: Ipv4Addr,
) -> (
    mpsc::Sender<DeltaDiscoveryResponse>,
    Streaming<DeltaDiscoveryRequest>,
) {
    let (responses, outgoing) = mpsc::channel(1);
    let mut requests = connect(deployment)
        .await
        .zone_to_global_sync(stream_request(outgoing))
        .await
        .unwrap()
        .into_inner();
    let mut next = async || loop {
        let request = tokio::time::timeout(DEADLINE, requests.message())
            .await
            .unwrap()
            .unwrap()
            .unwrap();
        if request.type_url == KIND {
            break request;
        }
    };
    next().await;
    let response = DeltaDiscoveryResponse {
        control_plane: Some(ControlPlane {
            identifier: ZONE.to_owned(),
        }),
        type_url: KIND.to_owned(),
        nonce: "1".to_owned(),
        resources: vec![kuma_ingress(address)],
        ..DeltaDiscoveryResponse::default()
    };
    responses.send(response).await.unwrap();
    let ack = next().await;
    assert_eq!((&*ack.response_nonce, ack.error_detail), ("1", None));
    (responses, requests)
}

/// Returns a ZoneIngress that advertises a different address and port than it listens on. The
/// global control plane must fill in its zone.
fn kuma_ingress(address: Ipv4Addr) -> Resource {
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
    (outer.type_url, outer.value) = (WRAPPER_TYPE_URL.to_owned(), body.encode_to_vec());
    resource
}

/// Starts an ingress in the Torii zone and waits until the Kuma zone receives it with its services.
/// The Kuma zone must never receive its own ingress.
async fn check_torii_ingress_is_synced(deployment: &LocalDeployment, zone: &mut FakeKumaZone) {
    let address = deployment.layout().zone_address(0);
    let document = format!(
        "type: ZoneIngress\nname: ours\nnetworking: {{address: {address}, port: 10001, advertisedAddress: 192.0.2.7, \
         advertisedPort: 443}}\n"
    );
    let proxy = deployment
        .proxy(TORII_ZONE, "ours", &document)
        .await
        .unwrap();
    let ingress = loop {
        let response = zone.next("the Torii ingress and its services").await;
        let Some(resource) = response.resources.first() else {
            continue;
        };
        let (meta, type_url, spec) = decode_resource(resource);
        assert_eq!(response.resources.len(), 1);
        assert_eq!(meta.name, hashed("", "ours", &[TORII_ZONE]));
        assert_eq!(type_url, TYPE_URL);
        let ingress = ZoneIngress::decode(spec.as_slice()).unwrap();
        let mut services = ingress.available_services.iter();
        if services.any(|service| service.tags["kuma.io/service"] == APPLICATION) {
            break ingress;
        }
    };
    // Kuma treats an ingress without a zone as local, and does not route to one without an
    // advertised address.
    assert_eq!(ingress.zone, TORII_ZONE);
    let networking = ingress.networking.unwrap();
    let advertised = (&*networking.advertised_address, networking.advertised_port);
    assert_eq!(advertised, ("192.0.2.7", 443));
    let [service] = ingress.available_services.as_slice() else {
        panic!("{:?}", ingress.available_services);
    };
    assert_eq!((&*service.mesh, service.instances), ("default", 1));
    assert_eq!(service.tags["kuma.io/zone"], TORII_ZONE);
    proxy.kill9().await;
}
