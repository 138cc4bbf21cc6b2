//! The `x-kuma-tags` header that a service receives through a gateway.

use std::io;
use std::net::SocketAddr;

use http::Request;
use torii_local::{LocalDeployment, wait_until};
use torii_testing::{Client, EchoServer, Response};

use crate::{DEADLINE, with_mesh_gateway};

const PORT: u16 = 5200;

async fn send_forged_request(gateway: SocketAddr) -> io::Result<Response> {
    let request = Request::get("/mirror")
        .header("host", "foo.example.com")
        .header("x-kuma-tags", "forged");
    Client::connect(gateway).await?.send(request, "").await
}

/// With Kuma's configuration, this header never reaches the service (gateway-xds §3.1).
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn service_receives_gateway_tags_instead_of_client_supplied_tags() {
    let options = with_mesh_gateway();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let address = deployment.layout().zone_address(0);
    let service = EchoServer::start((address, PORT), "mirror").await;
    let dataplane = format!(
        "type: Dataplane\nmesh: default\nname: mirror\nnetworking:\n  address: {address}\n  inbound:\n  - port: {PORT}\n    tags:\n      \
         kuma.io/service: mirror\n      kuma.io/protocol: http\n"
    );
    deployment
        .torii_in("east", &["apply", "-f", "-"], &dataplane)
        .await
        .unwrap();
    let route = "type: MeshGatewayRoute\nmesh: default\nname: mirror\nselectors:\n- match:\n    kuma.io/service: edge-gateway\nconf:\n  http:\n    \
                 rules:\n    - matches:\n      - path:\n          match: EXACT\n          value: /mirror\n      backends:\n      - destination:\n          \
                 kuma.io/service: mirror\n";
    deployment.apply_and_wait(route).await.unwrap();
    let gateway = SocketAddr::from((address, 8080));
    wait_until("the echo service responds", DEADLINE, || async {
        match send_forged_request(gateway).await {
            Ok(response) if response.status == 200 && response.body == "mirror" => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
    let received = service.requests().pop().unwrap();
    assert_eq!(received.uri, "/mirror");
    let tags: Vec<_> = received.headers.get_all("x-kuma-tags").iter().collect();
    assert_eq!(
        tags,
        ["&kuma.io/service=edge-gateway&&kuma.io/zone=east&"],
        "{received:?}"
    );
    deployment.stop().await;
}
