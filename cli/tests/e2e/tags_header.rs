//! The `x-kuma-tags` header that a service receives through a gateway.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use torii_local::{LocalDeployment, wait_until};

use crate::{DEADLINE, with_envoy};

const PORT: u16 = 5200;

/// Responds to each request with the request's head as the body.
async fn echo_request_head(listener: TcpListener) {
    while let Ok((mut stream, _)) = listener.accept().await {
        tokio::spawn(async move {
            let mut head = Vec::new();
            let mut byte = [0; 1];
            while !head.ends_with(b"\r\n\r\n") && stream.read_exact(&mut byte).await.is_ok() {
                head.push(byte[0]);
            }
            let response = format!(
                "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
                head.len()
            );
            let _ = stream.write_all(response.as_bytes()).await;
            let _ = stream.write_all(&head).await;
        });
    }
}

async fn send_forged_request(gateway: SocketAddr) -> Result<String, String> {
    let mut stream = TcpStream::connect(gateway)
        .await
        .map_err(|error| error.to_string())?;
    let request = "GET /mirror HTTP/1.1\r\nhost: foo.example.com\r\nx-kuma-tags: forged\r\nconnection: close\r\n\r\n";
    stream
        .write_all(request.as_bytes())
        .await
        .map_err(|error| error.to_string())?;
    let mut response = String::new();
    stream
        .read_to_string(&mut response)
        .await
        .map_err(|error| error.to_string())?;
    if response.starts_with("HTTP/1.1 200") && response.contains("/mirror") {
        Ok(response)
    } else {
        Err(response)
    }
}

/// With Kuma's configuration, this header never reaches the service (gateway-xds §3.1).
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn service_receives_gateway_tags_instead_of_client_supplied_tags() {
    let options = with_envoy();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let address = deployment.layout().zone_address(0);
    let listener = TcpListener::bind(SocketAddr::from((address, PORT)))
        .await
        .unwrap();
    tokio::spawn(echo_request_head(listener));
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
    let echoed = wait_until("the echo service responds", DEADLINE, || {
        send_forged_request(gateway)
    })
    .await
    .unwrap();
    let tags: Vec<_> = echoed
        .lines()
        .filter(|line| line.to_lowercase().starts_with("x-kuma-tags:"))
        .collect();
    assert_eq!(
        tags,
        ["x-kuma-tags: &kuma.io/service=edge-gateway&&kuma.io/zone=east&"],
        "{echoed}"
    );
    deployment.stop().await;
}
